"""Steps with the troubles of very large objects, at a small scale: uploads that take longer than the cluster's grace
period or their client's timeout, streams that end early, parts of any size, and nodes that start late."""

import os
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from dataclasses import replace

from damage import start_cluster, wait_until_stable
from failure import eventually, expect, require
from registry import incident

GRACE_SECONDS = 15
CHUNK_BYTES = 64 << 10
MIB = 1 << 20
PART_BYTES = 5 * MIB


def start_piped_put(cluster, cleanup, arguments):
    streams = {"stdin": subprocess.PIPE, "stdout": subprocess.DEVNULL, "stderr": subprocess.PIPE}
    process = cluster.spawn(f"put - {arguments} --chunk-size {CHUNK_BYTES}", **streams)
    cleanup.callback(process.wait)
    cleanup.callback(process.kill)
    return process


@incident("put", weight=0.02)
def upload_for_longer_than_the_grace(world, rng):
    with ExitStack() as cleanup:
        cluster = start_cluster(world, cleanup, f"--data 3 --upload-grace {GRACE_SECONDS}s")
        cluster.run("bucket create large")
        steady = start_piped_put(cluster, cleanup, "large/steady")
        stalled = start_piped_put(cluster, cleanup, "large/stalled")
        stalled.stdin.write(rng.randbytes(2 * CHUNK_BYTES))
        stalled.stdin.flush()

        content = b""
        for _ in range(2 * GRACE_SECONDS):
            part = rng.randbytes(CHUNK_BYTES)
            with suppress(BrokenPipeError):
                steady.stdin.write(part)
                steady.stdin.flush()
            content += part
            time.sleep(1)
        _, errors = steady.communicate()
        expect(steady.returncode == 0, "an upload that makes progress never expires", errors)
        expect(cluster.run("get large/steady -O -", "table").stdout == content, "what was acknowledged can be read")

        stalled_for_ms = (time.time() - GRACE_SECONDS) * 1000
        eventually(lambda: expect(cluster.json("status")["writes"]["fenced_before_ms"] > stalled_for_ms, "stalls expire"))
        _, errors = stalled.communicate()
        expect(b"upload_fenced" in errors, "stalls expire", errors)


@incident("put", weight=0.1)
def break_a_pipe(world, rng):
    name = f"probe/{world.unique('piped')}"
    good = rng.randbytes(3 * CHUNK_BYTES)

    for content in (good, good[:-1], good + b"!", b""):
        with ExitStack() as cleanup:
            process = start_piped_put(world.cluster, cleanup, f"{name} --size {len(good)}")
            _, errors = process.communicate(content)
        expect((process.returncode == 0) == (content == good), "only the expected size is stored", errors)
        expect(world.request("GET", name).body == good, "a broken pipe replaces nothing")
    world.request("DELETE", name)


class Upload:
    """A multipart upload, whose parts may go to any gateway."""

    def __init__(self, s3, name):
        self.target = f"{name}?uploadId={s3.ok('POST', f'{name}?uploads').xml().findtext('UploadId')}"
        self.etags = {}

    def put(self, s3, number, content):
        self.etags[number] = s3.ok("PUT", f"{self.target}&partNumber={number}", content).headers["etag"]

    def copy(self, s3, number, source, start, end):
        headers = {"x-amz-copy-source": source, "x-amz-copy-source-range": f"bytes={start}-{end - 1}"}
        self.etags[number] = s3.ok("PUT", f"{self.target}&partNumber={number}", b"", headers).xml().findtext("ETag")

    def completion(self):
        """Returns the target and the body of the completion."""
        parts = sorted(self.etags.items())
        listed = "".join(f"<Part><PartNumber>{number}</PartNumber><ETag>{etag}</ETag></Part>" for number, etag in parts)
        return self.target, f"<CompleteMultipartUpload>{listed}</CompleteMultipartUpload>"


