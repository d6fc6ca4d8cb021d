"""Lists the tests of a JUnit report that could not run on this machine, each with its reason."""

import argparse
from pathlib import Path
from xml.etree import ElementTree


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("report", type=Path)

    for case in ElementTree.parse(parser.parse_args().report).iter("testcase"):
        for line in (case.findtext("system-err") or "").splitlines():
            # tests/src/skip.rs prints these lines.
            if line.startswith("SKIPPED: "):
                print(f"{case.attrib['name']} {line}")


if __name__ == "__main__":
    main()
