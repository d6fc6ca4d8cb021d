"""Checks that every invariant and compatibility promise has tests, and that they passed in these JUnit reports.

ARCHITECTURE.md numbers the invariants, and tests/README.md names their tests.
"""

import argparse
import re
import sys
from collections.abc import Iterator
from pathlib import Path
from xml.etree import ElementTree

REPOSITORY = Path(__file__).resolve().parents[2]
PROMISES = ["Programs", "Data"]


def section(document: str, heading: str) -> str:
    text = (REPOSITORY / document).read_text(encoding="utf-8")
    return text.split(f"\n## {heading}\n")[1].split("\n## ")[0]


def required_tests() -> dict[str, list[str]]:
    """Returns the tests of each row of the table, by the row's first word or number."""
    rows = re.findall(r"^\| (\w+)[^|]*\| (`.*)\|$", section("tests/README.md", "Required tests"), re.MULTILINE)
    return {subject: re.findall(r"`([^`]+)`", tests) for subject, tests in rows}


def passed_tests(report: Path) -> Iterator[str]:
    for case in ElementTree.parse(report).iter("testcase"):
        if all(child.tag in ("system-out", "system-err") for child in case):
            yield f"::{case.attrib['name']}"


def problems(passed: list[str]) -> Iterator[str]:
    required = required_tests()
    invariants = re.findall(r"^(\d+)\. ", section("ARCHITECTURE.md", "Invariants"), re.MULTILINE)
    for subject in invariants + PROMISES:
        if subject not in required:
            yield f"{subject}: tests/README.md names no test under 'Required tests'"

    for subject, tests in required.items():
        for test in tests:
            if not any(name.endswith(f"::{test}") for name in passed):
                yield f"{subject}: {test} failed or did not run; if it was renamed, update tests/README.md"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("reports", type=Path, nargs="+")
    passed = [test for report in parser.parse_args().reports for test in passed_tests(report)]

    if found := list(problems(passed)):
        sys.exit("\n".join(found))
    print(f"all required tests are among the {len(passed)} that passed")


if __name__ == "__main__":
    main()
