"""Steps that back the metadata up, lose it, and recover as docs/guides/recover-metadata.md describes."""

import copy
import shutil
import signal
import time
from contextlib import ExitStack
from dataclasses import dataclass, replace
from pathlib import Path

from checks import (
    check_everything,
    check_file,
    check_first_finding,
    check_offsite,
    check_writable,
    lock_of,
    settle,
)
from cluster import printed_commands
from damage import start_cluster
from failure import eventually, expect, require
from incidents import removed_files, upload_again
from reference import Version
from registry import incident


@dataclass
class Backup:
    buckets: dict
    has_ballast: bool
    unpinned: set


@incident("meta snapshot save", weight=0.5, is_portable=True)
def back_up(world, rng):
    """The backup has an expiry rule and removed files, which the operator then withdraws and undeletes."""
    world.command("bucket lifecycle set probe withdrawn --prefix later/ --older-than 1ms --expire")
    for cid in world.pinned:
        world.command(f"rm {cid}")
    world.command("meta snapshot save backup.snap")

    world.command("bucket lifecycle rm probe withdrawn")
    for cid in world.pinned:
        world.command(f"undelete {cid}")
    world.backup = Backup(copy.deepcopy(world.buckets), world.has_ballast, set(world.pinned))


def lose_metadata(world, options):
    settle(world)
    for bucket in world.buckets:
        world.complete_mirror(bucket)
    world.keep_mirrors_running()

    cluster = world.cluster
    members = cluster.named("metadata")
    cluster.control("kill", members)
    cluster.run(f"meta rebuild recovered.snap {options} --data data-1={cluster.nodes['data-1']['address']}")

    life = ""
    for member in members:
        shutil.rmtree(cluster.directory / "nodes" / member / "data")
        restored = cluster.json(f"-c net/nodes/{member}/metadata-node.toml meta snapshot restore recovered.snap {life}")
        life = f"--life {restored['life']}"
    cluster.start_together(members)

    def nodes_are_back():
        status = cluster.json("status")
        expect(all(node["state"] == "up" and node["release"] for node in status["nodes"]), "nodes return")

    eventually(nodes_are_back)
    follow_finding(world, "VERSION_SKEW")
    # The backup may list chunks that have been deleted since.
    eventually(lambda: check_first_finding(world, ["DELETION_HELD", "CHUNKS_LOST"]))


def follow_finding(world, code):
    def follow():
        finding = world.cluster.findings().get(code)
        return world.follow(finding["advice"]) if finding else []

    return eventually(follow)


def allow_deletion(world):
    """Gives up the chunks that were deleted since the backup. Every expected version has been read."""

    def allow():
        *reviews, command = printed_commands(world.cluster.findings()["DELETION_HELD"]["advice"])
        for review in reviews:
            world.command(review)

        result = world.cluster.attempt(command)
        if not result.is_ok:
            chunks = world.cluster.json("status")["chunks"]
            expect("--force" in result.error["hint"] and not chunks["unavailable"], "deletion can resume", chunks)
            world.command(f"{command} --force")

    eventually(allow)


def release_recovered_files(world, keeps_large=False):
    for line in (world.directory / "recovered.files").read_text().splitlines():
        cid = line.split()[0]
        if cid not in world.pinned and not (keeps_large and str(8 << 20) in line.split()):
            result = world.cluster.attempt(f"rm {cid} --purge")
            expect(result.is_ok or result.error["code"] == "not_found", "recovered files can be removed", result)


def adopt(world, latest, earlier):
    """Checks a bucket after its mirror was copied back, and makes the result the new reference.

    Every version of `latest` must be there, in order. Those of `earlier` may have come back too.
    """
    bucket = replace(latest, histories={}, removed={})
    for entry in world.cluster.json(f"ls {bucket.name} --versions"):
        name = entry["name"]
        version = Version(id=entry["version"])
        if "file" in entry:
            known = latest.histories.get(name, []) + earlier.histories.get(name, [])
            known = [other for other in known if other.cid == entry["file"]]
            expect(known, "nothing else exists", entry)

            tags = world.cluster.s3.tags(f"{bucket.name}/{name}?versionId={version.id}")
            retention, is_held = (None, False) if bucket.is_retained else lock_of(entry)
            version = replace(known[0], id=version.id, tags=tags, retention=retention, is_held=is_held)
        bucket.histories.setdefault(name, []).append(version)

    remaining = iter(bucket.contents())
    for name, version in latest.contents():
        is_back = any(other == name and covers(found, version) for other, found in remaining)
        expect(is_back, "every mirrored version comes back", f"{bucket.name}/{name} {version}: {bucket.histories.get(name)}")
    expect(set(latest.names()) <= set(bucket.names()), "no revived delete marker hides an object", bucket.name)
    world.buckets[bucket.name] = bucket


def covers(found, version):
    has_lock = found.retention == version.retention and found.is_held >= version.is_held
    return found.cid == version.cid and has_lock and version.tags.items() <= found.tags.items()


def files_of(buckets):
    return {version.cid for bucket in buckets.values() for _, version in bucket.contents()}


