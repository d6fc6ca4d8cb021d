"""Steps in which bits flip, objects get lost, and a whole zone fails. Each runs a short-lived cluster."""

import base64
import time
from contextlib import ExitStack

from cluster import Cluster, printed_commands
from failure import eventually, expect
from incidents import flip_byte
from registry import incident

BUCKETS = {"replicated": "", "coded": "--pool cold", "sealed": "--sealed", "sealed-coded": "--sealed --pool cold"}
# The places where bytes rest between two checks. See `may_flip` in the source.
WRITE_POINTS = [
    "input", "plaintext", "ciphertext", "chunker", "hashed", "sending", "parity", "primary", "encoder", "journal",
]
BATCH_POINTS = ["batch", "primary-batch"]
READ_POINTS = ["download", "cache"]
SHORT_GRACE = "1s"


def start_cluster(world, cleanup, options, variables=None, grace=SHORT_GRACE, **sizes):
    directory = world.directory / world.unique("damaged")
    cluster = Cluster(world.program, directory, {**world.environment, **(variables or {})}, world.transcript.append)
    cleanup.callback(cluster.down)

    cluster.up(f"--metadata 1 --condemned-grace {grace} {options}", **sizes)
    cluster.run("pool create cold --scheme rs:2+1 --pgs 8")
    return cluster


def wait_until_stable(cluster):
    def check():
        status = cluster.json("status")
        is_idle = not any(disk["dirty_groups"] or disk["tickets"] for node in status["nodes"] for disk in node["disks"])
        expect(is_idle and sum(status["chunks"].values()) == status["chunks"]["stable"], "chunks heal", status["chunks"])

    eventually(check)


class FaultyCluster:
    """A cluster whose processes flip a bit on request, and whose scrub takes seconds."""

    def __init__(self, world, rng, cleanup, grace=SHORT_GRACE):
        self.world = world
        self.rng = rng
        self.flips = world.directory / world.unique("flips")
        self.flips.mkdir()
        self.cluster = start_cluster(world, cleanup, "--data 4 --scrub-pass 4s", {"WMALL_FLIPS": str(self.flips)}, grace)
        self.objects = {}
        self.reached = set()

        gateway = self.cluster.json(f"seal key --identity-dir {self.cluster.directory}/nodes/gateway-1/identity")
        for bucket, options in BUCKETS.items():
            self.cluster.run(f"bucket create {bucket} {options}")
            if "--sealed" in options:
                self.cluster.run(f"seal add {bucket} {gateway['reader']}")

    def arm(self, point):
        self.world.transcript.append(f"# flip at {point}")
        (self.flips / point).touch()

    def disarm(self, point):
        """Returns whether a bit was flipped."""
        try:
            (self.flips / point).unlink()
            return False
        except FileNotFoundError:
            self.reached.add(point)
            return True

    def wait_for_flip(self, point):
        eventually(lambda: expect(not (self.flips / point).exists(), "every hop is tested", point))

    def put(self, name, content):
        return self.cluster.attempt(f"put {self.world.file(content)} {name}").is_ok

    def s3_put(self, name, content):
        return self.cluster.s3.send("PUT", name, content).status == 200

    def write(self, how, bucket, size):
        """Writes a new object, and returns its name if that succeeds."""
        name = self.world.unique(f"{bucket}/object") + f"-{len(self.objects)}"
        content = self.rng.randbytes(size)
        if not how(name, content):
            expect(self.cluster.s3.send("HEAD", name).status == 404, "a failed write stores nothing", name)
            return None

        self.objects[name] = content
        return name

    def write_tree(self, bucket):
        """Writes small files together, which share batches."""
        tree = self.world.directory / self.world.unique("tree")
        tree.mkdir()
        for number in range(24):
            (tree / str(number)).write_bytes(self.rng.randbytes(2000))

        self.cluster.attempt(f"put -r {tree} {bucket}/{tree.name}/")
        for entry in self.cluster.json(f"ls {bucket}/{tree.name}/"):
            self.objects[f"{bucket}/{entry['name']}"] = (tree.parent / entry["name"]).read_bytes()

    def get(self, name):
        result = self.cluster.attempt(f"get {name} -O -", "table")
        return result.stdout if result.is_ok else None

    def s3_get(self, name):
        response = self.cluster.s3.send("GET", name, may_break=True)
        return response.body if response and response.status == 200 else None

    def check_objects(self):
        wait_until_stable(self.cluster)
        for name, content in self.objects.items():
            expect(self.s3_get(name) == content, "acknowledged objects read back", name)
        expect(self.cluster.json("lost ls") == [], "nothing readable is listed as lost")

    def check_pieces(self, names):
        for name in names:
            eventually(lambda name=name: self.cluster.run(f"verify {name} --deep"))


