"""Steps in which clients waste space, and in which a cluster of mixed disks fills up."""

import os
import re
import socket
import subprocess
import time
from contextlib import ExitStack

from checks import settle
from cluster import Cluster
from failure import Violation, eventually, expect
from registry import incident

MIB = 1 << 20
ALARMS = {"CAPACITY_WARNING", "CAPACITY_DANGER", "CAPACITY_FULL"}


def notice_eventually(world, check):
    try:
        eventually(check)
    except Violation as violation:
        world.notice(False, violation.rule, violation)


def unlisted_bytes(cluster):
    accounts = cluster.json("capacity")["accounts"]
    return sum(account["bytes"] for account in accounts if account["kind"] == "unlisted")


def exceed_quota(world, rng, bucket):
    """Retries an upload that can never fit, as a backup job does."""
    for _ in range(3):
        response = world.send("PUT", f"{bucket}/backup", rng.randbytes(12 * MIB))
        expect(response.status == 403, "quotas hold", response.body)
    world.cluster.attempt(f"put {world.file(rng.randbytes(12 * MIB))} {bucket}/backup")


def hang_up(world, rng, bucket):
    s3 = world.cluster.s3
    headers = {
        "host": s3.address,
        "content-length": str(9 * MIB),
        "x-amz-date": time.strftime("%Y%m%dT%H%M%SZ", time.gmtime()),
        "x-amz-content-sha256": "UNSIGNED-PAYLOAD",
    }
    headers["authorization"] = s3.sign("PUT", f"/{bucket}/cut", "", headers)
    head = f"PUT /{bucket}/cut HTTP/1.1\r\n" + "".join(f"{name}: {value}\r\n" for name, value in headers.items())

    host, _, port = s3.address.rpartition(":")
    with socket.create_connection((host, int(port))) as connection:
        connection.sendall(f"{head}\r\n".encode() + rng.randbytes(8 * MIB + 1000))
        time.sleep(1)


def abort_multipart(world, rng, bucket):
    upload = world.request("POST", f"{bucket}/parts?uploads").xml().findtext("UploadId")
    world.request("PUT", f"{bucket}/parts?uploadId={upload}&partNumber=1", rng.randbytes(4 * MIB))
    world.request("DELETE", f"{bucket}/parts?uploadId={upload}")


def churn(world, rng, bucket):
    for _ in range(4):
        world.command(f"put {world.file(rng.randbytes(MIB))} {bucket}/scratch")
        world.command(f"rm {bucket}/scratch --purge")


@incident(weight=0.1)
def waste_space(world, rng):
    settle(world)
    before = unlisted_bytes(world.cluster)
    bucket = world.unique("wasteful")
    world.command(f"bucket create {bucket} --max-bytes 10M")

    for client in rng.sample([exceed_quota, hang_up, abort_multipart, churn], 4):
        client(world, rng, bucket)
    world.command(f"bucket rm {bucket} --purge")

    # The purged chunks must have left the metadata first. Each client has wasted more than the margin.
    time.sleep(5)
    limit = before + 4 * MIB
    notice_eventually(world, lambda: expect(unlisted_bytes(world.cluster) < limit, "rejected work frees its space"))


@incident("bucket set", weight=0.1)
def near_quota(world, rng):
    bucket = world.unique("tight")
    world.command(f"bucket create {bucket} --max-bytes 100K")
    world.request("PUT", f"{bucket}/x", rng.randbytes(rng.randrange(95, 100) << 10))

    def follow_remedy():
        finding = world.cluster.findings().get("QUOTA_NEAR")
        expect(finding and bucket in finding["subjects"], "a bucket near its quota is a finding")
        world.command(finding["remedies"][0]["command"].removeprefix("wmall "))

    notice_eventually(world, follow_remedy)
    settle(world)
    world.command(f"rm {bucket}/x --purge")
    world.command(f"bucket rm {bucket} --purge")


