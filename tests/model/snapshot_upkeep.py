"""Steps in which snapshots meet real database engines, rules, mirrors, key rotation, lost chunks and restores."""

import shutil
import signal
import sys
import time
from contextlib import ExitStack
from pathlib import Path

from cluster import printed_commands
from damage import lost_names, rot_everywhere, wait_until_stable
from failure import eventually, expect
from registry import incident
from snapshots import BLOCK_BYTES, MIB, Site, describe, expect_error

ENGINES = Path(__file__).parents[2] / "target/tools/engines"


class LevelDb:
    """Publishes the directory of a stopped node."""

    @staticmethod
    def write(directory, records):
        import plyvel

        with plyvel.DB(str(directory), create_if_missing=True, compression=None) as database:
            for key, value in records.items():
                database.put(key, value)
        # Opening the database moves its log into a table.
        plyvel.DB(str(directory)).close()

    @staticmethod
    def read(directory):
        import plyvel

        with plyvel.DB(str(directory), paranoid_checks=True) as database:
            return dict(database.iterator(verify_checksums=True))


class Lmdb:
    """Keeps everything in one sparse file, which it changes in place through a memory map."""

    @staticmethod
    def write(directory, records):
        import lmdb

        database = lmdb.open(str(directory), map_size=256 * MIB, writemap=True)
        with database, database.begin(write=True) as transaction:
            transaction.cursor().putmulti(records.items())

    @staticmethod
    def read(directory):
        import lmdb

        with lmdb.open(str(directory), readonly=True) as database, database.begin() as transaction:
            return dict(transaction.cursor())


@incident(weight=0.02)
def publish_real_databases(world, rng):
    """A node runs on its copy between two fetches."""
    sys.path.append(str(ENGINES))
    with ExitStack() as cleanup:
        site = Site(world, cleanup)
        for engine in [LevelDb, Lmdb]:
            site.source = site.new_directory()
            copy = site.new_directory()
            name = f"open/{engine.__name__}"
            records = {}

            for count in [24_000, 240, 240]:
                added = {b"%08d" % key: rng.randbytes(1000) for key in range(len(records), len(records) + count)}
                limit = 4 * BLOCK_BYTES if records else 64 * MIB
                records |= added
                engine.write(site.source, added)

                published = site.publish(name)
                fetched = site.fetch(f"{site.url}/{name}", copy, "--delete")
                expect(published["sent_bytes"] < limit, "only new blocks are sent", published)
                expect(fetched["fetched_bytes"] < limit, "only missing blocks are fetched", fetched)
                expect(engine.read(copy) == records, "a copy opens, and has the published records", name)
                engine.write(copy, {b"own": b"what the node has written"})


def check_key_rotation(site, rng):
    cluster = site.cluster
    cluster.run("bucket create sealed --sealed")
    (site.source / "old").write_bytes(rng.randbytes(MIB))
    first = site.publish("sealed/db")["cid"]
    expected = describe(site.source)

    for command in ["seal rotate sealed", "seal reencrypt sealed --purge-removed"]:
        cluster.run(command)
        (site.source / "CURRENT").write_text(command)
        expect(site.publish("sealed/db")["sent_bytes"] < MIB, "a new key does not send old blocks again", command)
        site.fetch("sealed/db", site.new_directory())
        site.fetch(f"sealed/db@{first}", site.new_directory(), "", expected)


def check_lost_block(site, rng):
    cluster = site.cluster
    content = rng.randbytes(200_000)
    (site.source / "table").write_bytes(content)
    site.publish("open/db")
    wait_until_stable(cluster)
    rot_everywhere(cluster, [content[100:148]])

    copy = site.new_directory()
    expect(not cluster.attempt("snapshot verify open/db").is_ok, "a lost block is noticed")
    eventually(lambda: expect(lost_names(cluster), "a loss is listed"))
    cluster.run("bucket create damaged")
    cluster.attempt(f"mirror open damaged --dest-config {cluster.config}")
    expect(not cluster.json("snapshot ls damaged"), "a mirror lists no snapshot whose blocks it lacks")

    site.publish("open/db")
    site.fetch("open/db", copy)
    eventually(lambda: expect(not lost_names(cluster), "a publication heals a loss"))


def check_mirror_during_publication(site, rng):
    cluster = site.cluster
    directory = site.new_directory()
    for bucket in ["busy", "following"]:
        cluster.run(f"bucket create {bucket}")

    def publish(numbers):
        for number in numbers:
            (directory / str(number)).write_bytes(rng.randbytes(16))
        cluster.run(f"snapshot publish {directory} busy/db")

    # The blocks fill more than one page of a listing.
    publish(range(1200))
    mirror = site.start(f"mirror busy following --dest-config {cluster.config}")
    while not site.block_bytes("following/db") and mirror.poll() is None:
        pass
    mirror.send_signal(signal.SIGSTOP)
    publish(range(20))
    mirror.send_signal(signal.SIGCONT)
    expect(mirror.wait() == 0, "a mirror runs beside a publication")
    cluster.run("snapshot verify following/db")