def flip_in_requests(faulty, rng):
    for bucket in BUCKETS:
        for point in WRITE_POINTS:
            for how in [faulty.put, faulty.s3_put]:
                faulty.arm(point)
                name = faulty.write(how, bucket, rng.choice([3000, 400_000]))
                if faulty.disarm(point) and name:
                    faulty.check_pieces([name])

        for point in BATCH_POINTS:
            faulty.arm(point)
            faulty.write_tree(bucket)
            faulty.disarm(point)

        name = faulty.write(faulty.s3_put, bucket, 400_000)
        for point in READ_POINTS:
            for read in [faulty.get, faulty.s3_get]:
                faulty.arm(point)
                expect(read(name) in [None, faulty.objects[name]], "a read fails or returns the right bytes", point)
                faulty.disarm(point)
                expect(read(name) == faulty.objects[name], "the next read succeeds", point)

    missed = {*WRITE_POINTS, *READ_POINTS, "batch"} - faulty.reached
    expect(not missed, "every hop is tested", missed)


def flip_in_background(faulty, rng):
    cluster = faulty.cluster
    node = rng.choice(cluster.named("data"))
    cluster.control("kill", [node])
    faulty.arm("backfill")
    cluster.control("start --wipe", [node])
    faulty.wait_for_flip("backfill")
    wait_until_stable(cluster)

    bucket = rng.choice(list(BUCKETS))
    faulty.arm("move")
    cluster.run(f"bucket move {bucket} --pool {'3x' if 'coded' in bucket else 'cold'}")
    faulty.wait_for_flip("move")

    other = faulty.world.other
    copy = faulty.world.unique("copy")
    command = f"mirror coded {copy} --dest-config {other.config}"
    faulty.arm("mirror")
    expect(not cluster.attempt(command).is_ok and faulty.disarm("mirror"), "a mirror copies no wrong bytes")
    cluster.run(f"{command} --verify")
    other.run(f"rm -r {copy}/ --purge --yes")


@incident(weight=0.03)
def flip_bits(world, rng):
    """Flips a bit at every hop. Each request fails, or has the right bytes."""
    with ExitStack() as cleanup:
        faulty = FaultyCluster(world, rng, cleanup)

        # The scratch files fill most of a segment, which is compacted once their leases have ended.
        faulty.arm("compaction")
        for bucket in [*BUCKETS, *BUCKETS]:
            faulty.write(faulty.s3_put, bucket, 3000)
            expect(faulty.put("replicated/scratch --chunk-size 256K", rng.randbytes(6 << 20)), "users can write")
            faulty.cluster.run("rm replicated/scratch --purge")
        compacted = list(faulty.objects)

        flip_in_requests(faulty, rng)
        faulty.wait_for_flip("compaction")
        faulty.check_pieces(compacted)
        flip_in_background(faulty, rng)
        faulty.check_objects()


def lose_by_rot(faulty, bucket, mirror=None):
    """Writes an object, perhaps mirrors it, and damages all its replicas or both its data shards."""
    name = faulty.write(lambda name, content: faulty.put(f"{name} --ack all", content), bucket, 5000)
    content = faulty.objects[name]
    if mirror:
        faulty.cluster.run(f"mirror {bucket} {mirror}")

    rot_everywhere(faulty.cluster, [content[start : start + 48] for start in ([0, 2500] if bucket == "coded" else [0])])
    return name