def upload_unaligned_parts(s3, name, content):
    upload = Upload(s3, name)
    for number, start in enumerate(range(0, len(content), PART_BYTES), 1):
        upload.put(s3, number, content[start : start + PART_BYTES])
    return upload.completion()


def send_in_order(upload, gateways, parts, _):
    for number, content in parts.items():
        upload.put(gateways[number % 2], number, content)


def send_together(upload, gateways, parts, _):
    with ThreadPoolExecutor(len(parts)) as pool:
        list(pool.map(lambda number: upload.put(gateways[0], number, parts[number]), parts))


def send_to_both_gateways(upload, gateways, parts, _):
    for number in [1, 3, 5, 4, 2]:
        upload.put(gateways[number % 2], number, parts[number])


def copy_ranges(upload, gateways, parts, source):
    for number, content in parts.items():
        start = sum(len(parts[earlier]) for earlier in range(1, number))
        upload.copy(gateways[0], number, source, start, start + len(content))


def replace_a_part(upload, gateways, parts, _):
    send_together(upload, gateways, {**parts, 2: parts[2][::-1]}, None)
    upload.put(gateways[0], 2, parts[2])


def send_irregularly(upload, gateways, parts, _):
    """The numbers have gaps, the order is reversed, and one part is never listed."""
    for number, content in reversed(parts.items()):
        upload.put(gateways[0], 2 * number, content)
    upload.put(gateways[0], 3, parts[1][::-1])
    del upload.etags[3]


@incident(weight=0.03)
def upload_in_parts(world, rng):
    part_bytes = rng.choice([PART_BYTES, PART_BYTES + rng.randrange(MIB)])
    with ExitStack() as cleanup:
        cluster = start_cluster(world, cleanup, "--data 3", grace="1h", gateways=2, disk_bytes="2G")
        gateways = [replace(cluster.s3, address=cluster.nodes[name]["address"]) for name in cluster.named("gateway")]
        cluster.run("bucket create plain --pool cold")
        cluster.run("bucket create sealed --sealed --pool cold")
        for name in cluster.named("gateway"):
            key = cluster.json(f"seal key --identity-dir {cluster.directory}/nodes/{name}/identity")
            cluster.run(f"seal add sealed {key['reader']}")

        def stored_bytes():
            return cluster.json("status")["chunk_bytes"]

        for bucket in ("plain", "sealed"):
            for send in (send_in_order, send_together, send_to_both_gateways, replace_a_part, send_irregularly, copy_ranges):
                name = f"{bucket}/{send.__name__}"
                source = f"{bucket}/send_irregularly"
                if send is not copy_ranges:
                    content = rng.randbytes(4 * part_bytes + rng.randrange(1, 2 * MIB))
                parts = {n + 1: content[n * part_bytes : (n + 1) * part_bytes] for n in range(5)}
                upload = Upload(gateways[0], name)
                send(upload, gateways, parts, source)

                listed = gateways[1].ok("GET", upload.target).xml().findall("Part")
                expect({int(part.findtext("Size")) for part in listed} == set(map(len, parts.values())), "parts keep their sizes")
                before = stored_bytes()
                completed = gateways[1].ok("POST", *upload.completion())
                copied = stored_bytes() - before
                expect(send is send_irregularly or copied < 9 * MIB, "completing copies at most the end", f"{name}: {copied}")

                expect(gateways[0].ok("GET", name).body == content, "what was acknowledged can be read", name)
                cid = cluster.json(f"put {world.file(content)} {name}-whole")["id"]
                expect(completed.headers["x-wmall-cid"] == cid, "the CID does not depend on the parts", name)


