"""Steps in a cluster's long life: it starts as one process, grows, replaces its machines and its CA, loses its
metadata nodes, and shrinks."""

import os
import re
import shutil
import signal
import threading
import time
from contextlib import ExitStack
from pathlib import Path

from checks import settle
from cluster import Cluster
from damage import start_cluster, wait_until_stable
from failure import Violation, eventually, expect, require
from registry import incident
from s3 import S3

PORT = 17400
S3_PORT = 19000
# Whatever was acknowledged this long before the loss of the metadata nodes comes back.
RECOVERY_POINT_SECONDS = 10


def ca_holders(cluster):
    status = cluster.json("cluster ca status")
    return status["generation"], {one["name"]: one["generation"] for one in status["holders"]}


def rotate_and_finish(cluster, between=lambda: None, options=""):
    before, _ = ca_holders(cluster)
    for _ in range(2):
        cluster.run(f"cluster ca rotate --dir {cluster.directory}")
    expect(ca_holders(cluster)[0] == before + 1, "a repeated rotation makes one CA")
    expect("CA_ROTATION" in eventually(cluster.findings), "an overlap is a finding")

    between()
    eventually(lambda: cluster.run(f"cluster ca finish --dir {cluster.directory} {options}"))
    expect("CA_ROTATION" not in cluster.findings(), "advice works", "CA_ROTATION stays")


@incident("cluster ca rotate, cluster ca finish", weight=0.15)
def replace_ca(world, rng):
    """One node is down when the overlap begins. A copy of the old identity is rejected after it."""
    cluster = world.cluster
    thief = Cluster(world.program, world.directory / world.unique("thief"), world.environment, world.transcript.append)
    shutil.copytree(cluster.directory / "identities", thief.directory / "identities")
    shutil.copy(cluster.config, thief.config)

    node = rng.choice(cluster.named("data"))
    cluster.control("kill", [node])

    def bring_node_back():
        result = cluster.attempt(f"cluster ca finish --dir {cluster.directory}")
        expect(not result.is_ok and node in str(result), "no node is locked out unasked", result)
        cluster.control("start", [node])

    rotate_and_finish(cluster, bring_node_back)
    expect(not thief.attempt("status").is_ok, "the old CA is distrusted")


def allow_deletion(cluster):
    eventually(lambda: cluster.run("meta allow-deletion"))


@incident("meta restore", weight=0.3)
def restore_from_data_nodes(world, rng):
    """The only metadata node is lost, perhaps during a drain. The reference model does not change."""
    require(not world.settings.has_three_members)
    settle(world)
    cluster = world.cluster
    drained = None if world.settings.is_full else rng.choice([None, *cluster.named("data")])
    if drained:
        cluster.run(f"node drain {drained} --yes")

    for bucket in world.buckets:
        world.complete_mirror(bucket)
    time.sleep(RECOVERY_POINT_SECONDS)
    cluster.control("kill", ["metadata-1"])
    shutil.rmtree(cluster.directory / "nodes/metadata-1/data")

    restored = cluster.json(f"meta restore --dir {cluster.directory}")
    cluster.control("start", ["metadata-1"])
    if not restored["is_latest"]:
        eventually(lambda: cluster.run("meta allow-access"))
    allow_deletion(cluster)
    if drained:
        cluster.run(f"node undrain {drained}")

    # Until its first pass, a mirror must assume that the restore has lost whatever only the copy has.
    for bucket in world.buckets:
        world.complete_mirror(bucket)


@incident("meta restore", weight=0.02)
def restore_needlessly(world, rng):
    """The former member returns before the restored one starts, and keeps what it acknowledges."""
    with ExitStack() as cleanup:
        cluster = start_cluster(world, cleanup, "--data 3")
        cluster.run("bucket create life")
        eventually(lambda: expect("backup is on" in cluster.attempt("health", "table").stderr, "a backup exists"))
        cluster.control("kill", ["metadata-1"])

        site = Site(world, cleanup)
        shutil.copytree(cluster.directory / "ca", site.cluster.directory / "ca")
        options = f"--data data-1={cluster.nodes['data-1']['address']} --metadata metadata-2={site.new_host()}:{PORT}"
        site.cluster.run(f"meta restore --dir store {options}")
        cluster.control("start", ["metadata-1"])
        wait_until_stable(cluster)
        eventually(lambda: expect(all(one["release"] for one in cluster.json("node ls")), "nodes return"))
        cluster.run(f"put {world.file(b'later')} life/later")

        site.start("restored", "--config store/nodes/metadata-2/metadata-node.toml metadata-node run")
        eventually(lambda: expect(site.processes["restored"].poll() == 5, "no second cluster forms"))
        expect(cluster.run("get life/later -O -", "table").stdout == b"later", "what was acknowledged can be read")