def rot_everywhere(cluster, patterns):
    # With all nodes stopped, no repair can overtake the damage.
    nodes = cluster.named("data")
    cluster.control("stop", nodes)
    for pattern in patterns:
        flipped = [flip_byte(cluster.directory / "nodes" / node, pattern) for node in nodes]
        expect(any(flipped), "every hop is tested", "disk")
    cluster.start_together(nodes)


def lose_by_wrong_stripe(faulty):
    """Stores intact shards of the wrong bytes, as a gateway of release 0.4.0 could."""
    for _ in range(5):
        # The gateway sends shards itself once it is connected to their nodes, and until a check of them fails.
        for _ in range(4):
            faulty.s3_get(faulty.write(faulty.s3_put, "coded", 200_000))
        faulty.arm("unchecked-encoder")
        name = faulty.write(faulty.s3_put, "coded", 600_000)
        if faulty.disarm("unchecked-encoder") and name:
            return name

        faulty.cluster.control("stop", ["gateway-1"])
        faulty.cluster.control("start", ["gateway-1"])
    return expect(False, "every hop is tested", "unchecked-encoder")


def delete_segments(faulty):
    """A cleaning job deletes every segment under the running nodes, which are later restarted."""
    cluster = faulty.cluster
    segments = [path for node in cluster.named("data") for path in (cluster.directory / "nodes" / node).rglob("*.seg")]
    expect(segments, "every hop is tested", "segments")
    faulty.world.transcript.append("# delete all segments")
    for path in segments:
        path.unlink()

    eventually(lambda: expect(all(path.exists() for path in segments), "stable data survives a restart"))
    cluster.control("stop", cluster.named("data"))
    cluster.start_together(cluster.named("data"))


def hash_of_cid(cid):
    digits = cid.removeprefix("b").upper()
    return base64.b32decode(digits + "=" * (-len(digits) % 8))[-32:]


def lost_names(cluster):
    return {f"{one['bucket']}/{one['name']}" for one in cluster.json("lost ls") if one["grade"] == "lost"}


def heal_by_upload(faulty, name):
    expect(faulty.rng.choice([faulty.put, faulty.s3_put])(name, faulty.objects[name]), "any good copy heals", name)


def heal_by_sync(faulty, name):
    bucket, _, key = name.partition("/")
    tree = faulty.world.directory / faulty.world.unique("tree")
    tree.mkdir()
    (tree / key).write_bytes(faulty.objects[name])
    faulty.cluster.run(f"sync {tree} {bucket}/")


def accept_loss(faulty, name):
    bucket = name.partition("/")[0]
    faulty.cluster.attempt(f"mirror {bucket} s3://offsite/{faulty.world.unique(faulty.cluster.directory.name)} --max-lag 1day")
    refused = faulty.cluster.attempt(f"lost accept {name}")
    expect(refused.error["code"] == "unsafe", "a mirror's copy is not given up unasked", refused)

    faulty.cluster.run(f"lost accept {name} --despite-mirror")
    expect(faulty.cluster.s3.send("HEAD", name).status == 404, "an accepted loss is gone", name)
    del faulty.objects[name]


