"""Steps in which users write, lock, remove and restore objects."""

import time
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import quote

from checks import check_bucket, check_file, settle
from failure import expect, require
from reference import Version
from registry import step
from world import ANCHOR, POOLS

PREFIXES = ["a/", "茶/"]
NAMES = ["a/1", "a/2", "茶/1", "茶/x+y"]
VERSIONED = "versioned locked quota"
REPLACEABLE = "plain versioned locked sealed quota"


def new_version(rng, **fields):
    size = rng.choice([100, 100, 5000, 150_000]) + rng.randrange(1000)
    return Version(rng.randbytes(size), began=time.time(), **fields)


def some_current(rng, bucket):
    return rng.choice(require([name for name in bucket.names() if name != ANCHOR]))


def some_version(rng, versions):
    return rng.choice(require([(name, version) for name, version in versions if name != ANCHOR]))


def write(world, bucket, name, version):
    command = f"put {world.file(version.content)} {bucket.name}/{name} --chunk-size 64K"
    if world.command(command, bucket.can_replace(name)):
        bucket.put(name, version)


@step("put", weight=4, is_portable=True)
def put(world, rng, bucket):
    write(world, bucket, rng.choice(NAMES), new_version(rng))


@step(weight=4, is_portable=True)
def s3_put(world, rng, bucket):
    name = rng.choice(NAMES)
    headers = {"content-type": "text/plain", "x-amz-meta-shop": "绿茶", "x-amz-meta-note": "x" * rng.choice([1, 900])}
    version = new_version(rng, headers=headers, tags={"city": "上海"})
    headers = {**headers, "x-amz-tagging": f"city={quote('上海')}"}
    if bucket.default_retention and rng.random() < 0.3:
        version.retention = "COMPLIANCE"
        headers["x-amz-object-lock-mode"] = "COMPLIANCE"
        headers["x-amz-object-lock-retain-until-date"] = "2100-01-01T00:00:00Z"

    if world.request("PUT", f"{bucket.name}/{name}", version.content, headers, bucket.can_replace(name)):
        bucket.put(name, version)


@step(buckets="plain locked sealed", weight=0.5, is_portable=True)
def burst(world, rng, bucket):
    """Concurrent uploads share batches, and large ones use TCP and direct shards. A data node dies meanwhile."""
    settle(world)
    sizes = [3000] * 6 + [450_000] * 3
    versions = {f"burst/{n}": Version(rng.randbytes(size), began=time.time()) for n, size in enumerate(sizes)}
    node = rng.choice(world.cluster.named("data"))

    def upload(name):
        world.request("PUT", f"{bucket.name}/{name}", versions[name].content)

    with ThreadPoolExecutor(8) as pool:
        uploads = pool.map(upload, versions)
        world.cluster.control("kill", [node])
        world.cluster.control("start", [node])
        list(uploads)
        bodies = pool.map(lambda name: world.request("GET", f"{bucket.name}/{name}").body, versions)

    for (name, version), body in zip(versions.items(), bodies, strict=True):
        expect(body == version.content, "concurrent uploads keep their bytes", name)
        bucket.put(name, version)


@step(buckets="plain versioned locked retained quota")
def put_again(world, rng, bucket):
    name = some_current(rng, bucket)
    version = bucket.current(name)
    chunk_size = world.cluster.json(f"file show {version.cid}")["chunk_size"]
    world.command(f"put {world.file(version.content)} {bucket.name}/{name} --chunk-size {chunk_size}")
    bucket.put(name, version.copy())


@step(is_portable=True)
def s3_copy(world, rng, bucket):
    source = rng.choice([other for other in world.buckets.values() if other is not bucket])
    original = rng.choice(source.names())
    version = source.current(original).copy(began=time.time())
    name = rng.choice(NAMES)
    require(not bucket.current(name) or bucket.current(name).content != version.content)

    headers = {"x-amz-copy-source": quote(f"{source.name}/{original}")}
    if world.request("PUT", f"{bucket.name}/{name}", headers=headers, is_allowed=bucket.can_replace(name)):
        bucket.put(name, version)


