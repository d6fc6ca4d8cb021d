"""Steps that publish directories as snapshots and fetch them. The reference is the directory as it was published."""

import base64
import hashlib
import http.client
import http.server
import io
import mmap
import os
import shutil
import signal
import subprocess
import tarfile
import tempfile
import threading
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path
from urllib.parse import quote, urljoin

from cluster import Cluster
from damage import start_cluster
from failure import eventually, expect
from registry import incident

MIB = 1 << 20
BLOCK_BYTES = 4 * MIB
MARKER = "WMALL-FETCH-INCOMPLETE"
NAMES = ["CURRENT", "000001.sst", "a b", "a.b", "a", "状态", "-", "100%+#?", "x" * 120]


def describe(directory):
    """Returns everything on which a snapshot's CID depends."""
    found = {}
    for parent, directories, files in os.walk(directory):
        for path in [Path(parent, name) for name in directories + files]:
            if path.is_symlink():
                found[path] = ("link", os.readlink(path))
            elif path.is_dir():
                found[path] = ("directory",)
            else:
                found[path] = ("file", hashlib.sha256(path.read_bytes()).hexdigest(), os.access(path, os.X_OK))
    relative = {str(path.relative_to(directory)): kind for path, kind in found.items()}
    return {path: kind for path, kind in relative.items() if not path.startswith(".wmall-snapshot")}


def remove(path):
    if path.is_dir() and not path.is_symlink():
        shutil.rmtree(path)
    else:
        path.unlink(missing_ok=True)


def overwrite(path, offset, content):
    with open(path, "r+b") as file:
        file.seek(offset)
        file.write(content)


def change_randomly(directory, rng):
    for _ in range(8):
        entries = describe(directory)
        parents = [directory, *(directory / path for path in sorted(entries) if entries[path] == ("directory",))]
        path = rng.choice(parents) / rng.choice(NAMES)
        kind = rng.choice(["file", "file", "file", "directory", "link", "nothing"])

        if path.is_file() and not path.is_symlink() and rng.random() < 0.5:
            os.truncate(path, rng.randrange(2 * path.stat().st_size + 1))
            path.chmod(rng.choice([0o644, 0o755]))
            continue
        remove(path)
        if kind == "file":
            path.write_bytes(rng.randbytes(rng.choice([0, 1, 512, 70_000])))
        elif kind == "directory":
            path.mkdir()
        elif kind == "link":
            path.symlink_to(rng.choice(NAMES))


def get(url, headers=None):
    """Sends a request without a key, and follows no redirect."""
    _, _, address, path = url.split("/", 3)
    connection = http.client.HTTPConnection(address, timeout=120)
    connection.request("GET", f"/{path}", headers=headers or {})
    response = connection.getresponse()
    return response.status, response.headers, response.read()


def expect_error(result, code, rule):
    expect(not result.is_ok and result.error["code"] == code, rule, result)