@incident("lost accept", weight=0.05)
def lose_objects(world, rng):
    """Whatever cannot be read is graded lost within one scrub, is listed by name, and is healed by any good copy."""
    with ExitStack() as cleanup:
        faulty = FaultyCluster(world, rng, cleanup)
        cluster = faulty.cluster

        # A repair must find the damage by itself.
        bucket = rng.choice(["replicated", "coded"])
        mirror = f"s3://offsite/{cluster.directory.name}"
        lose_by_rot(faulty, bucket, mirror)
        cluster.run(f"mirror {mirror} {bucket} --repair")
        delete_segments(faulty)
        faulty.check_objects()

        intact = faulty.write(faulty.put, "replicated", 100)
        refused = cluster.attempt(f"lost accept {intact}")
        expect(refused.error["code"] == "precondition_failed", "only a loss can be accepted", refused)

        losses = [lose_by_rot(faulty, "replicated"), lose_by_rot(faulty, "coded")]
        losses += [lose_by_wrong_stripe(faulty) for _ in range(3)]
        eventually(lambda: expect(lost_names(cluster) == set(losses), "a scrub finds every loss", lost_names(cluster)))
        expect("CHUNKS_LOST" in cluster.findings(), "a loss is reported")
        expect(faulty.get(losses[-1]) is None, "a read fails or returns the right bytes")

        remedies = [heal_by_upload, heal_by_sync, accept_loss]
        for name, remedy in zip(losses, rng.sample(remedies, 2) + remedies, strict=True):
            remedy(faulty, name)
        faulty.check_objects()
        faulty.check_pieces(set(losses) & set(faulty.objects))


@incident(weight=0.05)
def lose_unusual_chunks(world, rng):
    """Loses a manifest block, a purged object's chunk, and objects that an ordinary upload would store differently."""
    with ExitStack() as cleanup:
        faulty = FaultyCluster(world, rng, cleanup, grace="1h")
        cluster = faulty.cluster
        cluster.run("bucket create retained --retain 30days")

        def write(bucket):
            return faulty.write(lambda name, data: faulty.put(f"{name} --ack all --chunk-size 64K", data), bucket, 200_000)

        def stored_pattern(name):
            stored = cluster.run(f"get {cluster.json(f'file show {name}')['cid']} -O -", "table").stdout
            return stored[100:148]

        readable = write("retained")
        block = b"".join(map(hash_of_cid, cluster.json(f"file show {readable}")["chunks"][:2]))
        purged = write("replicated")
        losses = [write(bucket) for bucket in ["retained", "retained", "sealed", "sealed"]]
        patterns = [block, *map(stored_pattern, [purged, *losses])]
        cluster.run(f"rm {purged} --purge")
        del faulty.objects[purged]
        cluster.run("seal rotate sealed")
        rot_everywhere(cluster, patterns)

        cluster.attempt(f"verify {readable}")
        expect(not cluster.attempt(f"lost accept {readable}").is_ok, "only a loss can be accepted", readable)

        eventually(lambda: expect(lost_names(cluster) == set(losses), "a scrub finds every loss", lost_names(cluster)))
        for name, by_put in zip(losses, [True, False] * 2, strict=True):
            if by_put:
                expect(faulty.put(name, faulty.objects[name]), "any good copy heals", name)
            else:
                heal_by_sync(faulty, name)
        faulty.check_objects()
        faulty.check_pieces([readable, *losses])


@incident(weight=0.05)
def lose_objects_beside_quarantine(world, rng):
    """One disk rots so widely that it is quarantined, and two objects rot on all disks."""
    with ExitStack() as cleanup:
        cluster = start_cluster(world, cleanup, "--data 3")
        tree = world.directory / world.unique("tree")
        tree.mkdir()
        contents = [rng.randbytes(2000) for _ in range(40)]
        for number, content in enumerate(contents):
            (tree / str(number)).write_bytes(content)
        cluster.run("bucket create docs")
        cluster.run(f"put -r {tree} docs/ --ack all")

        for number, content in enumerate(contents):
            for node in cluster.named("data") if number < 2 else ["data-1"]:
                flip_byte(cluster.directory / "nodes" / node, content[:48])
        config = cluster.directory / "nodes/metadata-1/metadata-node.toml"
        cluster.control("stop", ["metadata-1"])
        config.write_text('challenge_every = "50ms"\n' + config.read_text())
        cluster.control("start", ["metadata-1"])

        def check_listed():
            expect("DISKS_QUARANTINED" in cluster.findings(), "a rotten disk is quarantined")
            # A challenge takes the chunk after a random id, so it rarely picks a chunk that closely follows another.
            for number in range(2):
                cluster.attempt(f"verify docs/{number}")
            unreadable = {one["name"] for one in cluster.json("lost ls") if one["grade"] != "danger"}
            expect(unreadable == {"0", "1"}, "a loss is reported", unreadable)

        eventually(check_listed)
        cluster.run("lost accept docs/0")
        (tree / "0").unlink()
        cluster.run(f"sync {tree} docs/")
        expect(cluster.s3.ok("GET", "docs/1").body == contents[1], "any good copy heals")


