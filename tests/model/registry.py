"""The table of steps."""

from dataclasses import dataclass

from reference import new_buckets

EVERY_BUCKET = " ".join(new_buckets())
STEPS = {}


@dataclass
class Step:
    run: object
    # The commands that the step stands for.
    commands: list
    # The buckets to which it applies. Empty for an incident, which concerns the whole cluster.
    buckets: list
    weight: float
    # Whether the last release behaves in the same way. Any other step upgrades the cluster first.
    is_portable: bool


def step(commands="", buckets=EVERY_BUCKET, weight=1, is_portable=False):
    """Registers a function of the world, a random generator and, unless it is an incident, a bucket."""

    def register(function):
        names = [command for command in commands.split(", ") if command]
        STEPS[function.__name__] = Step(function, names, buckets.split(), weight, is_portable)
        return function

    return register


def incident(commands="", weight=0.3, is_portable=False):
    return step(commands, "", weight, is_portable)