@incident(weight=0.02)
def complete_after_losing_nodes(world, rng):
    """Two of five nodes fail before the completion, so that some chunks of the parts have one replica."""
    content = rng.randbytes(20 * PART_BYTES)
    with ExitStack() as cleanup:
        # The completion may write to a placement group with one live node, which rejects writes until the grace ends.
        cluster = start_cluster(world, cleanup, "--data 5 --down-grace 20s", grace="1h", gateways=1, disk_bytes="2G")
        cluster.run("pool create spread --scheme 3x --pgs 64")
        cluster.run(f"bucket create large --pool spread --max-bytes {len(content)}")
        completion = upload_unaligned_parts(cluster.s3, "large/object", content)

        cluster.control("kill", rng.sample(cluster.named("data"), 2))
        eventually(lambda: expect(cluster.json("status")["chunks"]["danger"] > 0, "lost replicas are noticed"))

        def complete():
            body = cluster.s3.send("POST", *completion).body
            expect(b"<Code>SlowDown</Code>" not in body, "writes resume", body)
            return body

        # Any other error must fail the step before backfill can hide it.
        body = eventually(complete)
        expect(b"<CompleteMultipartUploadResult" in body, "degraded parts can be completed", body)
        expect(cluster.s3.ok("GET", "large/object").body == content, "what was acknowledged can be read")


@incident("get", weight=0.02)
def read_ranges_of_a_long_manifest(world, rng):
    """The file has three pages of chunk ids. Most of its chunks are equal, so that it takes little space."""
    page_bytes = 4096 * CHUNK_BYTES
    marks = {page * page_bytes - 100: rng.randbytes(200) for page in (1, 2)}
    path = world.file(b"")
    with open(world.directory / path, "r+b") as file:
        for offset, mark in marks.items():
            file.seek(offset)
            file.write(mark)

    with ExitStack() as cleanup:
        cluster = start_cluster(world, cleanup, "--data 3")
        cluster.run("bucket create large")
        cid = cluster.json(f"put {path} large/long --chunk-size {CHUNK_BYTES}")["id"]

        for offset, mark in marks.items():
            for start, end in [(0, 99), (50, 149), (100, 199)]:
                span = f"{offset + start}-{offset + end}"
                read = [cluster.run(f"get {source} --range {span} -O -", "table").stdout for source in (cid, "large/long")]
                read += [cluster.s3.ok("GET", key, b"", {"range": f"bytes={span}"}).body for key in (f"_cid/{cid}", "large/long")]
                expect(set(read) == {mark[start : end + 1]}, "a range has the file's bytes", span)


@incident(weight=0.05)
def fill_a_quota_with_parts(world, rng):
    require(not world.settings.is_full)
    bucket = world.unique("tight")
    content = rng.randbytes(3 * PART_BYTES)
    world.command(f"bucket create {bucket} --max-bytes {len(content)}")

    s3 = world.cluster.s3
    s3.ok("POST", *upload_unaligned_parts(s3, f"{bucket}/object", content))
    expect(s3.ok("GET", f"{bucket}/object").body == content, "an upload counts once against a quota")
    world.command(f"rm {bucket}/object --purge")

    upload = Upload(s3, f"{bucket}/object")
    parts = {1: content[: PART_BYTES + 1], 2: b""}
    for number, part in parts.items():
        upload.put(s3, number, part)
    s3.ok("POST", *upload.completion())
    for number, part in parts.items():
        expect(s3.ok("GET", f"{bucket}/object?partNumber={number}").body == part, "each part can be read")
    world.command(f"rm {bucket}/object --purge")
    world.command(f"bucket rm {bucket} --purge")


