"""Steps that start background work: moves, lifecycle rules and mirrors."""

import time
from email.header import decode_header, make_header

from checks import check_bucket, check_copy, check_offsite, check_writable
from cluster import printed_commands
from failure import eventually, expect, require
from objects import PREFIXES, REPLACEABLE, new_version, write
from registry import incident, step
from world import POOLS

# One segment's share of a disk of 256 MiB.
SEGMENT_PPM = 143_000


def active_jobs(world, bucket=""):
    jobs = [job for job in world.cluster.json("job ls") if job["what"].startswith(bucket)]
    return [job["number"] for job in jobs if job["state"] in ("running", "paused")]


def change_jobs(world, verb, bucket=""):
    for number in active_jobs(world, bucket):
        result = world.cluster.attempt(f"job {verb} {number}")
        expect(result.is_ok or result.error["code"] == "precondition_failed", "jobs obey", result)


@step("bucket move, job pause, job resume, job cancel", weight=2, is_portable=True)
def move(world, rng, bucket):
    """Leaves the job running, so that it meets the next steps."""
    change_jobs(world, "cancel", bucket.name)
    options = rng.choice(["", "--rate 100K", f"--prefix {rng.choice(PREFIXES)}"])
    world.command(f"bucket move {bucket.name} --pool {rng.choice(POOLS)} {options}")

    if rng.random() < 0.3:
        change_jobs(world, "pause", bucket.name)
        change_jobs(world, "resume", bucket.name)


@step(is_portable=True)
def move_by_rule(world, rng, bucket):
    world.command(f"bucket lifecycle set {bucket.name} cool --older-than 1s --pool {rng.choice(POOLS)}")


@incident()
def move_ballast(world, rng):
    require(world.has_ballast)
    plan = world.cluster.json("bucket move ballast --pool cold --dry-run")
    world.notice("peak_ppm" in plan, "a dry run shows the peak", plan)
    world.command("bucket move ballast --pool cold")

    ratios = []

    def has_stopped():
        capacity = world.cluster.json("status")["capacity"]
        # A disk that is being compacted holds one segment twice for a moment.
        fullest_ppm = capacity["fullest_ppm"] - (SEGMENT_PPM if ratios else 0)
        ratios.append(max(capacity["overall_ppm"], capacity["held_ppm"], fullest_ppm))
        expect(not active_jobs(world, "ballast") or "MOVE_STALLED" in world.cluster.findings(), "a move ends or waits")

    eventually(has_stopped)
    change_jobs(world, "cancel", "ballast")
    # The repair after a node's restart needs room too.
    expect(max(ratios) < max(ratios[0], 700_000) + 60_000, "background work leaves room", ratios)
    check_writable(world)


def expired_count(world, rule):
    events = [event["what"] for event in world.cluster.json("events --limit 10000")]
    return sum(event["objects"] for event in events if event.get("rule") == rule)


@step("bucket lifecycle set, bucket lifecycle rm", buckets=REPLACEABLE, weight=0.5)
def expire(world, rng, bucket):
    rule = world.unique("tidy")
    name = f"{rule}/x"
    world.complete_mirror(bucket.name)
    write(world, bucket, name, new_version(rng))
    check_bucket(world, bucket)

    said = world.command(f"bucket lifecycle set {bucket.name} {rule} --prefix {rule}/ --older-than 1ms --expire")
    world.notice("1 object" in said.stderr or "1 more" in said.stderr, "a rule shows what it will remove", said)

    def exists():
        return world.cluster.s3.send("HEAD", f"{bucket.name}/{name}").status != 404

    eventually(lambda: expect(not exists() or "mirror" in str(world.cluster.findings()), "a waiting rule is reported"))
    world.notice(exists(), "expiry waits for a registered mirror", name)

    world.complete_mirror(bucket.name)
    eventually(lambda: expect(not exists(), "rules expire objects", name))
    world.notice(expired_count(world, rule) == 1, "expiries are events", rule)
    world.command(f"bucket lifecycle rm {bucket.name} {rule}")
    bucket.remove(name)


@step(weight=0.7)
def s3_rule(world, rng, bucket):
    """Adds a rule as `mc` does, by writing all rules back. The rule is not due in this run."""
    target = f"{bucket.name}?lifecycle"
    before = world.cluster.json(f"bucket lifecycle ls {bucket.name}")
    status = world.send("GET", f"{target}&withUpdatedAt=true").status
    world.notice(status in (200, 404), "reads ignore other clients' parameters", status)
    document = world.send("GET", target).body.decode() if before else "<LifecycleConfiguration></LifecycleConfiguration>"

    def with_rule(selection):
        rule = f"<Rule><Expiration><Days>9</Days></Expiration><Filter>{selection}</Filter>"
        rule += f"<ID>{world.unique('s3')}</ID><Status>Enabled</Status></Rule>"
        return rule, document.replace("</LifecycleConfiguration>", f"{rule}</LifecycleConfiguration>")

    _, unusual = with_rule(rng.choice(["<Prefix><![CDATA[tmp/]]></Prefix>", "tmp/", "<Prefix>t<!---->&#109;p/</Prefix>"]))
    if world.send("PUT", target, unusual).status != 400:
        stored = world.cluster.json(f"bucket lifecycle ls {bucket.name}")[-1]
        world.notice(stored["prefix"] == "tmp/", "XML is understood or rejected", unusual)

    rule, usual = with_rule(rng.choice(["", "<And><Prefix>tmp/</Prefix></And>"]))
    world.request("PUT", target, usual)
    world.notice(rule in world.request("GET", target).body.decode(), "settings read back as written", rule)
    after = world.cluster.json(f"bucket lifecycle ls {bucket.name}")
    world.notice(after[:-1] == before, "writing rules back changes nothing", f"{after} after {before}")