def check_expiry(site):
    cluster = site.cluster
    cluster.run("bucket create expiring")
    site.publish("expiring/db")
    cluster.run(f"put {site.source}/CURRENT expiring/other")
    cluster.run("bucket lifecycle set expiring all --older-than 1ms --expire --yes")

    eventually(lambda: expect(cluster.s3.send("HEAD", "expiring/other").status == 404, "rules expire objects"))
    cluster.run("snapshot verify expiring/db")


def check_retention(site):
    """Each block of a snapshot is protected for the whole period after its publication."""
    cluster = site.cluster
    cluster.run("bucket create retained --retain 1h")
    cluster.s3.ok("PUT", "locked", headers={"x-amz-bucket-object-lock-enabled": "true"})
    rule = "<Rule><DefaultRetention><Mode>COMPLIANCE</Mode><Days>1</Days></DefaultRetention></Rule>"
    document = f"<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled>{rule}</ObjectLockConfiguration>"
    cluster.s3.ok("PUT", "locked?object-lock", document.encode())

    cluster.run("bucket create versioned --retain 1h")
    status = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
    cluster.s3.ok("PUT", "versioned?versioning", status.encode())

    def publish_and_mirror(bucket, header):
        site.publish(f"{bucket}/db")
        cluster.run(f"mirror {bucket} {bucket}-copy --dest-config {cluster.config}")
        names = [entry["name"] for entry in cluster.json(f"ls {bucket}/db/.snapshots/blocks/")]
        blocks = [f"{side}/{name}" for side in [bucket, f"{bucket}-copy"] for name in names]
        return {block: cluster.s3.ok("HEAD", block).headers[header] for block in blocks}

    headers = {"retained": "last-modified", "versioned": "last-modified", "locked": "x-amz-object-lock-retain-until-date"}
    before = {bucket: publish_and_mirror(bucket, header) for bucket, header in headers.items()}
    time.sleep(1.1)
    for bucket, header in headers.items():
        after = publish_and_mirror(bucket, header)
        unchanged = after.items() & before[bucket].items()
        expect(after and not unchanged, "a publication and a mirror renew the retention of old blocks", unchanged)

    (site.source / "CURRENT").write_text("protected")
    for bucket in headers:
        site.publish(f"{bucket}/db", "--keep 1")
        expect_error(cluster.attempt(f"snapshot rm {bucket}/db --all"), "locked", "a protected snapshot cannot be removed")
        expect(len(site.listed(f"{bucket}/db")) == 2, "a protected snapshot stays listed", bucket)

    versions = cluster.json("ls --versions versioned-copy/db/.snapshots/blocks/")
    expect(len(versions) == len({entry["name"] for entry in versions}), "a renewal adds no version", versions)


def check_versioned_bucket_frees_space(site, rng):
    cluster = site.cluster
    directory = site.new_directory()
    cluster.run("bucket create history --undelete 0s --max-bytes 1M")
    cluster.run("bucket set history --versioning")
    for _ in range(5):
        (directory / "table").write_bytes(rng.randbytes(300_000))
        eventually(lambda: cluster.run(f"snapshot publish {directory} history/db --keep 1"))
    cluster.run("snapshot verify history/db")


def check_restore(site, rng):
    """The restored metadata lists a snapshot whose blocks the data nodes have deleted."""
    cluster = site.cluster
    node = cluster.directory / "nodes/metadata-1"
    backup = site.new_directory() / "metadata.snap"
    removed = rng.randbytes(200_000)
    table = site.source / "table"

    def stored_pieces():
        return sum(disk["pieces"] for node in cluster.json("status")["nodes"] for disk in node["disks"])

    cluster.run("bucket set open --undelete 0s")
    table.write_bytes(removed)
    site.publish("open/restored")
    cluster.run(f"meta snapshot save {backup}")
    table.write_bytes(rng.randbytes(200_000))
    site.publish("open/restored")
    cluster.run("snapshot rm open/restored --keep 1 --purge")
    # What remains has three replicas: a file, a page, a root and a catalog.
    eventually(lambda: expect(stored_pieces() == 3 * 4, "purged blocks are deleted", stored_pieces()))

    cluster.control("kill", ["metadata-1"])
    shutil.rmtree(node / "data")
    cluster.run(f"-c {node}/metadata-node.toml meta snapshot restore {backup}")
    cluster.control("start", ["metadata-1"])
    eventually(lambda: cluster.run("meta allow-access"))

    def publish():
        result = cluster.attempt(f"snapshot publish {site.source} open/restored")
        for command in [] if result.is_ok else printed_commands(result.error["hint"]):
            cluster.attempt(command)
        expect(result.is_ok, "the error for a lost catalog names its remedy", result)

    for content in [removed, table.read_bytes()]:
        table.write_bytes(content)
        eventually(publish)
        site.fetch("open/restored", site.new_directory())


@incident(weight=0.02)
def keep_snapshots_through_incidents(world, rng):
    with ExitStack() as cleanup:
        site = Site(world, cleanup)
        check_key_rotation(site, rng)
        check_expiry(site)
        check_retention(site)
        check_versioned_bucket_frees_space(site, rng)
        check_lost_block(site, rng)
        check_mirror_during_publication(site, rng)
    with ExitStack() as cleanup:
        check_restore(Site(world, cleanup, "--upload-grace 15s"), rng)
