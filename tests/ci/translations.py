"""Lists the texts of the web application, the explorer and the importer that the Chinese catalogue lacks."""

import re
import sys
from collections.abc import Iterator
from pathlib import Path

CLIENT = Path(__file__).resolve().parents[2] / "client"
CATALOGUE = CLIENT / "web/explorer/assets/zh.tsv"
STRING = r'"((?:[^"\\]|\\.)*)"'
# The importer's files that read an upload. Each sentence in them can reach a page.
IMPORTER = "amount encoding export findings notation profile receipts recording rows sale text workbook catalogue/[fmp]*"
# Comments, attributes, assertions, character literals and the list of totals' labels are not messages.
NOT_MESSAGES = r"""//[^\n]*|#\[[^\]]*\]|\.expect\("[^"]*"|'\\?.'|"Default Title"|const LABELS[^;]*"""


def code_of(path: Path) -> str:
    return path.read_text().split("#[cfg(test)]\nmod tests {")[0]


def texts() -> Iterator[tuple[Path, str]]:
    for path in sorted(CLIENT.glob("web/app/**/*.ts*")):
        if "node_modules" not in path.parts:
            # A call without a literal yields an empty text, which counts as missing.
            yield from ((path, text) for text in re.findall(rf"(?<!function )\bt\(\s*(?:{STRING})?", code_of(path)))

    for path in sorted(CLIENT.glob("web/explorer/src/**/*.rs")):
        yield from ((path, text) for text in re.findall(rf"\b(?:tr!|translate_text)\(\s*{STRING}", code_of(path)))

    for pattern in IMPORTER.split():
        for path in sorted(CLIENT.glob(f"services/till/src/{pattern}.rs")):
            literals = re.findall(f"{NOT_MESSAGES}|{STRING}", code_of(path), re.DOTALL)
            yield from ((path, text) for text in literals if re.search(r"[a-z]{2} \S|\S [a-z]{2}", text))


def main() -> int:
    rows = [line.split("\t") for line in CATALOGUE.read_text().splitlines() if "\t" in line]
    catalogue = {english: chinese for english, chinese in rows}

    problems = [f"{english!r} has two translations" for english, chinese in rows if catalogue[english] != chinese]
    for path, literal in dict.fromkeys(texts()):
        text = re.sub(r"\\\n\s*", "", literal).replace('\\"', '"')
        if not catalogue.get(text):
            problems.append(f"{path.relative_to(CLIENT)}\t{text}")

    if problems:
        print(f"add these texts to {CATALOGUE.relative_to(CLIENT.parent)}:", *problems, sep="\n")
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
