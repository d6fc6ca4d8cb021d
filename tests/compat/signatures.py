"""Renders the types and signatures of rustdoc's JSON as text.

A type appears by its name alone and without lifetimes, so moving it to another module or crate changes no text.
"""

from collections.abc import Iterable
from typing import Any

Json = Any


def variant(value: Json) -> tuple[str, Json]:
    """Returns the name and the data of a serialized Rust enum."""
    return (value, None) if isinstance(value, str) else next(iter(value.items()))


def types(values: Iterable[Json]) -> str:
    return ", ".join(map(type_, values))


def path(value: Json) -> str:
    name: str = value["path"].split("::")[-1]
    kind, arguments = variant(value["args"] or "none")
    if kind == "parenthesized":
        return f"{name}({types(arguments['inputs'])}) -> {type_(arguments['output'])}"
    if kind != "angle_bracketed":
        return name
    parts = [term(argument) for argument in arguments["args"] if "lifetime" not in argument]
    for constraint in arguments["constraints"]:
        kind, binding = variant(constraint["binding"])
        parts.append(constraint["name"] + (f" = {term(binding)}" if kind == "equality" else f": {bounds(binding)}"))
    return f"{name}<{', '.join(parts)}>" if parts else name


def term(value: Json) -> str:
    kind, data = variant(value)
    return type_(data) if kind == "type" else str(data["expr"])


def bounds(values: Json) -> str:
    traits = [bound["trait_bound"] for bound in values if "trait_bound" in bound]
    names = ["?" * (bound["modifier"] == "maybe") + path(bound["trait"]) for bound in traits]
    return " + ".join(sorted(names + ["'static"] * ({"outlives": "'static"} in values)))


def type_(value: Json) -> str:
    kind, data = variant(value or {"tuple": []})
    match kind:
        case "resolved_path":
            return path(data)
        case "primitive" | "generic":
            return str(data)
        case "borrowed_ref":
            lifetime = "'static " if data["lifetime"] == "'static" else ""
            return f"&{lifetime}{'mut ' if data['is_mutable'] else ''}{type_(data['type'])}"
        case "tuple":
            return f"({types(data)})"
        case "slice":
            return f"[{type_(data)}]"
        case "array":
            return f"[{type_(data['type'])}; {data['len']}]"
        case "impl_trait":
            return f"impl {bounds(data)}"
        case "dyn_trait":
            return "dyn " + " + ".join(sorted(path(bound["trait"]) for bound in data["traits"]))
        case "function_pointer":
            return f"fn{signature(data['sig'])}"
        case "qualified_path":
            return f"{type_(data['self_type'])}::{data['name']}"
    raise ValueError(f"cannot render a type of the kind {kind}")


def signature(value: Json) -> str:
    return f"({types(of for _, of in value['inputs'])}) -> {type_(value['output'])}"


def generics(value: Json) -> str:
    """Returns the type parameters with their bounds, wherever the source declares the bounds."""
    found: dict[str, Json] = {}
    for parameter in value["params"]:
        kind, data = variant(parameter["kind"])
        if kind != "lifetime" and not data.get("is_synthetic"):
            found[parameter["name"]] = list(data.get("bounds", []))
    for kind, data in map(variant, value["where_predicates"]):
        if kind == "bound_predicate":
            found.setdefault(type_(data["type"]), []).extend(data["bounds"])
    parts = [f"{name}: {bounds(of)}".removesuffix(": ") for name, of in found.items()]
    return f"<{', '.join(parts)}>" if parts else ""
