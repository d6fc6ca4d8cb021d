"""Compares a cluster and its mirror with the reference model."""

import os

from failure import eventually, expect

DAY_MS = 86_400_000
CLOCK_SLACK_MS = 2000
# These describe the machine or the test's settings, and no step can clear them.
EXPECTED_FINDINGS = {"BUFFERS_SMALL", "DISK_SLOW", "NODE_FLAPPING"}
# With eight placement groups, the fullest disk may be a tenth ahead of the others.
CAPACITY_ALARMS = {"CAPACITY_WARNING", "CAPACITY_DANGER"}
EXPECTED_WHEN_FULL = {*CAPACITY_ALARMS, "CAPACITY_AFTER_LOSS", "MOVE_STALLED"}


def check_listing(world, bucket):
    """Checks that exactly the expected versions exist, and returns those that are new."""
    listed = world.cluster.json(f"ls {bucket.name} --versions")
    expected = bucket.versions()
    shape = [(entry["name"], entry.get("size")) for entry in listed]
    wanted = [(name, None if version.is_marker else len(version.content)) for name, version in expected]
    expect(shape == wanted, "exactly the expected versions exist", f"{bucket.name}: {shape} instead of {wanted}")

    new = []
    for entry, (name, version) in zip(listed, expected, strict=True):
        if version.cid is None and not version.is_marker:
            new.append((name, version))
            check_times(world, entry, version)
        version.id = version.id or entry["version"]
        version.cid = version.cid or entry.get("file")
        expect((version.id, version.cid) == (entry["version"], entry.get("file")), "ids stay", f"{entry}, {version}")
        expect(has_lock(bucket, version, entry), "locks are listed", f"{entry}, {version}")

    ids = [(name, version.id) for name, version in expected]
    on_wire = world.cluster.s3.versions(bucket.name)
    world.notice(on_wire == ids, "S3 lists versions in order", f"{on_wire} instead of {ids}")
    return new


def lock_of(entry):
    lock = entry.get("lock", {})
    return (lock["retention"]["mode"].upper() if lock.get("retention") else None), lock.get("legal_hold", False)


def has_lock(bucket, version, entry):
    return lock_of(entry) == ("COMPLIANCE" if bucket.is_retained else version.retention, version.is_held)


def check_times(world, entry, version):
    earliest_ms = version.began * 1000 - CLOCK_SLACK_MS
    retention = entry["lock"]["retention"]
    holds = entry["modified_ms"] >= earliest_ms and (not retention or retention["until_ms"] >= earliest_ms + DAY_MS)
    world.notice(holds, "no period starts early", f"{entry} was written at {version.began}")


def check_version(s3, target, version):
    response = s3.ok("GET", target)
    expect(response.body == version.content, "versions read back", target)
    expect(version.headers.items() <= response.headers.items(), "headers stay", f"{target}: {response.headers}")

    tags = s3.tags(target) if "x-amz-tagging-count" in response.headers else {}
    expect(tags == version.tags, "tags stay", f"{target}: {tags} instead of {version.tags}")


def check_file(world, cid):
    stored = world.cluster.run(f"get {cid} -O -", "table").stdout
    expect(world.files.setdefault(cid, stored) == stored, "files read back by CID", cid)


def check_bucket(world, bucket, by_cid=False):
    new = check_listing(world, bucket)
    for name, version in bucket.contents():
        by_id = "" if version is bucket.current(name) else f"?versionId={version.id}"
        check_version(world.cluster.s3, f"{bucket.name}/{name}{by_id}", version)
        if not bucket.is_sealed:
            world.files.setdefault(version.cid, version.content)

    for cid in {version.cid for _, version in (bucket.contents() if by_cid else new)}:
        check_file(world, cid)


def check_everything(world, by_cid=False):
    for bucket in world.buckets.values():
        check_bucket(world, bucket, by_cid)
    for cid in world.pinned:
        check_file(world, cid)