class MixedCluster:
    """A short-lived cluster whose zones and disks differ."""

    def __init__(self, world, rng, cleanup):
        self.world = world
        self.cleanup = cleanup
        directory = world.directory / world.unique("mixed")
        self.cluster = Cluster(world.program, directory, world.environment, world.transcript.append)
        cleanup.callback(self.cluster.down)

        # The short grace also shortens the leases, which keep newly written pieces on the disks that they move off.
        options = f"--metadata 1 --data {rng.choice([4, 5])} --zones 3 --scheme 2x --condemned-grace 1s"
        self.cluster.up(options, groups=128)
        self.cluster.run("bucket create blocks")
        for node in rng.sample(self.cluster.named("data"), 2):
            self.enlarge(node, rng.choice(["1GiB", "4GiB"]))

    def config(self, node):
        return self.cluster.directory / "nodes" / node / "data-node.toml"

    def enlarge(self, node, size):
        self.cluster.control("stop", [node])
        self.config(node).write_text(self.config(node).read_text().replace("256MiB", size))
        self.cluster.control("start", [node])

    def disks(self):
        nodes = self.cluster.json("status")["nodes"]
        return {f"{node['name']}/{disk['name']}": disk for node in nodes for disk in node["disks"]}

    def attach(self, node, options=""):
        """Adds a disk, and returns its name and its directory."""
        name = self.world.unique("disk")
        path = self.cluster.directory.parent / name
        path.mkdir()
        if not options:
            subprocess.run(["mount", "-t", "tmpfs", "-o", "size=400m", "tmpfs", path], check=True)
            self.cleanup.callback(subprocess.run, ["umount", "-l", path], check=True)

        self.cluster.run(f"--config {self.config(node)} data-node attach {name} --path {path} {options}")
        eventually(lambda: expect(self.disks().get(f"{node}/{name}", {}).get("slots"), "a new disk gets data"))
        return f"{node}/{name}", path

    def write(self, rng, mebibytes):
        """Returns whether the cluster accepts an upload."""
        file = self.world.file(rng.randbytes(mebibytes * MIB))
        return self.cluster.attempt(f"put {file} {self.world.unique('blocks/block')} --chunk-size 256K").is_ok

    def wait_until_at_rest(self):
        def check():
            status = self.cluster.json("status")
            is_blocked = status["recovery"]["state"] == "blocked"
            is_stable = sum(status["chunks"].values()) == status["chunks"]["stable"]
            expect(is_stable or is_blocked, "work ends or is reported as blocked", status["recovery"])
            expect(status["repair"]["moving"] + status["repair"]["waiting"] == 0, "moves end", status["repair"])

        time.sleep(2)
        notice_eventually(self.world, check)

    def check_shares(self):
        """Checks that the weights follow the sizes, although nobody has set any."""
        self.wait_until_at_rest()
        disks = self.disks().values()
        weights = [disk["weight"] / disk["max_bytes"] for disk in disks]
        self.world.notice(max(weights) < 1.25 * min(weights), "data follows the disks' sizes", list(disks))

    def check_alarm(self):
        """Checks that the alarm is raised if a disk is filling up. Returns whether it is raised."""

        def check():
            fullest = max(disk["used_bytes"] / disk["capacity_bytes"] for disk in self.disks().values())
            is_raised = bool(ALARMS & set(self.cluster.findings()))
            expect(is_raised or fullest < 0.7, "the alarm rises before a disk is full", fullest)
            return is_raised

        return eventually(check)

    def follow_advice(self):
        """Does what health and the plan say. A disk of the advised size stands in for a new node."""
        findings = self.cluster.findings()
        commands = [remedy["command"] or "" for one in findings.values() for remedy in one["remedies"]]
        fits = [command for command in commands if command.startswith("wmall layout fit")]
        plan = self.cluster.run("capacity plan", "table").stdout.decode()
        is_raised = ALARMS & set(findings) & set(self.cluster.findings())
        self.world.notice(not is_raised or "no new node is needed" not in plan, "advice does not contradict the alarm", plan)

        for command in fits[:1] or re.findall(r"`(wmall layout fit[^`]*)`", plan):
            preview = self.cluster.json(f"{command.removeprefix('wmall ')} --dry-run")
            is_changed = any(disk["weight"] != disk["draft_weight"] for disk in preview["disks"])
            expect(is_changed or not fits, "a dry run shows the change", preview)
            self.cluster.run(f"{command.removeprefix('wmall ')} --yes")
        advice = self.cluster.json("capacity")["to_add"]
        zones = {node["zone"]: node["name"] for node in self.cluster.json("status")["nodes"]}
        for zone, count in advice["zones"].items():
            self.attach(zones[zone], f"--max-bytes {max(count * advice['node_bytes'], 256 * MIB)}")


