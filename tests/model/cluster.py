"""Runs a devnet and its command line."""

import json
import os
import re
import shlex
import signal
import subprocess
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

from failure import Violation, expect
from s3 import S3


def printed_commands(text):
    """Returns the arguments of the commands that a message tells its reader to run."""
    return re.findall(r"`wmall ([^`]+)`", text)


class Result:
    def __init__(self, process):
        self.is_ok = process.returncode == 0
        self.stdout = process.stdout
        self.stderr = process.stderr.decode()
        errors = [json.loads(line)["error"] for line in self.stderr.splitlines() if line.startswith('{"error"')]
        self.error = errors[-1] if errors else {"code": None, "hint": ""}

    def json(self):
        expect(self.stdout, "the command prints a result", self.stderr)
        return json.loads(self.stdout)

    def __str__(self):
        return " ".join((self.stdout[:1500].decode(errors="replace") + self.stderr).split())


class Cluster:
    def __init__(self, program, directory, environment, log):
        self.program = program
        self.directory = directory
        self.config = directory / "client.toml"
        self.environment = {**environment, "WMALL_CONFIG": str(self.config)}
        self.log = log

    def up(self, options, groups=8, gateways=1, disk_bytes="256M"):
        sizes = f"--gateway {gateways} --pgs {groups} --disk-bytes {disk_bytes}"
        self.run(f"devnet up --dir {self.directory} --detach {sizes} {options}")
        self.nodes = {node["name"]: node for node in self.json(f"devnet status --dir {self.directory}")}
        self.use_key((self.directory / "gateway.env").read_text())

    def down(self):
        self.attempt(f"devnet down --dir {self.directory}")

    def use_key(self, text):
        variables = dict(re.findall(r"(AWS_\w+)=(\S+)", text))
        address = self.nodes["gateway-1"]["address"]
        self.s3 = S3(address, variables["AWS_ACCESS_KEY_ID"], variables["AWS_SECRET_ACCESS_KEY"])

    def named(self, role):
        return [name for name in self.nodes if name.startswith(role)]

    def spawn(self, line, output="json", **streams):
        arguments = [self.program, "--timeout", "60s", "-o", output, *shlex.split(line)]
        directory = self.directory.parent
        streams.setdefault("stdin", subprocess.DEVNULL)
        return subprocess.Popen(arguments, cwd=directory, env=self.environment, **streams)

    def attempt(self, line, output="json"):
        self.log(f"wmall {line}")
        with self.spawn(line, output, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as process:
            try:
                streams = process.communicate(timeout=300)
            except subprocess.TimeoutExpired as error:
                process.kill()
                raise Violation("commands end", line) from error
        return Result(subprocess.CompletedProcess(line, process.returncode, *streams))

    def run(self, line, output="json"):
        result = self.attempt(line, output)
        expect(result.is_ok, f"`{line.split()[0]}` succeeds", f"{line}: {result}")
        return result

    def json(self, line):
        return self.run(line).json()

    def control(self, verb, nodes):
        for node in nodes:
            self.run(f"devnet {verb} {node} --dir {self.directory}")

    @contextmanager
    def frozen(self, nodes):
        pids = [node["pid"] for node in self.json(f"devnet status --dir {self.directory}") if node["name"] in nodes]
        try:
            for pid in pids:
                os.kill(pid, signal.SIGSTOP)
            yield
        finally:
            for pid in pids:
                os.kill(pid, signal.SIGCONT)

    def start_together(self, nodes):
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda node: self.control("start", [node]), nodes))

    def findings(self):
        return {finding["code"]: finding for finding in self.attempt("health").json()}