def check_offsite(world, bucket):
    """Checks that the mirror has the current objects, in a form that any S3 client can read."""
    listing = world.offsite.ok("GET", f"offsite?list-type=2&prefix={bucket.name}/").xml()
    names = sorted(key.text.partition("/")[2] for key in listing.iter("Key") if "/.wmall/" not in key.text)
    expect(names == bucket.names(), "the mirror loses nothing", f"{bucket.name}: {names} instead of {bucket.names()}")

    for name in names:
        copy = world.offsite.ok("GET", f"offsite/{bucket.name}/{name}", headers={"x-amz-checksum-mode": "ENABLED"})
        expect(copy.body == world.files[bucket.current(name).cid], "the mirror loses nothing", name)
        has_checksum = "x-amz-checksum-sha256" in copy.headers or not copy.body
        world.notice(has_checksum, "uploads have the checksum that a locked S3 bucket needs", name)


def check_copy(world, bucket, copy, prefix):
    """Checks that a bucket of the other cluster is a whole copy of the names with a prefix."""
    listed = world.other.json(f"ls {copy} --versions")
    expected = bucket.versions(prefix)
    shape = [(entry["name"], entry.get("file")) for entry in listed]
    wanted = [(name, version.cid) for name, version in expected]
    expect(shape == wanted, "a copy has all versions", f"{bucket.name}: {shape} instead of {wanted}")
    expect(world.other.json(f"seal show {copy}")["sealed"] == bucket.is_sealed, "a copy has the keyring")

    for entry, (name, version) in zip(listed, expected, strict=True):
        expect(has_lock(bucket, version, entry), "a copy has the locks", f"{entry}, {version}")
        if not version.is_marker and not bucket.is_sealed:
            check_version(world.other.s3, f"{copy}/{name}?versionId={entry['version']}", version)


def check_writable(world):
    response = world.cluster.s3.send("PUT", "probe/x", os.urandom(100))
    expect(response.status == 200, "users can write", response.body)


def check_first_finding(world, codes, node=None):
    """Checks that health names an injected fault first, and that no consequence of it pages by itself."""
    findings = [one for one in world.cluster.findings().values() if one["code"] not in EXPECTED_FINDINGS]
    if world.settings.is_full:
        findings = [one for one in findings if not {one["code"], one["cause"]} & CAPACITY_ALARMS]
    is_named = findings and findings[0]["code"] in codes and node in [None, *findings[0]["subjects"]]
    expect(is_named, "the first finding names the fault", findings)

    others = [one for one in findings if one["severity"] == "error" and not one["cause"] and one["code"] not in codes]
    expect(not others, "one failure pages once", findings)


def check_accounts(world, status, disks):
    """Checks the byte accounts of a cluster in which every chunk is stable."""
    capacity = world.cluster.json("capacity")
    accounts = {account["kind"]: account["bytes"] for account in capacity["accounts"]}
    on_disks = sum(disk["used_bytes"] for disk in capacity["disks"])
    expect(accounts and sum(accounts.values()) == on_disks, "the accounts add up", f"{accounts}, {on_disks}")

    # Each account of a coded pool rounds its shards up.
    rounding = 20
    pieces = sum(disk["used_bytes"] for disk in disks)
    listed = pieces - accounts["unlisted"] - accounts["missing"]
    expect(abs(listed - status["redundant_bytes"]) <= rounding, "each chunk counts once", f"{accounts}, {pieces}")
    expect(accounts["missing"] >= -rounding, "the disks hold all that is counted", accounts)


def settle(world, ignored=()):
    """Waits until every chunk is stable, users can write and health has no finding."""

    def check():
        status = world.cluster.json("status")
        disks = [disk for node in status["nodes"] for disk in node["disks"]]
        is_stable = sum(status["chunks"].values()) == status["chunks"]["stable"]
        is_idle = not any(disk["dirty_groups"] or disk["tickets"] for disk in disks)
        expect(is_stable and is_idle, "chunks heal", f"{status['chunks']} {status['repair']}")

        expected = {*EXPECTED_FINDINGS, *ignored, *(EXPECTED_WHEN_FULL if world.settings.is_full else ())}
        findings = [finding for code, finding in world.cluster.findings().items() if code not in expected]
        expect(not findings, "findings clear", findings)
        check_accounts(world, status, disks)
        check_writable(world)

    eventually(check)