@step(is_portable=True)
def multipart(world, rng, bucket):
    name = rng.choice(NAMES)
    version = new_version(rng)
    upload = world.request("POST", f"{bucket.name}/{name}?uploads").xml().findtext("UploadId")
    target = f"{bucket.name}/{name}?uploadId={upload}"
    etag = world.request("PUT", f"{target}&partNumber=1", version.content).headers["etag"]

    if rng.random() < 0.2 or not bucket.can_replace(name):
        world.request("DELETE", target)
        return
    part = f"<Part><PartNumber>1</PartNumber><ETag>{etag}</ETag></Part>"
    world.request("POST", target, f"<CompleteMultipartUpload>{part}</CompleteMultipartUpload>")
    bucket.put(name, version)


@step("sync", buckets=REPLACEABLE)
def sync(world, rng, bucket):
    directory = world.directory / world.unique("tree")
    directory.mkdir()
    prefix = rng.choice(PREFIXES)
    version = new_version(rng)
    (directory / "1").write_bytes(version.content)

    world.command(f"sync {directory} {bucket.name}/{prefix} --delete")
    for name in set(bucket.names(prefix)) - {f"{prefix}1"}:
        bucket.remove(name)
    bucket.put(f"{prefix}1", version)


@step(buckets="locked retained", weight=0.5)
def sync_unfinished_file(world, rng, bucket):
    directory = world.directory / world.unique("tree")
    directory.mkdir()
    with open(directory / "half", "wb", buffering=0) as file:
        file.write(b"half")
        result = world.cluster.attempt(f"sync {directory} {bucket.name}/")
    expect(not result.is_ok, "sync locks no unfinished file", result)


@step("rm", weight=2, is_portable=True)
def remove(world, rng, bucket):
    name = some_current(rng, bucket)
    if rng.random() < 0.5:
        is_removed = world.command(f"rm {bucket.name}/{name}", not bucket.is_retained)
    else:
        is_removed = world.request("DELETE", f"{bucket.name}/{name}", is_allowed=not bucket.is_retained)
    if is_removed:
        bucket.remove(name)


@step(buckets=REPLACEABLE, is_portable=True)
def s3_delete_many(world, rng, bucket):
    names = rng.sample(NAMES, 2)
    entries = "".join(f"<Object><Key>{name}</Key></Object>" for name in names)
    world.request("POST", f"{bucket.name}?delete", f"<Delete>{entries}</Delete>")
    for name in names:
        bucket.remove(name)


@step(is_portable=True)
def purge(world, rng, bucket):
    name = some_current(rng, bucket)
    is_locked = bucket.is_retained or bucket.current(name).is_locked()
    if world.command(f"rm {bucket.name}/{name} --purge", not is_locked):
        bucket.purge(name)


@step(buckets=REPLACEABLE, is_portable=True)
def purge_noncurrent(world, rng, bucket):
    name, _ = some_version(rng, bucket.versions())
    is_locked = any(version.is_locked() for version in bucket.histories[name][1:])
    if world.command(f"rm {bucket.name}/{name} --removed", not is_locked):
        bucket.purge_noncurrent(name)


@step(buckets=VERSIONED, weight=2, is_portable=True)
def delete_version(world, rng, bucket):
    name, version = some_version(rng, bucket.versions())
    bypasses = rng.random() < 0.6
    headers = {"x-amz-bypass-governance-retention": "true"} if bypasses else {}
    target = f"{bucket.name}/{name}?versionId={version.id}"
    if world.request("DELETE", target, headers=headers, is_allowed=not version.is_locked(bypasses)):
        bucket.histories[name].remove(version)


@step("undelete", buckets=REPLACEABLE, weight=2)
def undelete(world, rng, bucket):
    name = rng.choice(require([name for name in sorted(bucket.histories) if bucket.can_undelete(name)]))
    world.command(f"undelete {bucket.name}/{name}")
    bucket.undelete(name)


@step(buckets=REPLACEABLE)
def remove_tree_and_undo(world, rng, bucket):
    prefix = some_current(rng, bucket).partition("/")[0] + "/"
    undo = world.command(f"rm -r {bucket.name}/{prefix}").json()["undo"]
    result = world.cluster.attempt(undo.removeprefix("wmall "))
    expect(result.is_ok, "an undo needs no room", result)

    for name in bucket.names(prefix):
        bucket.remove(name)
        bucket.undelete(name)