class Site:
    """Machines on loopback addresses of their own, which are set up with the commands of the guides."""

    def __init__(self, world, cleanup):
        self.world = world
        self.root = world.directory / world.unique("site")
        self.root.mkdir()
        self.cluster = Cluster(world.program, self.root / "store", world.environment, world.transcript.append)
        self.network = f"127.{1 + os.getpid() // 250 % 250}.{os.getpid() % 250}"
        self.machine_count = 0
        self.addresses = {}
        self.processes = {}
        self.lines = {}
        cleanup.callback(lambda: [self.kill(name) for name in list(self.processes)])

    def new_host(self):
        self.machine_count += 1
        return f"{self.network}.{self.machine_count}"

    def start(self, name, line):
        self.world.transcript.append(f"wmall {line} &")
        self.lines[name] = line
        with open(self.log_path(name), "a") as log:
            self.processes[name] = self.cluster.spawn(line, "table", stdout=log, stderr=log)

    def log_path(self, name):
        return self.world.directory / f"{self.root.name}-{name}.log"

    def wait_for_log(self, name, text):
        eventually(lambda: expect(text in self.log_path(name).read_text(), "a node says why it is idle", text))

    def skip_to_day(self, day):
        """Stops the processes, and sets the clock of later ones. Returns the names of the stopped processes."""
        names = list(self.processes)
        for name in reversed(names):
            expect(self.kill(name, signal.SIGTERM) == 0, "a node stops cleanly", name)

        # The `faketime` command fails if a killed process with the same process id has left its semaphore behind.
        library = require(next(Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"), None))
        self.cluster.environment.update(LD_PRELOAD=str(library), FAKETIME=f"+{day}d", FAKETIME_DONT_FAKE_MONOTONIC="1")
        return names

    def issue(self, name, directory):
        self.cluster.run(f"cluster issue --dir store --role {name.partition('-')[0]} --name {name} --out {directory}")

    def kill(self, name, how=signal.SIGKILL):
        process = self.processes.pop(name)
        process.send_signal(how)
        return process.wait(timeout=120)

    def serve(self, options=""):
        self.start("serve", f"serve store {options}")
        env_file = self.cluster.directory / "gateway.env"
        eventually(lambda: expect(env_file.exists(), "`serve` prints a key", self.processes["serve"].poll()))

        variables = dict(re.findall(r"(AWS_\w+)=(\S+)", env_file.read_text()))
        address = variables["AWS_ENDPOINT_URL"].removeprefix("http://")
        self.s3 = S3(address, variables["AWS_ACCESS_KEY_ID"], variables["AWS_SECRET_ACCESS_KEY"])
        eventually(lambda: self.s3.ok("GET", ""))

    def serve_for_the_first_time(self):
        host = self.new_host()
        self.serve(f"--listen {host}:{S3_PORT} --address {host}:{PORT}")
        self.s3.ok("PUT", "life")

    def token(self, role, name, options=""):
        return self.cluster.run(f"node token create --role {role} --name {name} {options}", "table").stdout.split()[-1].decode()

    def join(self, role, name, options="", is_new_machine=True):
        if is_new_machine:
            self.addresses[name] = f"{self.new_host()}:{PORT}"
            shutil.rmtree(self.root / name, ignore_errors=True)
        token = self.token(role, name)
        self.cluster.run(f"{role}-node init --join {token} --dir {name} --listen {self.addresses[name]} {options}")
        self.start(name, f"--config {name}/{role}-node.toml {role}-node run")

    def join_member(self, name, options="", is_new_machine=True):
        before = {one["id"] for one in self.cluster.json("meta member ls")}
        self.join("metadata", name, options, is_new_machine)

        def has_joined():
            ids = [one["id"] for one in self.cluster.json("meta member ls") if one["name"] == name]
            is_voter = not (self.root / name / "data" / "admitting").exists()
            expect(len(ids) == 1 and ids[0] not in before and is_voter, "a metadata node adds itself", ids)

        eventually(has_joined)

    def wait_until_healthy(self):
        wait_until_stable(self.cluster)

        def check():
            found = self.cluster.findings()
            if "FAKETIME" in self.cluster.environment:
                # The cluster clock makes up for the time that the cluster was off.
                found.pop("CLOCK_SKEW", None)
            expect(not found, "the cluster ends healthy", found)

        eventually(check)


class Traffic(threading.Thread):
    """Keeps writing objects, and reading those that were acknowledged."""

    def __init__(self, site, rng, acknowledged):
        super().__init__(daemon=True)
        self.cluster = Cluster(site.cluster.program, site.cluster.directory, site.cluster.environment, lambda _: None)
        self.rng = rng
        self.acknowledged = acknowledged
        self.failures = []
        self.ends = threading.Event()

    def run(self):
        source = self.cluster.directory.parent / "traffic"
        while not self.ends.wait(0.3):
            name, content = f"life/{len(self.acknowledged)}", self.rng.randbytes(self.rng.choice([100, 300_000]))
            source.write_bytes(content)
            try:
                self.cluster.run(f"put {source} {name}")
                self.acknowledged[name] = content
                self.read(self.rng.choice(list(self.acknowledged)))
            except Violation as violation:
                self.failures.append(violation)

    def read(self, name):
        content = self.cluster.run(f"get {name} -O -", "table").stdout
        expect(content == self.acknowledged[name], "what was acknowledged can be read", name)

    def stop(self):
        self.ends.set()
        self.join()

    def check(self):
        self.stop()
        expect(not self.failures, "requests succeed throughout", self.failures[:3])
        for name in self.acknowledged:
            self.read(name)


def grow(site):
    for number in (2, 3):
        site.join_member(f"metadata-{number}")
    for number in (2, 3, 4):
        site.join("data", f"data-{number}", f"--zone zone-{number} --disk-bytes 256M")

    eventually(lambda: site.cluster.run("pool create 3x --scheme 3x --pgs 8"))
    site.cluster.run("bucket move life --pool 3x --wait")


def replace_machines(site):
    """Retires the first machine, whose address is the only one in the clients' configuration."""
    site.cluster.run("node drain data-1 --wait --yes")
    site.cluster.run("node rm data-1 --yes")
    site.join_member("metadata-4")
    site.cluster.run("meta member rm metadata-1")
    site.kill("serve")
    site.cluster.run("node revoke gateway-1")
    site.cluster.run("node revoke metadata-1")

    # A former leader follows nobody when it returns, so it must find out by itself that it was replaced.
    members = sorted(site.cluster.json("meta member ls"), key=lambda one: not one["leader"])
    leader, follower, _ = [one["name"] for one in members]
    site.kill(leader)
    removal = site.cluster.attempt(f"meta member rm {follower}")
    expect(removal.error["code"] == "unsafe", "no removal costs the quorum", removal)
    (site.root / leader).rename(site.root / "replaced")
    site.join_member(leader)
    site.kill(follower)
    site.join_member(follower, "--replace", is_new_machine=False)


def disturb_members(site):
    """A replaced machine is switched on again, and a new one has an address at which nobody listens."""

    def members():
        return {(one["id"], one["address"]) for one in site.cluster.json("meta member ls")}

    before = members()
    site.start("replaced", "--config replaced/metadata-node.toml metadata-node run")
    site.join("metadata", "metadata-6", f"--advertise {site.new_host()}:{PORT}")
    site.wait_for_log("replaced", "no longer a member")
    site.wait_for_log("metadata-6", "cannot use this node's advertised address")

    expect(members() == before, "only a member changes the membership", members())
    site.kill("replaced")
    site.kill("metadata-6")


def replace_ca_beside_older_client(site):
    world = site.world
    older = Cluster(world.older_program or world.program, site.root / "alice", world.environment, site.cluster.log)

    def enrol():
        older.run(f"user init --join {site.token('client', 'alice', '--scope life:read')} --dir alice")

    def use_older_client():
        older.run("get life/0 -O -", "table")
        generation, holders = ca_holders(site.cluster)
        expect((holders["alice"] < generation) == bool(world.older_program), "the status shows who has moved", holders)

    enrol()
    rotate_and_finish(site.cluster, use_older_client, "--force")
    expect(older.attempt("ls life").is_ok != bool(world.older_program), "the old CA is distrusted")
    enrol()
    older.run("ls life")


def replace_access_key(site):
    site.cluster.run("key create --user s3")
    site.cluster.run(f"key rm {site.s3.key}")


def lose_all_members(site):
    """The restored node has a new address. The former members then return, and one backup has rotted."""
    cluster = site.cluster
    cluster.run("node revoke alice")
    time.sleep(RECOVERY_POINT_SECONDS)
    former = ["metadata-2", "metadata-3", "metadata-4"]
    for name in former:
        site.kill(name)
    shutil.copytree(cluster.directory, site.root / "unaware", ignore=shutil.ignore_patterns("nodes"))
    for backup in (site.root / "data-4/disk-1/backups").iterdir():
        content = bytearray(backup.read_bytes())
        content[len(content) // 2] ^= 1
        backup.write_bytes(content)

    options = f"--data data-2={site.addresses['data-2']} --metadata metadata-5={site.new_host()}:{PORT}"
    expect(cluster.json(f"meta restore --dir store {options}")["is_latest"], "a restore loses nothing")
    site.start("metadata-5", "--config store/nodes/metadata-5/metadata-node.toml metadata-node run")
    allow_deletion(cluster)
    expect(re.search(rb"revoke[^,]*alice", cluster.run("audit").stdout), "a restore loses nothing", "the revocation")
    expect(site.s3.key not in str(cluster.run("key ls").stdout), "a restore revives no key")

    return_after_power_cut(site, former)


def return_after_power_cut(site, former):
    """The former members start first. Then one data node starts, which has them in its configuration."""
    unaware = Cluster(site.cluster.program, site.root / "unaware", site.cluster.environment, site.cluster.log)

    def expect_no_change():
        eventually(lambda: unaware.run("ls life"))
        change = unaware.attempt("rm life/0 --timeout 3s")
        expect("no data node has confirmed" in change.stderr, "no second cluster forms", change)

    for name in ("data-2", "data-3", "data-4", "metadata-5"):
        site.kill(name)
    for name in former:
        site.start(name, f"--config {name}/metadata-node.toml metadata-node run")
    expect_no_change()

    site.log_path("data-2").write_text("")
    site.start("data-2", site.lines["data-2"])
    site.wait_for_log("data-2", "restored without this metadata node")
    expect_no_change()

    for name in ("data-3", "data-4"):
        site.start(name, site.lines[name])
    for name in former:
        process = site.processes[name]
        eventually(lambda process=process: expect(process.poll() == 5, "no second cluster forms", process.poll()))
        del site.processes[name]
    site.start("metadata-5", site.lines["metadata-5"])
    wait_until_stable(site.cluster)


def resume_on_day(site, day, have_certificates_expired):
    """Nodes renew their certificates monthly. A test cannot wait for that, so the cluster is off between the days."""
    names = site.skip_to_day(day)
    if have_certificates_expired:
        site.issue("admin", "store/identities/admin")
        for name in (name for name in names if name.startswith("data")):
            site.issue(name, f"{name}/identity")

    for name in names:
        site.start(name, site.lines[name])
    eventually(lambda: expect(all(one["release"] for one in site.cluster.json("node ls")), "nodes return"))
    wait_until_stable(site.cluster)


@incident("meta restore, meta snapshot decrypt", weight=0.02)
def restore_to_an_earlier_time(world, rng):
    with ExitStack() as cleanup:
        site = Site(world, cleanup)
        cluster = site.cluster
        site.serve_for_the_first_time()
        site.kill("serve", signal.SIGTERM)
        # The backups then begin with snapshots.
        config = cluster.directory / "nodes/metadata-1/metadata-node.toml"
        settings = 'snapshot_entries = 20\nencrypt_backups = true\nbackup = { dir = "sealed", every = "5s" }'
        config.write_text(f"{settings}\n{config.read_text()}")
        # The cluster clock then lags behind the times that users see.
        time.sleep(20)
        site.serve()

        names = [f"life/{number}" for number in range(60)]
        for name in names:
            site.s3.ok("PUT", name, name)
            time.sleep(0.1)
        time.sleep(1)
        before = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
        time.sleep(1)
        site.s3.ok("DELETE", names[0])
        cid = cluster.run(f"put {world.directory / world.file(b'later')} life/later", "table").stdout.split()[-1].decode()
        time.sleep(RECOVERY_POINT_SECONDS)

        sealed = max((config.parent / "sealed").glob("*.snap"))
        expect(site.s3.key.encode() not in sealed.read_bytes() and b"life" not in sealed.read_bytes(), "backups are encrypted")
        cluster.run(f"meta snapshot decrypt {sealed} plain.snap --dir store")
        expect(b"life" in (site.root / "plain.snap").read_bytes() and not cluster.findings(), "backups can be decrypted")

        expect(cluster.attempt("meta restore --dir store").error["code"] == "unsafe", "a running cluster is not restored")
        site.kill("serve")
        shutil.rmtree(config.parent / "data")
        expect("meta restore" in cluster.attempt("serve store").error["hint"], "a loss names its remedy")
        cluster.run(f"meta restore --dir store --to {before}")

        site.start("serve", "serve store")
        expect("ACCESS_HELD" in eventually(cluster.findings), "an earlier state is reviewed")
        cluster.run("meta allow-access")
        allow_deletion(cluster)
        listed = {f"life/{one['name']}" for one in cluster.json("ls life")}
        expect(listed == set(names), "a restore returns to its time", listed ^ set(names))
        expect(cluster.run(f"get {cid} -O -", "table").stdout == b"later", "later files stay readable")


@incident("serve, meta member rm", weight=0.02)
def live_a_whole_life(world, rng):
    with ExitStack() as cleanup:
        site = Site(world, cleanup)
        site.serve_for_the_first_time()
        site.s3.ok("PUT", "life/first", b"first")
        site.kill("serve")
        site.serve()
        expect(site.s3.ok("GET", "life/first").body == b"first", "what was acknowledged can be read")
        site.wait_until_healthy()

        def start_traffic(acknowledged):
            traffic = Traffic(site, rng, acknowledged)
            traffic.start()
            cleanup.callback(traffic.stop)
            return traffic

        traffic = start_traffic({})
        grow(site)
        replace_machines(site)
        disturb_members(site)
        replace_ca_beside_older_client(site)
        replace_access_key(site)
        site.wait_until_healthy()
        traffic.check()

        lose_all_members(site)
        traffic = start_traffic(traffic.acknowledged)
        site.join_member("metadata-2", "--replace", is_new_machine=False)
        traffic.check()

        resume_on_day(site, 3300, have_certificates_expired=True)
        traffic = start_traffic(traffic.acknowledged)
        expect("CA_ENDS" in site.cluster.findings(), "the CA is reported a year before it ends")
        rotate_and_finish(site.cluster)
        traffic.check()

        # On the last day, the nodes run only if they have renewed their certificates themselves.
        resume_on_day(site, 12 * 365, have_certificates_expired=True)
        resume_on_day(site, 12 * 365 + 25, have_certificates_expired=False)
        eventually(lambda: expect("CERTIFICATE_ENDS" not in site.cluster.findings(), "nodes renew their certificates"))
        resume_on_day(site, 12 * 365 + 40, have_certificates_expired=False)
        traffic = start_traffic(traffic.acknowledged)
        site.cluster.run("meta member rm metadata-5")
        site.kill("metadata-5")
        site.wait_until_healthy()
        traffic.check()


@incident("serve, cluster ca rotate", weight=0.02)
def outlive_the_ca(world, rng):
    """The store of one process is off between the days that matter. Its second CA is left to expire."""
    with ExitStack() as cleanup:
        site = Site(world, cleanup)
        cluster = site.cluster

        def serve_and_read():
            site.start("serve", "serve store")
            read = eventually(lambda: cluster.run("get life/first -O -", "table"))
            expect(read.stdout == b"first", "what was acknowledged can be read")

        site.serve_for_the_first_time()
        site.s3.ok("PUT", "life/first", b"first")
        expect("CA_ENDS" not in cluster.findings(), "a new CA is no finding")

        site.skip_to_day(3300)
        serve_and_read()
        expect("CA_ENDS" in cluster.findings(), "the CA is reported a year before it ends")
        [check] = [one for one in cluster.attempt("doctor --dir store").json() if one["what"] == "cluster CA"]
        expect(check["verdict"] != "fine", "the CA is reported a year before it ends", check)
        rotate_and_finish(cluster)
        expect("CA_ENDS" not in cluster.findings(), "advice works", "CA_ENDS stays")

        site.skip_to_day(12 * 365)
        serve_and_read()

        site.skip_to_day(20 * 365)
        rejected = cluster.attempt("cluster issue --dir store --role admin --name admin --out spare")
        expect("--offline" in rejected.error["hint"], "an expired CA names its remedy", rejected)
        cluster.run("cluster ca rotate --dir store --offline")
        for name in ("metadata-1", "data-1", "gateway-1", "admin"):
            site.issue(name, "store/identities/admin" if name == "admin" else f"store/nodes/{name}/identity")
        serve_and_read()
