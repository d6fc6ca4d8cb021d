"""The cluster under test, its off-site mirror and a second cluster, beside the reference model."""

import os
import random
import socket
import subprocess
import time
from dataclasses import dataclass

from cluster import Cluster, printed_commands
from failure import Violation, eventually, expect
from reference import Version, new_buckets
from s3 import S3

POOLS = ["3x", "cold"]
# No step removes this name, because a mirror does not follow a source that is empty.
ANCHOR = "anchor"
DEFAULT_RETENTION = (
    "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention>"
    "<Mode>GOVERNANCE</Mode><Days>1</Days></DefaultRetention></Rule></ObjectLockConfiguration>"
)


@dataclass
class Settings:
    """Each is one bit of the seed."""

    is_full: bool
    # Otherwise `upload_grace` has its default, and deleted pieces stay on disk for the whole run.
    frees_pieces: bool
    has_three_members: bool
    starts_older: bool

    @classmethod
    def of(cls, seed):
        return cls(*(bool(seed >> bit & 1) for bit in range(4)))


class World:
    def __init__(self, directory, settings, program, older_program, noticed):
        self.directory = directory
        self.settings = settings
        self.program = program
        self.older_program = older_program
        self.noticed = noticed
        self.transcript = []
        self.processes = {}

        self.buckets = new_buckets()
        # The stored bytes of every file that was seen, by CID.
        self.files = {}
        self.pinned = set()
        self.backup = None
        self.has_ballast = settings.is_full

        with socket.create_server(("127.0.0.1", 0)) as probe:
            self.offsite = S3(f"127.0.0.1:{probe.getsockname()[1]}", "offsite", "offsite-secret")
        self.environment = {
            "PATH": os.environ["PATH"],
            "HOME": str(directory),
            "AWS_ENDPOINT_URL": f"http://{self.offsite.address}",
            "AWS_ACCESS_KEY_ID": self.offsite.key,
            "AWS_SECRET_ACCESS_KEY": self.offsite.secret,
        }
        first_program = older_program if settings.starts_older and older_program else program
        self.cluster = Cluster(first_program, directory / "net", self.environment, self.transcript.append)
        self.other = Cluster(program, directory / "other", self.environment, self.transcript.append)

    @property
    def is_older(self):
        return self.cluster.program != self.program

    def notice(self, holds, rule, detail=""):
        """Like `expect`, for a rule after whose violation a survey can go on."""
        if self.noticed is None:
            expect(holds, rule, detail)
        elif not holds:
            self.noticed(Violation(rule, detail))

    def start(self):
        self.start_offsite()
        members = 3 if self.settings.has_three_members else 1
        grace = "45s" if self.settings.frees_pieces else "1day"
        self.cluster.up(f"--metadata {members} --data 4 --condemned-grace 1s --upload-grace {grace}")
        self.other.up("--metadata 1 --data 1 --scheme 1x")
        eventually(lambda: self.offsite.ok("PUT", "offsite"))

        self.create_buckets()
        for bucket in self.buckets.values():
            version = Version(bucket.name.encode() * 20)
            self.cluster.run(f"put {self.file(version.content)} {bucket.name}/{ANCHOR}")
            bucket.put(ANCHOR, version)
        if self.settings.is_full:
            self.fill()

    def start_offsite(self):
        environment = {
            **self.environment,
            "MINIO_UPDATE": "off",
            "MINIO_BROWSER": "off",
            "MINIO_CI_CD": "1",
            "MINIO_ROOT_USER": self.offsite.key,
            "MINIO_ROOT_PASSWORD": self.offsite.secret,
        }
        command = ["minio", "server", "--quiet", "--address", self.offsite.address, self.directory / "minio"]
        with open(self.directory / "minio.log", "w") as log:
            self.processes["minio"] = subprocess.Popen(command, env=environment, stdout=log, stderr=log)

    def create_buckets(self):
        run = self.cluster.run
        run("pool create cold --scheme rs:2+1 --pgs 8")
        for bucket in ["probe", "plain", "versioned", "quota --max-bytes 100M", "sealed --sealed"]:
            run(f"bucket create {bucket}")
        for bucket in ["locked", "retained --retain forever"]:
            run(f"bucket create {bucket} --pool cold")
        run("bucket set probe --undelete 0s")

        for bucket in ["versioned", "quota", "locked"]:
            run(f"bucket set {bucket} --versioning")
        self.cluster.s3.ok("PUT", "locked?object-lock", DEFAULT_RETENTION)
        gateway = self.cluster.json("seal key --identity-dir net/nodes/gateway-1/identity")
        run(f"seal add sealed {gateway['reader']}")

    def fill(self):
        """Takes the cluster to two thirds of its capacity."""
        self.cluster.run("bucket create ballast")
        for number in range(25):
            content = random.Random(number).randbytes(8 << 20)
            self.cluster.run(f"put {self.file(content)} ballast/{number} --chunk-size 256K --ack all")

    def stop(self):
        for name in list(self.processes):
            self.kill(name)
        self.cluster.down()
        self.other.down()

    def kill(self, name):
        if process := self.processes.pop(name, None):
            process.kill()
            process.wait()

    def file(self, content):
        (self.directory / "input").write_bytes(content)
        return "input"

    def unique(self, prefix):
        return f"{prefix}-{len(self.transcript)}"

    def send(self, method, target, body=b"", headers=None):
        """Sends a user's request to the gateway."""
        self.transcript.append(f"{method} /{target} {headers or ''} {body if isinstance(body, str) else ''}")
        return self.cluster.s3.send(method, target, body, headers)

    def request(self, method, target, body=b"", headers=None, is_allowed=True):
        response = self.send(method, target, body, headers)
        detail = f"{method} {target}: {response.status} {response.body[:400]}"
        if is_allowed:
            expect(response.status < 300, f"S3 {method} succeeds", detail)
        else:
            expect(response.status == 403, "locks hold", detail)
        return is_allowed and response

    def command(self, line, is_allowed=True):
        if is_allowed:
            return self.cluster.run(line)
        result = self.cluster.attempt(line)
        expect(not result.is_ok and "locked" in str(result), "locks hold", f"{line}: {result}")
        return None

    def follow(self, advice):
        """Runs a remedy as it is printed."""
        commands = printed_commands(advice)
        expect(commands, "a remedy names a command", advice)
        return [self.cluster.run(command) for command in commands]

    def mirror_command(self, bucket):
        return f"mirror {bucket} s3://offsite/{bucket} --delete --max-lag 1h"

    def keep_mirrors_running(self):
        for bucket in self.buckets:
            if bucket not in self.processes or self.processes[bucket].poll() is not None:
                with open(self.directory / f"mirror-{bucket}.log", "a") as log:
                    command = f"{self.mirror_command(bucket)} --watch --interval 4s"
                    self.processes[bucket] = self.cluster.spawn(command, stdout=log, stderr=log)

    def complete_mirror(self, bucket, may_be_newer=False):
        """Kills a bucket's mirror wherever it is, and makes a complete pass."""
        self.kill(bucket)
        # The service may still be executing the last request of the killed mirror.
        time.sleep(0.1)

        result = self.cluster.attempt(self.mirror_command(bucket))
        if not result.is_ok and may_be_newer:
            expect(printed_commands(result.error["hint"]), "a mirror's error names its remedy", result)
            self.follow(result.error["hint"])
            result = self.cluster.attempt(self.mirror_command(bucket))
        expect(result.is_ok, "a mirror completes", f"{bucket}: {result}")