@incident(weight=0.03)
def give_up_on_completions(world, rng):
    """The data nodes are frozen while the client waits, so that the gateway cannot store the manifest in time."""
    with ExitStack() as cleanup:
        cluster = start_cluster(world, cleanup, "--data 3")
        s3 = cluster.s3
        cluster.run("bucket create large")
        content = rng.randbytes(PART_BYTES + 1000)
        names = ["large/retried", "large/left", "large/deleted"]
        completions = {name: upload_unaligned_parts(s3, name, content) for name in names}
        s3.ok("PUT", "large/deleted", b"earlier")

        with cluster.frozen(cluster.named("data")):
            for name in [*names, "large/retried"]:
                expect(s3.send("POST", *completions[name], may_break=True, timeout=2) is None, "the client gives up")
            s3.ok("DELETE", "large/deleted")

        retried = s3.ok("POST", *completions["large/retried"])
        expect(b"CompleteMultipartUploadResult" in retried.body, "a retry joins a completion", retried.body)
        for name in ("large/retried", "large/left"):
            eventually(lambda name=name: expect(s3.send("GET", name).body == content, "a completion outlives its client"))

        # A request with a wrong part waits for the running completion, and then fails.
        s3.send("POST", completions["large/deleted"][0], completions["large/left"][1].replace(">1<", ">0<"))
        expect(s3.send("GET", "large/deleted").status == 404, "an abandoned completion undoes no later change")


def wait_until_in_use(cluster, node, count):
    def check():
        disks = next(entry["disks"] for entry in cluster.json("status")["nodes"] if entry["name"] == node)
        in_use = [disk for disk in disks if disk["slots"] and disk["writable"] and not disk["failed"]]
        expect(len(in_use) == count, "a node's disks are used", disks)

    eventually(check)
    wait_until_stable(cluster)


@incident(weight=0.02)
def miss_many_changes(world, rng):
    """Each copy reports every chunk as committed, so a node misses more than the feed holds in memory."""
    with ExitStack() as cleanup:
        cluster = start_cluster(world, cleanup, "--data 3")
        cluster.run("bucket create large")
        for name, chunks in [("source", 512), ("deleted", 64)]:
            cluster.run(f"put {world.file(rng.randbytes(chunks * CHUNK_BYTES))} large/{name} --chunk-size {CHUNK_BYTES}")
        wait_until_stable(cluster)

        def pieces():
            return {node["name"]: node["disks"][0]["pieces"] for node in cluster.json("status")["nodes"]}

        def full_checks():
            return (cluster.directory / "logs/data-1.log").read_text().count("checking every piece")

        before = full_checks()
        cluster.control("stop", ["data-1"])
        cluster.run("rm large/deleted --purge")
        eventually(lambda: expect(sum(cluster.json("status")["chunks"].values()) < 512 + 64, "purged chunks are deleted"))
        for number in range(300):
            cluster.s3.ok("PUT", f"large/copy-{number}", b"", {"x-amz-copy-source": "large/source"})

        cluster.control("start", ["data-1"])
        wait_until_in_use(cluster, "data-1", 1)
        eventually(lambda: expect(max(pieces().values()) < 512 + 64, "a node learns what was deleted", pieces()))
        expect(full_checks() == before, "a node catches up with what it missed, and no more")


@incident(weight=0.02)
def replace_a_disk_that_hangs_at_start(world, rng):
    with ExitStack() as cleanup:
        cluster = start_cluster(world, cleanup, "--data 3")
        node = rng.choice(cluster.named("data"))
        attach = f"--config {cluster.directory}/nodes/{node}/data-node.toml data-node attach disk-2 --max-bytes 256M"
        hung, spare = cluster.directory / "hung", cluster.directory / "spare"
        cluster.run(f"{attach} --path {hung}")
        wait_until_in_use(cluster, node, 2)
        content = rng.randbytes(32 * CHUNK_BYTES)
        cid = cluster.json(f"put {world.file(content)} --chunk-size {CHUNK_BYTES}")["id"]

        # Reading a named pipe waits for a writer.
        cluster.control("stop", [node])
        (hung / "disk.json").unlink()
        os.mkfifo(hung / "disk.json")
        cluster.control("start", [node])
        eventually(lambda: expect("DISKS_FAILED" in cluster.findings(), "a missing disk is a finding"))
        expect(cluster.run(f"get {cid} -O -", "table").stdout == content, "what was acknowledged can be read")

        cluster.run(f"{attach} --path {spare} --replace")
        wait_until_in_use(cluster, node, 2)