@step("mirror", is_portable=True)
def mirror(world, rng, bucket):
    world.complete_mirror(bucket.name)
    check_offsite(world, bucket)


@step(buckets="plain sealed", weight=0.5)
def copy_back_over_newer_write(world, rng, bucket):
    write(world, bucket, "a/1", new_version(rng))
    check_bucket(world, bucket)
    world.complete_mirror(bucket.name)
    mirrored = bucket.current("a/1")
    write(world, bucket, "a/1", new_version(rng))

    command = f"mirror s3://offsite/{bucket.name} {bucket.name}"
    result = world.cluster.attempt(command)
    expect(not result.is_ok, "older data replaces newer only on request")
    # The newer write may be the bad one, so no remedy may copy it over the mirror.
    expect(not printed_commands(result.error["hint"]), "no hint destroys data", result)
    check_bucket(world, bucket)
    world.command(f"{command} --if-newer replace")
    bucket.put("a/1", mirrored)


def copy_elsewhere(world, rng, bucket, source):
    prefix = rng.choice(["", *(prefix for prefix in PREFIXES if bucket.versions(prefix))])
    copy = bucket.name if bucket.is_sealed else world.unique("copy")
    world.other.run(f"mirror {source}/{prefix} {copy}/{prefix}")
    check_copy(world, bucket, copy, prefix)

    if bucket.is_sealed:
        world.other.run(f"rm -r {copy}/ --purge --yes")
        world.other.run(f"bucket rm {copy} --purge")


@step("bucket rm", weight=2)
def restore_from_mirror(world, rng, bucket):
    mirror(world, rng, bucket)
    copy_elsewhere(world, rng, bucket, f"s3://offsite/{bucket.name}")


@step()
def copy_to_other_cluster(world, rng, bucket):
    copy_elsewhere(world, rng, bucket, f"--source-config {world.cluster.config} {bucket.name}")


@step(buckets="plain versioned quota")
def update_other_cluster(world, rng, bucket):
    def contents(options):
        listing = world.other.attempt(f"ls {bucket.name} {options}")
        return {(entry["name"], entry["file"]) for entry in (listing.json() if listing.is_ok else []) if "file" in entry}

    command = f"mirror {bucket.name} {bucket.name} --dest-config {world.other.config} --delete --if-newer replace"
    if bucket.is_versioned:
        before = contents("--versions")
        # Removing a delete marker can uncover a version that the second pass hides.
        world.command(command)
        world.command(command)
        expect(before <= contents("--versions"), "--delete alone keeps the destination's versions", bucket.name)
        expect(contents("") == {(name, bucket.current(name).cid) for name in bucket.names()}, "a copy is current")

    world.command(f"{command} --delete-versions")
    check_copy(world, bucket, bucket.name, "")


@step(buckets="plain", weight=0.3)
def move_in(world, rng, _):
    """Mirrors a bucket that an application has written to the S3 service."""
    bucket = world.unique("foreign")
    world.offsite.ok("PUT", bucket, headers={"x-amz-bucket-object-lock-enabled": "true"})
    headers = {
        "content-disposition": 'attachment; filename="发票.pdf"',
        "x-amz-meta-shop": "绿茶",
        "x-amz-object-lock-legal-hold": "ON",
        "x-amz-object-lock-mode": "GOVERNANCE",
    }
    until = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + 86_400))
    others = {"x-amz-tagging": "tea=green", "x-amz-object-lock-retain-until-date": until}
    for content in (b"first", b"second"):
        world.offsite.ok("PUT", f"{bucket}/茶 +1", content, {**headers, **others})

    result = world.other.attempt(f"mirror s3://{bucket} {bucket}")
    expect(result.is_ok, "a mirror carries non-ASCII headers", result)
    expect(result.json()["omitted"]["versions"] == 1, "a mirror counts what it leaves out", result)

    copy = world.other.s3.ok("GET", f"{bucket}/茶 +1")
    carried = {name: str(make_header(decode_header(copy.headers.get(name, "")))) for name in headers}
    expect(copy.body == b"second" and carried == headers, "a mirror carries headers and locks", copy)
    expect(world.other.s3.tags(f"{bucket}/茶 +1") == {"tea": "green"}, "a mirror carries tags")
