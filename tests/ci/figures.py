"""Generates the figures in the manual's tables of limits and settings from the Rust source.

A figure is followed by a comment that names its source, such as `64 KiB<!--proto/src/chunk.rs MIN_CHUNK_SIZE-->`.
The path may be any suffix that selects one definition. The name is that of a constant, a module parameter, a function
that returns a default, or a field that is initialised once. The figure keeps its unit.
"""

import argparse
import ast
import operator
import re
import sys
from collections.abc import Callable
from decimal import Decimal
from functools import cache
from pathlib import Path

REPOSITORY = Path(__file__).resolve().parents[2]
PAGES = ["docs/limits.md", "docs/business/limits.md", "docs/configuration.md"]

FIGURE = re.compile(
    r"(?P<number>\d[\d,]*(?:\.\d+)?)(?P<rest> ?(?P<unit>[A-Za-z]*)`?<!--(?P<path>\S+) (?P<name>\w+)-->)"
)
# Sizes are in bytes, and durations in milliseconds. Any other word after a figure is what it counts.
UNITS = {"KiB": 1 << 10, "MiB": 1 << 20, "GiB": 1 << 30, "million": 10**6}
MILLISECONDS = {"ms": 1, "s": 1000, "m": 60_000, "min": 60_000, "h": 3_600_000, "day": 86_400_000}
MILLISECONDS |= {"minute": 60_000, "minutes": 60_000, "hour": 3_600_000, "hours": 3_600_000, "days": 86_400_000}
# The milliseconds in one unit of a value, by the end of its name or of its `Duration` constructor.
TIME_SUFFIXES = {"millis": 1, "s": 1000, "secs": 1000, "mins": 60_000, "hours": 3_600_000, "days": 86_400_000}

DEFINITIONS = [
    r"const NAME: [^=]+=([^;]+);",
    r'\bNAME = "[^"]+",([^,]+),',
    r"fn NAME\(\) -> \w+ \{([^}]+)\}",
    r"\bNAME: ((?:[\d(]|Duration::|[A-Z_]{2})[^,\n]*),",
]
OPERATORS: dict[type[ast.operator], Callable[[int, int], int]] = {
    ast.Add: operator.add,
    ast.Sub: operator.sub,
    ast.Mult: operator.mul,
    ast.Div: operator.floordiv,
    ast.LShift: operator.lshift,
}


@cache
def sources() -> dict[str, str]:
    """Returns the text of each Rust file without its tests, by its path."""
    texts = {}
    for directory in ["proto", "metadata-node", "data-node", "chain", "client", "deploy"]:
        for file in (REPOSITORY / directory).rglob("*.rs"):
            path = f"/{file.relative_to(REPOSITORY)}"
            if "/tests" not in path:
                texts[path] = file.read_text(encoding="utf-8").split("\nmod tests {")[0]
    return texts


def values_of(name: str, suffix: str) -> set[int]:
    """Returns the values that a name has in the files whose paths end with the suffix."""
    files = {path: text for path, text in sources().items() if path.endswith(suffix) and name in text}
    for definition in DEFINITIONS:
        pattern = definition.replace("NAME", name)
        if values := {evaluate(rust, path) for path, text in files.items() for rust in re.findall(pattern, text)}:
            return values
    return set()


def only(name: str, values: set[int]) -> int:
    if len(values) != 1:
        raise ValueError(f"{name} has {len(values)} different definitions")
    return values.pop()


def evaluate(rust: str, path: str) -> int:
    """Evaluates integer arithmetic, whose syntax Rust and Python share apart from paths and casts."""

    def value(node: ast.expr) -> int:
        match node:
            case ast.Constant(int(number)):
                return number
            case ast.Name(name):
                return only(name, values_of(name, path) or values_of(name, ".rs"))
            case ast.BinOp(left, operation, right) if type(operation) in OPERATORS:
                return OPERATORS[type(operation)](value(left), value(right))
            case ast.Call(ast.Name(function), [argument]) if function.removeprefix("from_") in TIME_SUFFIXES:
                return value(argument) * TIME_SUFFIXES[function.removeprefix("from_")]
        raise ValueError(f"{rust.strip()} is not integer arithmetic")

    python = re.sub(r"\w+::|\bas \w+", "", rust)
    return value(ast.parse(f"({python})", mode="eval").body)


def generate(figure: re.Match[str]) -> str:
    name = figure["name"]
    try:
        value = Decimal(only(name, values_of(name, "/" + figure["path"])))
    except (ValueError, SyntaxError) as error:
        sys.exit(f"{figure[0]}: {error}; correct the comment")

    if figure["unit"] in MILLISECONDS:
        value *= TIME_SUFFIXES.get(name.lower().rpartition("_")[2], 1)
    value /= (UNITS | MILLISECONDS).get(figure["unit"], 1)

    # A setting's default has no separators, because users type it.
    is_grouped = "," in figure["number"]
    return format(value, ",f" if is_grouped else "f") + figure["rest"]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--check", action="store_true", help="list the outdated figures, and change nothing")
    only_checks = parser.parse_args().check

    outdated = []
    for page in PAGES:
        text = (REPOSITORY / page).read_text(encoding="utf-8")
        if stray := re.search(r"<!--\S+\.rs .*?-->", FIGURE.sub("", text)):
            sys.exit(f"{page}: {stray[0]} does not follow a figure")

        if only_checks:
            outdated += [f"{page}: {old[0]} is now {new}" for old in FIGURE.finditer(text) if (new := generate(old)) != old[0]]
        else:
            (REPOSITORY / page).write_text(FIGURE.sub(generate, text), encoding="utf-8")

    if outdated:
        sys.exit("\n".join([*outdated, "run `make figures`"]))


if __name__ == "__main__":
    main()