class Site:
    """A cluster with the public bucket `open`, a directory to publish, and a stranger without a configuration."""

    def __init__(self, world, cleanup, options=""):
        self.world = world
        self.cleanup = cleanup
        self.cluster = start_cluster(world, cleanup, f"--data 3 {options}")
        self.stranger = Cluster(world.program, world.directory / "nobody", world.environment, world.transcript.append)
        self.url = f"http://{self.cluster.s3.address}"
        self.cluster.run("bucket create open")
        self.cluster.run("bucket set open --public")
        self.source = self.new_directory()

    def new_directory(self):
        path = self.world.directory / f"{self.world.unique('directory')}-{len(os.listdir(self.world.directory))}"
        path.mkdir()
        return path

    def publish(self, name, options=""):
        return self.cluster.json(f"snapshot publish {self.source} {name} {options}")

    def fetch(self, source, copy, options="", expected=None):
        user = self.stranger if source.startswith("http") else self.cluster
        summary = user.json(f"snapshot fetch {source} -O {copy} {options}")
        expected = describe(self.source) if expected is None else expected
        expect(describe(copy) == expected, "a copy equals what was published", f"{describe(copy)}, {expected}")
        return summary

    def listed(self, name):
        return [snapshot["cid"] for snapshot in self.cluster.json(f"snapshot ls {name}")]

    def block_bytes(self, name):
        return sum(entry["size"] for entry in self.cluster.json(f"ls {name}/.snapshots/blocks/"))

    def start(self, line):
        process = self.cluster.spawn(line, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        self.cleanup.callback(process.wait)
        self.cleanup.callback(process.kill)
        return process

    def start_proxy(self, change):
        """Returns the URL of a server that passes each of the gateway's responses through `change`."""
        gateway = self.url

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                status, _, body = get(gateway + self.path)
                status, body = change(self.path, status, body)
                self.send_response(status)
                self.send_header("content-length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

            def log_message(self, *_):
                pass

        server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        threading.Thread(target=server.serve_forever).start()
        self.cleanup.callback(server.server_close)
        self.cleanup.callback(server.shutdown)
        return f"http://127.0.0.1:{server.server_port}"


def check_plain_http(site, name, cid, rng):
    expected = describe(site.source)
    status, headers, _ = get(f"{site.url}/{name}")
    base = urljoin(f"{site.url}/{name}", headers["location"])
    expect(status == 302 and base.endswith(f"/{cid}/"), "the name redirects to the newest snapshot", base)

    latest = f"{site.url}/{name}/.snapshots/latest/snapshot.tar"
    expect(urljoin(latest, get(latest)[1]["location"]) == f"{base}snapshot.tar", "`latest` redirects")
    expect(get(latest, {"range": "bytes=10-"})[0] == 412, "a resumed download cannot splice two snapshots")

    _, headers, archive = get(f"{base}snapshot.tar")
    expect("immutable" in headers["cache-control"], "a CDN may keep a snapshot")
    unpacked = site.new_directory()
    subprocess.run(["tar", "-x", "-C", unpacked], input=archive, check=True)
    expect(describe(unpacked) == expected, "the tar stream equals what was published")
    with tarfile.open(fileobj=io.BytesIO(archive)) as other_reader:
        expect(set(other_reader.getnames()) == set(expected), "other readers agree")
    for start in [rng.randrange(len(archive)) for _ in range(4)]:
        part = get(f"{base}snapshot.tar", {"range": f"bytes={start}-{start + 99_999}"})[2]
        expect(part == archive[start : start + 100_000], "the tar stream can be resumed", start)

    sums = subprocess.check_output(["sha256sum", "-c"], input=get(f"{base}SHA256SUMS")[2], cwd=unpacked)
    files = {path: kind for path, kind in expected.items() if kind[0] == "file"}
    expect(sums.count(b": OK") == len(files), "SHA256SUMS checks every file", sums)
    index = get(base)[2].decode()
    expect(all(f'href="files/{quote(path)}"' in index for path in files), "the index links every file", index)

    downloaded = site.new_directory()
    aria2 = ["aria2c", "--no-conf", "--no-proxy=127.0.0.1", "-q", "-i", "-", "-d", downloaded]
    subprocess.run(aria2, input=get(f"{base}aria2.txt")[2], check=True)
    hashes = {path: kind[1] for path, kind in describe(downloaded).items() if kind[0] == "file"}
    expect(hashes == {path: kind[1] for path, kind in files.items()}, "aria2 downloads every file", hashes)
    prefixed = get(f"{base}aria2.txt", {"x-forwarded-prefix": "/dl/"})[2].decode()
    expect(prefixed.startswith(f"{site.url}/{name}/"), "only a trusted proxy changes aria2's URLs", prefixed)


@incident("cid, snapshot publish, snapshot fetch, snapshot diff, snapshot rm", weight=0.03)
def publish_snapshots(world, rng):
    with ExitStack() as cleanup:
        site = Site(world, cleanup)
        cluster = site.cluster
        for bucket in ["sealed --sealed", "retained --retain forever --pool cold", "versioned"]:
            cluster.run(f"bucket create {bucket}")
        cluster.run("bucket set versioned --versioning")
        names = ["open/main/net", "sealed/db", "retained/db", "versioned/db"]
        copies = {source: site.new_directory() for source in [*names, f"{site.url}/{names[0]}"]}

        table = site.source / "data.mdb"
        table.write_bytes(rng.randbytes(2 * BLOCK_BYTES + 1000))
        history = {}
        for height in range(4):
            change_randomly(site.source, rng)
            overwrite(table, BLOCK_BYTES + height, rng.randbytes(8))
            cid = cluster.json(f"cid {site.source}")["cid"]
            history[cid] = describe(site.source)
            limit = 2 * BLOCK_BYTES if height else 3 * BLOCK_BYTES

            for name in names:
                published = site.publish(name, f"--label height={height} {'' if height else '--keep 2'}")
                expect(published["cid"] == cid, "the CID depends only on the directory", name)
                expect(published["sent_bytes"] < limit, "only new blocks are sent", published)
                expect(site.listed(name) == list(history)[-2:], "the rule keeps the newest snapshots", name)
            for source, copy in copies.items():
                fetched = site.fetch(source, copy)
                expect(fetched["fetched_bytes"] < limit, "only missing blocks are fetched", fetched)
        check_plain_http(site, names[0], cid, rng)

        previous = list(history)[-2]
        for name in names:
            cluster.run(f"snapshot verify {name} {copies[name]}")
            site.fetch(name, copies[name], "--label height=2", history[previous])
            expect_error(cluster.attempt(f"snapshot verify {name} {copies[name]}"), "verify_failed", "copies are compared")
        changed = {change["path"] for change in cluster.json(f"snapshot diff {names[0]}@{previous}")}
        expected = {path for path, _ in history[cid].items() ^ history[previous].items()}
        expect(changed == expected, "diff lists what changed", changed)
        expect(cid not in str(cluster.json("ls sealed")), "a sealed bucket's names hide the content")
        expect(site.listed("open") == site.listed(names[0]), "a bucket's snapshots are found")

        browser = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPCookieProcessor())
        [link] = cluster.json("dashboard")
        browser.open(link).read()
        page = browser.open(urljoin(link, "/buckets/open")).read().decode()
        expect("height=3" in page and "held by it alone" in page, "the dashboard shows the snapshots", page)

        cluster.run("bucket move open --pool cold --wait")
        cluster.run("bucket create mirrored")
        cluster.run(f"mirror open mirrored --dest-config {cluster.config}")
        for source in [cid, names[0], "mirrored/main/net"]:
            site.fetch(source, site.new_directory())

        for name in ["open/main/net", "versioned/db"]:
            before = site.block_bytes(name)
            [removed] = cluster.json(f"snapshot rm {name}@{previous}")
            expect(before - site.block_bytes(name) == removed["exclusive_bytes"], "a removal frees the exclusive bytes")
            cluster.run(f"snapshot verify {name}")
            cluster.run(f"snapshot rm {name} --all --purge")
            expect(site.block_bytes(name) == 0, "no unused block stays", name)


def expect_read(site, read_bytes, rule):
    """On tmpfs, every file is read again."""
    is_tmpfs = subprocess.check_output(["stat", "-f", "-c", "%T", site.source]).strip() == b"tmpfs"
    published = site.publish("open/db")
    expect(published["read_bytes"] == (published["bytes"] if is_tmpfs else read_bytes), rule, published)


def check_memory_maps(site):
    for parent in [site.world.directory, "/dev/shm"]:
        with tempfile.TemporaryDirectory(dir=parent) as directory, open(f"{directory}/data.mdb", "w+b") as file:
            file.truncate(4096)
            with mmap.mmap(file.fileno(), 4096) as pages:
                for generation in [1, 2]:
                    pages[0] = generation
                    site.cluster.run(f"snapshot publish {directory} open/mapped")
                    site.fetch("open/mapped", site.new_directory(), "", describe(directory))


def check_change_detection(site, rng):
    table = site.source / "000001.sst"
    table.write_bytes(rng.randbytes(2 * MIB))
    site.publish("open/db")
    os.link(table, site.new_directory() / "checkpoint")
    expect_read(site, 0, "a checkpoint's hard links cause no reading")

    current = site.source / "CURRENT"
    current.write_text("one")
    site.publish("open/db")
    times = current.stat()
    current.write_text("two")
    os.utime(current, ns=(times.st_atime_ns, times.st_mtime_ns))
    expect_read(site, 3, "a write is noticed although its time was set back")

    listed = site.listed("open/db")
    (site.source / "000002.sst").write_bytes(rng.randbytes(MIB))
    is_done = threading.Event()

    def keep_writing():
        while not is_done.wait(0.01):
            current.write_text(str(time.time()))

    writer = threading.Thread(target=keep_writing)
    writer.start()
    result = site.cluster.attempt(f"snapshot publish {site.source} open/db")
    is_done.set()
    writer.join()
    expect_error(result, "changed", "a directory that changes is not published")
    expect(site.listed("open/db") == listed, "a failed publication changes no name")

    site.publish("open/db", "--keep 1")
    lost = max(site.cluster.json("ls open/db/.snapshots/blocks/"), key=lambda entry: entry["size"])
    site.cluster.run(f"rm open/{lost['name']} --purge")
    expect_error(site.cluster.attempt("snapshot verify open/db"), "not_found", "a missing block is noticed")
    site.publish("open/db")
    site.cluster.run("snapshot verify open/db")


def check_rejected_sources(site):
    def attempt(directory):
        return site.cluster.attempt(f"snapshot publish {directory} open/db")

    expect_error(attempt(site.new_directory()), "unsafe", "an unmounted disk is not published")
    (site.source / "nodekey").write_text("secret")
    expect_error(attempt(site.source), "unsafe", "a node's key is not published")
    (site.source / "nodekey").unlink()

    site.stranger.run(f"snapshot keygen {site.source}/signing")
    expect_error(attempt(site.source), "unsafe", "the publisher's key is not published")
    (site.source / "signing").unlink()

    ancient = site.new_directory()
    (ancient / "bodies").write_text("frozen")
    (site.source / "ancient").symlink_to(ancient)
    expect_error(attempt(site.source), "unsafe", "a linked directory is not skipped silently")
    site.publish("open/db", "--keep-links")
    result = site.cluster.attempt(f"snapshot fetch open/db -O {site.new_directory()}")
    expect_error(result, "unsafe", "a link out of the directory is not created unasked")
    site.fetch("open/db", site.new_directory(), "--keep-links")

    site.publish("open/db", "--follow-links")
    (site.source / "ancient").unlink()
    shutil.copytree(ancient, site.source / "ancient")
    site.fetch("open/db", site.new_directory())


def check_foreign_files(site, rng):
    outside = site.new_directory()
    copy = site.new_directory()
    (outside / "linked").write_bytes(bytes(2 * MIB))
    os.link(outside / "linked", copy / "000001.sst")
    (copy / "ancient").symlink_to(outside)
    (copy / "notes").write_text("mine")
    before = describe(copy), describe(outside)

    expect_error(site.cluster.attempt(f"snapshot fetch open/db -O {copy}"), "name_conflict", "links are not followed")
    expect((describe(copy), describe(outside)) == before, "a rejected fetch changes nothing")
    (copy / "ancient").unlink()
    # A node in a container has the same file under another path.
    mounted = site.new_directory()
    os.link(copy / "notes", mounted / "notes")
    for directory in [copy, mounted]:
        with open(directory / "notes", "a"):
            result = site.cluster.attempt(f"snapshot fetch open/db -O {copy}")
            expect_error(result, "unsafe", "a running node is left alone")

    fetched = site.fetch("open/db", copy, "", {**describe(site.source), "notes": before[0]["notes"]})
    expect(fetched["foreign_files"] == 1 and describe(outside) == before[1], "a fetch writes only its own files")
    (copy / "000007.log").write_text("a newer write")
    expect_error(site.cluster.attempt(f"snapshot fetch open/db -O {copy}"), "unsafe", "no log is replayed on a snapshot")
    site.fetch("open/db", copy, "--delete")

    (site.source / "000001.sst").rename(site.source / "000003.sst")
    site.publish("open/db")
    expect(site.fetch("open/db", copy)["fetched_bytes"] == 0, "a renamed file is reused")
    overwrite(copy / "000003.sst", 0, rng.randbytes(8))
    result = site.cluster.attempt(f"snapshot verify open/db {copy}")
    expect("000003.sst" in str(result.error), "a difference is named", result)
    site.fetch("open/db", copy)
    wanted = {path: kind for path, kind in describe(site.source).items() if path.startswith("ancient")}
    site.fetch("open/db", site.new_directory(), "--include ancient", wanted)


def check_node_keys(site):
    copy = site.new_directory()
    (copy / "keystore").mkdir()
    for path in ["nodekey", "keystore/UTC--1", "priv_validator_key.json", "priv_validator_state.json"]:
        (copy / path).write_text("the node's own")
    expected = describe(site.source) | describe(copy)
    site.fetch("open/db", copy, "--delete", expected)

    (site.source / "priv_validator_state.json").write_text("the publisher's")
    site.publish("open/db")
    result = site.cluster.attempt(f"snapshot fetch open/db -O {copy} --delete")
    expect_error(result, "unsafe", "a validator keeps its last signature")
    site.fetch("open/db", copy, "--delete --exclude priv_validator_state.json", expected)
    (site.source / "priv_validator_state.json").unlink()


def check_kills(site, rng):
    (site.source / "large").write_bytes(rng.randbytes(6 * BLOCK_BYTES))
    listed = site.listed("open/db")
    before = site.block_bytes("open/db")
    process = site.start(f"snapshot publish {site.source} open/db")
    eventually(lambda: expect(site.block_bytes("open/db") > before, "a publication stores blocks"))
    process.kill()
    process.wait()

    cid = site.cluster.json(f"cid {site.source}")["cid"]
    expect(site.listed("open/db") in (listed, [cid]), "the name switches atomically")
    expect(site.publish("open/db")["sent_bytes"] < 6 * BLOCK_BYTES, "a publication resumes")

    copy = site.new_directory()
    process = site.start(f"snapshot fetch open/db -O {copy} --bwlimit 2M --include large")
    large = copy / "large"
    eventually(lambda: expect(large.exists() and large.stat().st_blocks * 512 > BLOCK_BYTES, "a fetch writes blocks"))
    process.kill()
    process.wait()
    site.cluster.attempt(f"snapshot fetch open/db -O {copy} --include ancient")
    expect((copy / MARKER).exists(), "an unfinished directory is marked")
    expect_error(site.cluster.attempt(f"snapshot verify open/db {copy}"), "unsafe", "it is never reported as complete")
    fetched = site.fetch("open/db", copy)
    expect(fetched["fetched_bytes"] <= fetched["bytes"] - BLOCK_BYTES, "a fetch resumes", fetched)
    large.unlink()
    (site.source / "large").unlink()


def check_concurrent_writers(site, rng):
    def publish(directory):
        result = site.cluster.attempt(f"snapshot publish {directory} open/contended --keep 1")
        expect(result.is_ok or result.error["code"] == "changed", "only a later publication fails another", result)
        return result.json()["cid"] if result.is_ok else None

    directories = [site.new_directory() for _ in range(3)]
    for directory in directories:
        for number in range(20):
            (directory / str(number)).write_bytes(rng.randbytes(1000))
    for _ in range(3):
        with ThreadPoolExecutor() as pool:
            cids = list(pool.map(publish, directories))
        [newest] = site.listed("open/contended")
        site.fetch("open/contended", site.new_directory(), "", describe(directories[cids.index(newest)]))

    older, newer = directories[:2]
    (older / "large").write_bytes(rng.randbytes(8 * BLOCK_BYTES))
    before = site.block_bytes("open/contended")
    process = site.start(f"snapshot publish {older} open/contended")
    while site.block_bytes("open/contended") == before and process.poll() is None:
        pass
    process.send_signal(signal.SIGSTOP)
    cid = publish(newer)
    process.send_signal(signal.SIGCONT)
    process.wait()
    expect(site.listed("open/contended") == [cid], "a slow publication does not displace a later one")


def check_full_quota(site, rng):
    site.cluster.run("bucket create tight")
    directory = site.new_directory()
    for _ in range(2):
        (directory / "table").write_bytes(rng.randbytes(MIB))
        site.cluster.run(f"snapshot publish {directory} tight/db")
    listed = site.listed("tight/db")

    site.cluster.run("bucket set tight --max-bytes 1500K")
    (directory / "new").write_bytes(rng.randbytes(1000))
    expect_error(site.cluster.attempt(f"snapshot publish {directory} tight/db"), "quota_exceeded", "quotas hold")
    site.cluster.run("snapshot rm tight/db --keep 1 --purge")
    expect(site.listed("tight/db") == listed[1:], "a snapshot can be removed from a full bucket")
    site.cluster.run("snapshot verify tight/db")
    site.cluster.run(f"snapshot publish {directory} tight/db")


def check_untrusted_servers(site):
    key = site.new_directory() / "publisher.key"
    pinned = "--publisher " + site.stranger.json(f"snapshot keygen {key}")["publisher"]
    url = f"{site.url}/open/db"
    copy = site.new_directory()
    expect_error(site.stranger.attempt(f"snapshot fetch {url} -O {copy} {pinned}"), "unsafe", "signatures are checked")

    site.publish("open/db", f"--key {key} --keep all --label chain=main")
    old_catalog = get(f"{url}/.snapshots/catalog.json")[2]
    (site.source / "CURRENT").write_text("newer")
    cid = site.publish("open/db", f"--key {key} --label chain=main")["cid"]
    site.fetch(url, copy, pinned)

    stale = site.start_proxy(lambda path, status, body: (200, old_catalog) if path.endswith(".json") else (status, body))
    for wanted in ["db", "db --label chain=main", "other"]:
        result = site.stranger.attempt(f"snapshot fetch {stale}/open/{wanted} -O {copy} {pinned}")
        expect_error(result, "unsafe", "an old snapshot, or that of another name, is rejected")

    site.publish("open/test/db", f"--key {key}")
    test_copy = site.new_directory()
    site.fetch(f"{site.url}/open/test/db", test_copy, pinned)
    site.publish("open/db", f"--key {key}")
    swapped = site.start_proxy(lambda path, *_: get(site.url + path.replace("/test/", "/"))[::2])
    result = site.stranger.attempt(f"snapshot fetch {swapped}/open/test/db -O {test_copy} {pinned}")
    expect_error(result, "unsafe", "a directory keeps to its name")

    # The directory is new, so only the signature can tell the buckets apart.
    renamed = site.start_proxy(lambda path, *_: get(site.url + path.replace("/testnet/", "/open/"))[::2])
    result = site.stranger.attempt(f"snapshot fetch {renamed}/testnet/db -O {site.new_directory()} {pinned}")
    expect_error(result, "unsafe", "the snapshot of another bucket is rejected")
    site.fetch(f"{renamed}/testnet/db", site.new_directory(), f"{pinned} --published-as open/db")
    site.fetch(url, site.new_directory(), f"{pinned} --from {renamed}/testnet/db")

    liar = site.start_proxy(lambda path, status, body: (status, body if path.endswith(cid) else body[::-1]))
    result = site.stranger.attempt(f"snapshot fetch {liar}/open/db@{cid} -O {site.new_directory()}")
    expect_error(result, "corrupt", "a server's bytes are verified")
    site.fetch(f"{liar}/open/db@{cid}", site.new_directory(), f"--from {url}")

    seen = set()
    flaky = site.start_proxy(lambda path, status, body: (status, body) if path in seen else seen.add(path) or (503, b""))
    site.fetch(f"{flaky}/open/db", site.new_directory())

    site.cluster.run("bucket set open --public=false")
    result = site.stranger.attempt(f"snapshot fetch {url}@{cid} -O {site.new_directory()}")
    expect_error(result, "denied", "a private snapshot needs an account")
    expect(get(f"{url}/.snapshots/{cid}/snapshot.tar")[0] == 403, "a private snapshot needs an account")


@incident("snapshot keygen", weight=0.03)
def disturb_snapshots(world, rng):
    with ExitStack() as cleanup:
        site = Site(world, cleanup)
        check_change_detection(site, rng)
        check_memory_maps(site)
        check_rejected_sources(site)
        check_foreign_files(site, rng)
        check_node_keys(site)
        check_kills(site, rng)
        check_concurrent_writers(site, rng)
        check_full_quota(site, rng)
        check_untrusted_servers(site)


@incident(weight=0.02)
def publish_a_sparse_file(world, rng):
    """The file has two lists of block ids."""
    boundary = 1024 * BLOCK_BYTES
    mark = rng.randbytes(200)
    with ExitStack() as cleanup:
        site = Site(world, cleanup)
        (site.source / "data.mdb").touch()
        overwrite(site.source / "data.mdb", boundary - 100, mark)
        cid = site.publish("open/db")["cid"]
        expect_read(site, 0, "an unchanged file is not read again")

        copy = site.new_directory()
        site.stranger.run(f"snapshot fetch {site.url}/open/db -O {copy}")
        with open(copy / "data.mdb", "rb") as file:
            file.seek(boundary - 101)
            expect(file.read() == b"\0" + mark, "a copy equals what was published")
        expect((copy / "data.mdb").stat().st_blocks * 512 < 4 * BLOCK_BYTES, "holes stay holes")

        part = get(f"{site.url}/open/db/.snapshots/{cid}/files/data.mdb", {"range": f"bytes={boundary - 100}-"})[2]
        expect(part == mark, "a range has the file's bytes")


@incident(weight=0.02)
def download_ordinary_objects(world, rng):
    with ExitStack() as cleanup:
        site = Site(world, cleanup)
        content = rng.randbytes(100_000)
        cid = site.cluster.json(f"put {world.file(content)} open/latest.tar")["id"]
        expect(site.stranger.json("cid input")["cid"] == cid, "a file's CID is computed offline")
        digest = base64.b64encode(hashlib.sha256(content).digest()).decode()
        expect(get(f"{site.url}/open/latest.tar")[1]["repr-digest"] == f"sha-256=:{digest}:", "the SHA-256 is stated")
        expect(get(f"{site.url}/_cid/{cid}")[2] == content, "a public object is served by its CID")
        site.cluster.run("rm open/latest.tar")
        expect(get(f"{site.url}/_cid/{cid}")[0] == 403, "a removed object is not public")

        for number in range(600):
            (site.source / f"{number:03}").write_bytes(rng.randbytes(100))
        site.cluster.run(f"put -r {site.source} open/state/")
        copy = site.new_directory()
        process = site.start(f"get -r open/state/ -O {copy}")
        while not any(copy.iterdir()) and process.poll() is None:
            time.sleep(0.002)

        process.send_signal(signal.SIGSTOP)
        site.cluster.run(f"put {world.file(content)} open/state/599")
        site.cluster.run("rm open/state/598")
        process.send_signal(signal.SIGCONT)
        expect(process.wait() == 0 and describe(copy) == describe(site.source), "get -r fetches what it listed")