@incident("repair resume", weight=0.05)
def lose_zone(world, rng):
    """Writes resume without an operator. The rest of the repair waits for the command that health prints."""
    with ExitStack() as cleanup:
        cluster = start_cluster(world, cleanup, "--data 6 --zones 3 --down-grace 5s")
        # This pool of the devnet needs all six nodes.
        cluster.run("pool rm rs-4-2")
        warning = cluster.attempt("health", "table").stderr
        expect("in pool cold, losing one zone" in warning, "health says beforehand what stops writes", warning)

        content = rng.randbytes(1 << 20)
        for bucket in ["replicated", "coded"]:
            cluster.run(f"bucket create {bucket} {BUCKETS[bucket]}")
            cluster.run(f"put {world.file(content)} {bucket}/before --chunk-size 64K --ack all")

        nodes = cluster.json("status")["nodes"]
        zone = rng.choice(nodes)["zone"]
        cluster.control("kill", [node["name"] for node in nodes if node["zone"] == zone])
        eventually(lambda: cluster.run(f"put {world.file(content[::-1])} coded/after --chunk-size 64K"))

        def printed_decision():
            remedies = [remedy["command"] for one in cluster.findings().values() for remedy in one["remedies"]]
            expect("wmall repair resume" in remedies, "a halt names its remedy", remedies)

        eventually(printed_decision)
        cluster.run("repair resume")

        def check_rebuilt():
            status = cluster.json("status")
            slots = [disk["slots"] for node in status["nodes"] if node["zone"] == zone for disk in node["disks"]]
            expect(not any(slots) and not status["repair"]["moving"], "a decision resumes the repair", status["repair"])

        eventually(check_rebuilt)

        def follow_removals():
            commands = [remedy["command"] or "" for one in cluster.findings().values() for remedy in one["remedies"]]
            for command in commands:
                if command.startswith("wmall node rm"):
                    cluster.run(command.removeprefix("wmall "))
            findings = set(cluster.findings()) & {"NODES_DOWN", "REPAIR_STUCK", "CHUNKS_DEGRADED"}
            expect(not findings, "advice works", f"{findings} after {commands}")

        eventually(follow_removals)
        for name, expected in [("replicated/before", content), ("coded/before", content), ("coded/after", content[::-1])]:
            expect(cluster.s3.ok("GET", name).body == expected, "versions read back", name)


@incident(weight=0.1)
def reuse_forgotten_name(world, rng):
    """A bucket forgets its objects, as in a restore, and an application then writes to one of their names."""
    bucket = world.unique("forgetful")
    original = rng.randbytes(100)
    mirror = f"mirror {bucket} {bucket} --dest-config {world.other.config}"

    def put(name, content):
        world.command(f"put {world.file(content)} {bucket}/{name}")

    def remove_bucket():
        world.command(f"rm -r {bucket}/ --purge --yes")
        world.command(f"bucket rm {bucket} --purge")

    world.command(f"bucket create {bucket}")
    put("report", original)
    world.command(mirror)
    remove_bucket()
    time.sleep(0.1)
    eventually(lambda: world.command(f"bucket create {bucket}"))

    # A pass between the loss and the write must not end the protection.
    put("other", b"other")
    expect(printed_commands(world.command(mirror).stderr), "a mirror says what only it has")
    put("report", b"rewritten")
    expect(not world.cluster.attempt(mirror).is_ok, "a reused name is a conflict")
    expect(world.other.s3.ok("GET", f"{bucket}/report").body == original, "the mirror loses nothing")

    world.command(f"{mirror} --if-newer replace")
    expect(world.other.s3.ok("GET", f"{bucket}/report").body == b"rewritten", "a conflict can be resolved")
    remove_bucket()