@incident("layout fit", weight=0.05)
def fill_mixed_disks(world, rng):
    """Fills a cluster whose disks have the weights that their sizes give them, or all the same weight."""
    with ExitStack() as cleanup:
        mixed = MixedCluster(world, rng, cleanup)
        mixed.check_shares()
        for name in mixed.disks():
            mixed.cluster.run(f"layout stage {name} --weight 100")
        mixed.cluster.attempt(f"layout apply --draft {mixed.cluster.json('layout show')['version']} --yes")
        mixed.wait_until_at_rest()

        while not mixed.check_alarm():
            world.notice(mixed.write(rng, 32), "the alarm rises before a write is rejected")
        mixed.follow_advice()
        notice_eventually(world, lambda: expect(not ALARMS & set(mixed.cluster.findings()), "advice ends the alarm"))


@incident("data-node attach, data-node detach, node rm", weight=0.05)
def change_disks(world, rng):
    """Adds, remounts and removes hardware. As root, a file system also grows, and another program fills it."""
    with ExitStack() as cleanup:
        mixed = MixedCluster(world, rng, cleanup)
        node, other = rng.sample(mixed.cluster.named("data"), 2)
        is_root = os.geteuid() == 0
        disk, path = mixed.attach(node, "" if is_root else "--max-bytes 400M")
        expect(mixed.write(rng, 24), "users can write")

        command = f"--config {mixed.config(node)} data-node"
        mixed.cluster.run(f"{command} detach {path.name}")
        eventually(lambda: expect("DISKS_FAILED" in mixed.cluster.findings(), "a missing disk is a finding"))
        own_first_disk = mixed.config(node).with_name("disk-1")
        before = mixed.config(node).read_text()
        for wrong in [f"{path.name} --path {own_first_disk}", f"new --path {mixed.config(other).with_name('disk-1')}"]:
            is_rejected = not mixed.cluster.attempt(f"{command} attach {wrong}").is_ok
            expect(is_rejected and mixed.config(node).read_text() == before, "a wrong disk changes nothing", wrong)
        mixed.cluster.run(f"{command} attach {path.name}")
        eventually(lambda: expect("DISKS_FAILED" not in mixed.cluster.findings(), "a disk returns"))

        if is_root:
            weight = mixed.disks()[disk]["weight"]
            subprocess.run(["mount", "-o", "remount,size=600m", path], check=True)
            eventually(lambda: expect(mixed.disks()[disk]["weight"] > 1.4 * weight, "a weight grows with its disk"))
        mixed.check_shares()

        mixed.cluster.run(f"node rm {other} --yes")
        expect(not any(name.startswith(f"{other}/") for name in mixed.disks()), "a removed node is gone")

        if is_root:
            free = os.statvfs(path)
            with open(path / "other-program.log", "wb") as file:
                os.posix_fallocate(file.fileno(), 0, free.f_bavail * free.f_frsize - 20 * MIB)
            eventually(lambda: expect(mixed.disks()[disk]["capacity_bytes"] < 100 * MIB, "capacity follows free space"))
            eventually(lambda: expect(mixed.cluster.findings().keys() & {*ALARMS, "WEIGHTS_UNEVEN"}, "health says so"))
            mixed.follow_advice()
            eventually(lambda: expect(not ALARMS & set(mixed.cluster.findings()), "advice ends the alarm"))

        mixed.wait_until_at_rest()
        expect(mixed.write(rng, 8), "users can write")
        for entry in mixed.cluster.json("ls blocks"):
            mixed.cluster.run(f"verify blocks/{entry['name']} --deep")