@incident("meta rebuild, meta snapshot restore, meta allow-access, meta allow-deletion, seal restore", weight=0.5)
def restore(world, rng):
    backup = require(world.backup)
    latest = world.buckets
    lose_metadata(world, "--backup backup.snap")
    world.buckets = copy.deepcopy(backup.buckets)
    world.has_ballast = backup.has_ballast

    review = b"".join(result.stdout for result in follow_finding(world, "ACCESS_HELD"))
    world.notice(b"withdrawn" in review, "the review shows the rules")
    # Otherwise their undelete period would end without the operator's knowledge.
    recovered = (world.directory / "recovered.files").read_text()
    expect(all(cid in recovered for cid in backup.unpinned), "removed files are recovered", backup.unpinned)

    downloading = world.cluster.attempt(f"sync plain/ ./local {rng.choice(['', '--delete'])}")
    world.notice(downloading.error["code"] == "unsafe", "sync waits for the review", downloading)
    for bucket in latest.values():
        world.cluster.attempt(world.mirror_command(bucket.name))
        from_timer = world.cluster.attempt(f"mirror {bucket.name} s3://offsite/{bucket.name}")
        world.notice(from_timer.error["code"] == "unsafe", "mirrors wait for the review", from_timer)
        check_offsite(world, bucket)

    eventually(lambda: check_writable(world))
    world.request("PUT", "probe/later/x", b"kept")
    world.command("seal restore sealed")
    # The backup lists the files that were purged since.
    upload_again(world, (files_of(world.buckets) | removed_files(world)) - files_of(latest))
    eventually(lambda: check_everything(world))
    expect(world.send("GET", "probe/later/x").status == 200, "rules wait for the review")
    world.command("bucket lifecycle rm probe withdrawn")
    world.request("DELETE", "probe/later/x")

    release_recovered_files(world)
    allow_deletion(world)
    # The data nodes' map has a weight that was set since the backup, but the backup does not know who set it.
    if uneven := world.cluster.findings().get("WEIGHTS_UNEVEN"):
        world.command(f"{printed_commands(uneven['advice'])[0]} --yes")

    for bucket in latest.values():
        # A pass that removes nothing must not vouch for the mirror that does.
        world.kill(bucket.name)
        world.cluster.attempt(world.mirror_command(bucket.name).replace("--delete", ""))
        world.complete_mirror(bucket.name, may_be_newer=True)
        adopt(world, bucket, backup.buckets[bucket.name])


@incident("bucket create", weight=0.15)
def rebuild(world, rng):
    """Recovers without a backup: the files from the disks, and their names from the mirror."""
    lose_metadata(world, "")
    world.backup = None
    world.has_ballast = False
    for cid in files_of(world.buckets):
        check_file(world, cid)

    world.command("user grants on")
    world.command("user set s3 *:admin")
    world.cluster.use_key(world.cluster.run("key create --user s3", "table").stdout.decode())
    world.command("bucket create probe --undelete 0s")
    eventually(lambda: check_writable(world))

    release_recovered_files(world, keeps_large=True)
    allow_deletion(world)
    for bucket in list(world.buckets.values()):
        world.command(f"mirror s3://offsite/{bucket.name} {bucket.name}")
        adopt(world, bucket, bucket)
        world.complete_mirror(bucket.name)


@incident("mirror", weight=0.03)
def restore_during_mirror_pass(world, rng):
    """A pass begins before its source loses the metadata, and lists the source after the restore."""
    with ExitStack() as cleanup:
        cluster = start_cluster(world, cleanup, "--data 3")
        name = world.unique("waiting")
        cluster.run(f"bucket create {name}")
        for earlier in ("anchor", "removed"):
            cluster.run(f"put {world.file(b'earlier')} {name}/{earlier}")
        cluster.run(f"meta snapshot save {name}.snap")
        cluster.run(f"rm {name}/removed")
        cluster.run(f"put {world.file(b'later')} {name}/later")

        command = f"mirror {name} s3://offsite/{name} --delete --watch --interval 1s"
        log = cleanup.enter_context(open(world.directory / f"{name}.log", "w+"))
        mirror = cluster.spawn(command, stdout=log, stderr=log)
        cleanup.callback(mirror.wait)
        cleanup.callback(mirror.kill)
        eventually(lambda: world.offsite.ok("GET", f"offsite/{name}/later"))

        with ExitStack() as paused:
            world.processes["minio"].send_signal(signal.SIGSTOP)
            paused.callback(world.processes["minio"].send_signal, signal.SIGCONT)
            time.sleep(3)
            cluster.control("kill", ["metadata-1"])
            shutil.rmtree(cluster.directory / "nodes/metadata-1/data")
            cluster.run(f"-c {cluster.directory}/nodes/metadata-1/metadata-node.toml meta snapshot restore {name}.snap")
            cluster.control("start", ["metadata-1"])
            eventually(lambda: cluster.run(f"ls {name}"))

        eventually(lambda: expect("metadata was restored" in Path(log.name).read_text(), "mirrors wait for the review"))
        expect(world.offsite.send("GET", f"offsite/{name}/later").body == b"later", "the mirror loses nothing")
        expect(world.offsite.send("GET", f"offsite/{name}/removed").status == 404, "mirrors wait for the review")
