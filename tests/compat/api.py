"""Lists the workspace's public Rust API from rustdoc's JSON, or compares it with the list of a release.

Each line is one fact on which a program can rely. A change is compatible if it only adds lines. Unlike
cargo-semver-checks, this follows re-exports between crates, and compares the types of arguments, fields and constants.
"""

import argparse
import json
import lzma
import sys
from collections.abc import Iterator
from pathlib import Path

from signatures import Json, bounds, generics, path, signature, type_, variant

# The other automatic traits depend on private fields, and programs rarely rely on them.
AUTOMATIC = ("Send", "Sync")
# Crates that are declared unstable. Rustdoc itself leaves out hidden items.
UNSTABLE = ("wmall_insight", "wmall_keys", "wmall_setup", "wmall_snapshot", "wmall_tasks", "wmall_transfer")


class Crate:
    def __init__(self, document: Json, workspace: dict[str, "Crate"]) -> None:
        self.index = {int(id): item for id, item in document["index"].items()}
        self.paths = {int(id): (entry["kind"], *entry["path"]) for id, entry in document["paths"].items()}
        self.ids = {place: id for id, place in self.paths.items()}
        self.root = self.index[document["root"]]
        self.workspace = workspace

    def members(self, module: Json, prefix: str) -> Iterator[str]:
        for item in map(self.index.__getitem__, module["inner"]["module"]["items"]):
            kind, data = variant(item["inner"])
            if kind == "use":
                yield from self.export(data, prefix)
            else:
                yield from self.item(item, f"{prefix}::{item['name']}")

    def export(self, use: Json, prefix: str) -> Iterator[str]:
        name = f"{prefix}::{use['name']}"
        crate = self
        item = self.index.get(use["id"])
        if item is None:
            place = self.paths[use["id"]]
            if place[1] not in self.workspace:
                yield f"{name} = {'::'.join(place[1:])}"
                return
            crate = self.workspace[place[1]]
            item = crate.index[crate.ids[place]]
        yield from crate.members(item, prefix) if use["is_glob"] else crate.item(item, name)

    def item(self, item: Json, name: str) -> Iterator[str]:
        kind, data = variant(item["inner"])
        match kind:
            case "module":
                yield from self.members(item, name)
            case "function":
                qualifier = "async " * data["header"]["is_async"]
                yield f"{name}: {qualifier}fn{generics(data['generics'])}{signature(data['sig'])}"
                if data["header"]["is_const"]:
                    yield f"{name} is const"
            case "constant" | "static" | "assoc_const" | "type_alias" | "assoc_type":
                # The lifetime of a constant's references is 'static, whether or not the source says so.
                yield f"{name}: {kind} " + type_(data["type"]).replace("&'static ", "&")
            case "struct" | "enum":
                yield f"{name}: {kind}{generics(data['generics'])}"
                yield from self.fields(item, name) if kind == "struct" else self.children(data["variants"], name)
                for block in data["impls"]:
                    yield from self.impl(self.index[block]["inner"]["impl"], item["id"], name)
            case "variant":
                yield from self.fields(item, name)
            case "trait":
                required = sorted(self.index[id]["name"] for id in data["items"] if is_required(self.index[id]))
                yield f"{name}: trait{generics(data['generics'])} [{bounds(data['bounds'])}] requires {required}"
                yield from self.children(data["items"], name)
            case _:
                yield f"{name}: {kind}"

    def children(self, ids: list[int], name: str) -> Iterator[str]:
        for id in ids:
            yield from self.item(self.index[id], f"{name}::{self.index[id]['name']}")

    def fields(self, item: Json, name: str) -> Iterator[str]:
        _, shape = variant(variant(item["inner"])[1]["kind"])
        # `None` stands for private fields.
        ids = shape["fields"] + [None] * shape["has_stripped_fields"] if isinstance(shape, dict) else shape or []
        fields = [self.index[id] for id in ids if id is not None]
        for field in fields:
            yield f"{name}.{field['name']}: {type_(field['inner']['struct_field'])}"
        if None not in ids and "non_exhaustive" not in item["attrs"]:
            yield f"{name} has the literal {{{', '.join(sorted(field['name'] for field in fields))}}}"

    def impl(self, block: Json, owner: int, name: str) -> Iterator[str]:
        if block["trait"] is None:
            yield from self.children(block["items"], name)
        elif not block["blanket_impl"] and not block["is_negative"]:
            trait = path(block["trait"])
            target = block["for"].get("resolved_path", {}).get("id")
            if target == owner and (not block["is_synthetic"] or trait in AUTOMATIC):
                yield f"{name} implements {trait}"
            elif target not in self.index:
                # Such as `From<Name>` for `String`. The crate's own types list their traits themselves.
                yield f"{type_(block['for'])} implements {trait}"


def is_required(item: Json) -> bool:
    kind, data = variant(item["inner"])
    return not data[{"function": "has_body", "assoc_const": "value", "assoc_type": "type"}[kind]]


def public_api(directory: Path) -> set[str]:
    workspace: dict[str, Crate] = {}
    for file in directory.glob("wmall_*.json"):
        if file.stem not in UNSTABLE:
            workspace[file.stem] = Crate(json.loads(file.read_bytes()), workspace)
    return {line for name, crate in workspace.items() for line in crate.members(crate.root, name)}


def compare(offered: set[str], release: Path) -> bool:
    """Prints what the release offered and the workspace lacks. Returns whether nothing is missing."""
    promised = set(lzma.decompress((release / "api.txt.xz").read_bytes()).decode().splitlines())
    accepted = set(Path(__file__).with_name("accepted.txt").read_text().splitlines())
    missing = sorted(promised - offered - accepted)
    for line in missing:
        print(f"- {line}")
        for other in sorted(offered - promised):
            if other.split()[0] == line.split()[0]:
                print(f"+ {other}")
    print(f"{release.name}: {len(missing)} of {len(promised)} lines of the public API are missing or changed")
    if missing:
        print("Restore them; see docs/compatibility.md#rust-api")
    return not missing


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("docs", type=Path, help="directory of rustdoc's JSON files")
    parser.add_argument("releases", type=Path, nargs="*", help="directories in tests/releases; none prints the list")
    arguments = parser.parse_args()
    offered = public_api(arguments.docs)
    if not arguments.releases:
        print("\n".join(sorted(offered)))
    elif not all(compare(offered, release) for release in arguments.releases):
        sys.exit(1)


if __name__ == "__main__":
    main()
