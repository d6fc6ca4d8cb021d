"""Steps with the troubles of very large objects, at a small scale: uploads that take longer than the cluster's grace
period or their client's timeout, and streams that end early."""

import subprocess
import time
from contextlib import ExitStack, suppress

from damage import start_cluster
from failure import eventually, expect, require
from registry import incident

GRACE_SECONDS = 15
CHUNK_BYTES = 64 << 10
PART_BYTES = 5 << 20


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


def upload_unaligned_parts(s3, name, content):
    """Returns the target and the body of the completion."""
    upload = s3.ok("POST", f"{name}?uploads").xml().findtext("UploadId")
    target = f"{name}?uploadId={upload}"
    listed = ""
    for number, start in enumerate(range(0, len(content), PART_BYTES), 1):
        etag = s3.ok("PUT", f"{target}&partNumber={number}", content[start : start + PART_BYTES]).headers["etag"]
        listed += f"<Part><PartNumber>{number}</PartNumber><ETag>{etag}</ETag></Part>"
    return target, f"<CompleteMultipartUpload>{listed}</CompleteMultipartUpload>"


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
    world.command(f"bucket rm {bucket} --purge")


@incident(weight=0.03)
def give_up_on_completions(world, rng):
    """The data nodes are frozen while the client waits, so that the gateway cannot rewrite the parts in time."""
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
