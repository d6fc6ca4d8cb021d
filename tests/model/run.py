"""Drives a real cluster with seeded steps, and compares it with a reference model. See tests/README.md."""

import argparse
import itertools
import random
import shutil
import signal
import sys
import tempfile
import time
from pathlib import Path

import damage  # noqa: F401 (registers its steps)
import failure
import incidents
import large  # noqa: F401 (registers its steps)
import lifetime  # noqa: F401 (registers its steps)
import recovery  # noqa: F401 (registers its steps)
import snapshot_upkeep  # noqa: F401 (registers its steps)
import snapshots  # noqa: F401 (registers its steps)
import space  # noqa: F401 (registers its steps)
from checks import check_bucket, check_everything, settle
from commands import unaccounted
from failure import NotApplicable, Violation, eventually
from reference import new_buckets
from registry import STEPS
from upkeep import restore_from_mirror
from world import Settings, World

# Two steps form a pair if the second is among this many that act on the same bucket next.
WINDOW = 8
# The commands of the checks, which a failure's report leaves out.
CHECKS = ("wmall ls", "wmall get", "wmall status", "wmall health", "wmall job ls", "wmall file show")


def buckets_of(name):
    return STEPS[name].buckets or list(new_buckets())


def generate(seed, count, banned):
    """Returns steps as `NAME:BUCKET:SEED`. Each has its own seed, so that any of them can be left out."""
    rng = random.Random(seed)
    names = [name for name in STEPS if name not in banned]
    portable = [name for name in names if STEPS[name].is_portable and name != "upgrade"]

    def draw(choices, number):
        return rng.choices(choices, [STEPS[name].weight for name in choices], k=max(number, 0))

    # Every step occurs once, if the run is long enough.
    opening = draw(portable, count // 5)
    rest = names + draw(names, count - len(opening) - len(names))
    rng.shuffle(rest)
    chosen = [*opening, "back_up", *rest][:count]
    return [f"{name}:{rng.choice(STEPS[name].buckets or [''])}:{rng.randrange(10**6)}" for name in chosen]


class Runner:
    def __init__(self, options):
        self.options = options
        self.pairs = set()
        self.executed = 0
        self.violations = {}

    def record(self, violation):
        if self.violations.setdefault(violation.rule, violation) is violation:
            print(f"VIOLATION {str(violation)[:2000]}")

    def take(self, world, text):
        name, bucket, seed = text.split(":")
        rng = random.Random(int(seed))
        if world.is_older and not STEPS[name].is_portable:
            self.take(world, "upgrade::0")

        world.keep_mirrors_running()
        world.transcript.append(f"# {text}")
        started = time.monotonic()
        try:
            STEPS[name].run(world, rng, *([world.buckets[bucket]] if bucket else []))
        except NotApplicable:
            return

        if bucket:
            check_bucket(world, world.buckets[bucket])
        else:
            settle(world)
            check_everything(world)

        self.executed += 1
        for affected in [bucket] if bucket else world.buckets:
            self.pairs |= {(earlier, name) for earlier in self.recent[affected][-WINDOW:]}
            self.recent[affected].append(name)
        if self.options.verbose:
            print(f"{text} {time.monotonic() - started:.1f} s")

    def finish(self, world):
        if world.is_older:
            incidents.upgrade(world, None)
        settle(world)
        check_everything(world, by_cid=True)
        for bucket in world.buckets.values():
            restore_from_mirror(world, random.Random(0), bucket)

        degraded = world.other.findings().get("CHUNKS_DEGRADED")
        world.notice(not degraded, "a pool with all its pieces needs no attention", degraded)

        # Saving a snapshot does not fail if its counters are wrong.
        world.command("meta snapshot save last.snap")
        world.command("meta snapshot verify last.snap")

    def run(self, seed, steps):
        """Returns the violation, the steps up to it, and their commands, or None."""
        options = self.options
        self.recent = {bucket: [] for bucket in new_buckets()}
        taken = []
        with tempfile.TemporaryDirectory(prefix="wmall-model-") as directory:
            noticed = self.record if options.survey else None
            world = World(Path(directory), Settings.of(seed), options.program, options.older, noticed)
            try:
                world.start()
                eventually(lambda: check_everything(world))
                for step in steps:
                    taken.append(step)
                    self.take(world, step)
                self.finish(world)
                return None
            except Violation as violation:
                if options.logs:
                    save_logs(world, options.logs / str(seed))
                return violation, taken, [line for line in world.transcript if not line.startswith(CHECKS)]
            finally:
                world.stop()

    def shrink(self, seed, failed):
        """Leaves out ever smaller parts of a failed run, while the same rule breaks."""
        deadline = time.monotonic() + 60 * self.options.shrink
        rule = failed[0].rule
        size = len(failed[1])
        while size > 1:
            size = (min(size, len(failed[1])) + 1) // 2
            start = 0
            while start < len(failed[1]) - 1 and time.monotonic() < deadline:
                *earlier, last = failed[1]
                shorter = self.run(seed, [*earlier[:start], *earlier[start + size :], last])
                if shorter and shorter[0].rule == rule:
                    failed = shorter
                else:
                    start += size
        return failed

    def report_pairs(self):
        possible = {(a, b) for a in STEPS for b in STEPS if set(buckets_of(a)) & set(buckets_of(b))}
        print(f"{self.executed} steps covered {len(self.pairs)} of {len(possible)} ordered pairs")
        for first in STEPS:
            marks = ("x" if (first, b) in self.pairs else "." if (first, b) in possible else " " for b in STEPS)
            print(f"{first:>22} {''.join(marks)}")


def save_logs(world, directory):
    directory.mkdir(parents=True, exist_ok=True)
    (directory / "transcript.txt").write_text("\n".join(world.transcript))
    for log in [*world.directory.glob("*.log"), *world.cluster.directory.glob("logs/*")]:
        shutil.copy(log, directory)


def parse_options():
    def path(text):
        return Path(text).absolute()

    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=path, help="the wmall to test")
    parser.add_argument("--older", type=path, help="the last release's wmall, from which some runs upgrade")
    parser.add_argument("--seed", type=int, default=random.randrange(10**9), help="the first seed")
    parser.add_argument("--steps", type=int, default=150, help="steps per seed")
    parser.add_argument("--minutes", type=float, default=0, help="start further seeds for this long")
    parser.add_argument("--shrink", type=float, default=15, help="minutes for shrinking a failure")
    parser.add_argument("--patience", type=float, default=failure.patience, help="seconds to wait for an effect")
    parser.add_argument("--replay", nargs="+", metavar="STEP", help="run these steps, with the settings of --seed")
    parser.add_argument("--without", nargs="+", default=[], metavar="STEP", help="never draw these steps")
    parser.add_argument("--survey", action="store_true", help="go on after a failure, without the step that failed")
    parser.add_argument("--logs", type=path, help="a directory for the logs of a failed run")
    parser.add_argument("--verbose", action="store_true", help="print each step")
    parser.add_argument("--commands", action="store_true", help="only check that each command is a step or excused")
    return parser.parse_args()


def main():
    options = parse_options()
    if options.commands:
        missing = unaccounted(options.program)
        return f"add a step or an excuse to tests/model for: {missing}" if missing else 0

    # Unwinding stops the clusters.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    failure.patience = options.patience
    runner = Runner(options)
    deadline = time.monotonic() + 60 * options.minutes
    banned = set(options.without)
    for seed in itertools.count(options.seed):
        print(f"seed {seed}: {Settings.of(seed)}")
        if failed := runner.run(seed, options.replay or generate(seed, options.steps, banned)):
            runner.record(failed[0])
            banned |= {step.partition(":")[0] for step in failed[1][-1:]}
        if failed and not options.survey:
            _, steps, commands = runner.shrink(seed, failed)
            print(*commands[-40:], f"replay with: --seed {seed} --replay {' '.join(steps)}", sep="\n")
            return 1
        if time.monotonic() > deadline:
            break

    runner.report_pairs()
    return f"{len(runner.violations)} rules are broken" if runner.violations else 0


if __name__ == "__main__":
    sys.stdout.reconfigure(line_buffering=True)
    sys.exit(main())