@step("bucket set", buckets="quota plain")
def reach_quota(world, rng, bucket):
    put(world, rng, bucket)
    usage = world.cluster.json(f"bucket show {bucket.name}")[0]
    world.command(f"bucket set {bucket.name} --max-bytes {usage['bytes'] + usage['trash_bytes']}")
    remove_tree_and_undo(world, rng, bucket)
    check_bucket(world, bucket)

    version = new_version(rng)
    result = world.cluster.attempt(f"put {world.file(version.content)} {bucket.name}/a/1")
    expect(result.error["code"] == "quota_exceeded", "quotas hold", result)
    world.follow(result.error["hint"])
    write(world, bucket, "a/1", version)
    world.command(f"bucket set {bucket.name} --max-bytes 100M")


@step(buckets="plain versioned", weight=0.3)
def remove_bucket(world, rng, bucket):
    name = world.unique("spare")
    world.command(f"bucket create {name}")
    if bucket.is_versioned:
        world.command(f"bucket set {name} --versioning")
    world.request("PUT", f"{name}/x", new_version(rng).content)
    world.request("DELETE", f"{name}/x")

    world.follow(world.cluster.attempt(f"bucket rm {name}").error["hint"])
    expect(world.cluster.attempt(f"undelete {name}/x").is_ok, "no hint destroys data")
    world.command(f"rm {name}/x --purge")
    world.command(f"bucket rm {name}")


@step(buckets="versioned quota", is_portable=True)
def write_while_suspended(world, rng, bucket):
    world.command(f"bucket set {bucket.name} --versioning=false")
    bucket.is_suspended = True
    put(world, rng, bucket)
    world.command(f"bucket set {bucket.name} --versioning")
    bucket.is_suspended = False


@step(is_portable=True)
def tag(world, rng, bucket):
    name, version = some_version(rng, bucket.contents())
    version.tags = {"batch": str(rng.randrange(1000))}
    body = f"<Tagging><TagSet><Tag><Key>batch</Key><Value>{version.tags['batch']}</Value></Tag></TagSet></Tagging>"
    world.request("PUT", f"{bucket.name}/{name}?tagging&versionId={version.id}", body)


@step(buckets="locked", is_portable=True)
def legal_hold(world, rng, bucket):
    name, version = some_version(rng, bucket.contents())
    version.is_held = not version.is_held
    body = f"<LegalHold><Status>{'ON' if version.is_held else 'OFF'}</Status></LegalHold>"
    world.request("PUT", f"locked/{name}?legal-hold&versionId={version.id}", body)


@step(buckets="locked", is_portable=True)
def retain(world, rng, bucket):
    name, version = some_version(rng, bucket.contents())
    body = "<Retention><Mode>GOVERNANCE</Mode><RetainUntilDate>2099-01-01T00:00:00Z</RetainUntilDate></Retention>"
    target = f"locked/{name}?retention&versionId={version.id}"
    world.request("PUT", target, body, is_allowed=version.retention != "COMPLIANCE")


@step(buckets="plain", weight=0.5, is_portable=True)
def pin(world, rng, _):
    content = new_version(rng).content
    cid = world.command(f"put {world.file(content)} --pool {rng.choice(POOLS)}").json()["id"]
    world.files[cid] = content
    world.pinned.add(cid)

    world.command(f"rm {cid}")
    review = world.cluster.attempt("meta review")
    world.notice(cid.encode() in review.stdout, "the review shows removed files", cid)
    world.command(f"undelete {cid}")
    check_file(world, cid)


@step("seal rotate, seal add, seal rm, seal reencrypt", buckets="sealed", is_portable=True)
def rotate_key(world, rng, bucket):
    if rng.random() < 0.5:
        world.command("seal rotate sealed")
    else:
        reader = world.other.json("seal key")["reader"]
        world.command(f"seal add sealed {reader}")
        world.command(f"seal rm sealed {reader}")

    if rng.random() < 0.5:
        world.command("seal reencrypt sealed --purge-removed")
        bucket.removed.clear()
        for _, version in bucket.contents():
            version.cid = None
