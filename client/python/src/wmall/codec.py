"""The ledger's binary encoding (docs/formats.md), driven by the generated layouts."""

from typing import Any

from blake3 import blake3

from .addresses import parse_account, parse_id, show
from .errors import WmallError
from .generated import LAYOUTS

_WIDTHS = {"u8": 1, "u16": 2, "u32": 4, "u64": 8, "u128": 16}

Layout = str | list[Any]
"""The name of a primitive or a generated type, or a constructor such as `["list", "u8"]`."""


def derive(context: str, data: bytes) -> bytes:
    """Returns one of the ledger's domain-separated hashes, such as that for "transaction"."""
    return blake3(data, derive_key_context=f"wmall 2026 {context} v1").digest()


def encode(layout: Layout, value: Any, path: str = "value") -> bytes:
    """Encodes a value. Raises `usage`, with the path of the field, if the value does not fit the layout."""
    match layout, value:
        case str(name), _ if name in LAYOUTS:
            return encode(LAYOUTS[name], value, path)
        case str(name), int() if name in _WIDTHS and not isinstance(value, bool) and 0 <= value < 256 ** _WIDTHS[name]:
            return value.to_bytes(_WIDTHS[name], "little")
        case "unit", None:
            return b""
        case "bool", bool():
            return bytes([value])
        case "string", str() if not any("\ud800" <= letter <= "\udfff" for letter in value):
            return encode("bytes", value.encode())
        case "bytes", bytes():
            return encode("u64", len(value)) + value
        case "account", str():
            return parse_account(value)
        case "id", str():
            return parse_id(value)
        case ["fixed", length], bytes() if len(value) == length:
            return value
        case ["option", item], _:
            return b"\0" if value is None else b"\1" + encode(item, value, path)
        case ["list", item], list() | tuple():
            return encode("u64", len(value)) + encode(["array", item, len(value)], value, path)
        case ["array", item, length], list() | tuple() if len(value) == length:
            return encode(["tuple", [item] * length], value, path)
        case ["tuple", items], list() | tuple() if len(value) == len(items):
            return b"".join(encode(item, value[i], f"{path}[{i}]") for i, item in enumerate(items))
        case ["struct", fields], dict() if value.keys() == fields.keys():
            return b"".join(encode(field, value[name], f"{path}.{name}") for name, field in fields.items())
        case ["enum", variants], str() if variants.get(value) == "unit":
            return encode("u32", list(variants).index(value))
        case ["enum", variants], dict() if len(value) == 1 and (name := next(iter(value))) in variants:
            return encode("u32", list(variants).index(name)) + encode(variants[name], value[name], f"{path}.{name}")
    match layout:
        case ["struct", fields]:
            expected = "a dict with exactly the keys " + ", ".join(fields)
        case ["enum", variants]:
            expected = "one of " + ", ".join(variants)
        case _:
            expected = f"of the type {layout}"
    raise WmallError("usage", f"{path} must be {expected}")


class Decoder:
    """Reads values from the front of a byte string. Malformed data raises `corrupt`."""

    def __init__(self, data: bytes) -> None:
        self._data = data
        self._at = 0

    @property
    def left(self) -> int:
        """Number of bytes that have not been read."""
        return len(self._data) - self._at

    def _take(self, length: int) -> bytes:
        if length > self.left:
            raise WmallError("corrupt", "an encoded value is truncated")
        self._at += length
        return self._data[self._at - length : self._at]

    def _below(self, layout: Layout, limit: int) -> int:
        number: int = self.read(layout)
        if number >= limit:
            raise WmallError("corrupt", "an encoded value has an invalid tag or length")
        return number

    def read(self, layout: Layout) -> Any:
        """Reads one value."""
        match layout:
            case str(name) if name in LAYOUTS:
                return self.read(LAYOUTS[name])
            case str(name) if name in _WIDTHS:
                return int.from_bytes(self._take(_WIDTHS[name]), "little")
            case "bool":
                return self._below("u8", 2) == 1
            case "string":
                try:
                    return self.read("bytes").decode()
                except UnicodeDecodeError:
                    raise WmallError("corrupt", "an encoded string is not UTF-8") from None
            case "bytes":
                return self._take(self.read("u64"))
            case "account":
                return show("wmall", self._take(32))
            case "id":
                return self._take(32).hex()
            case ["fixed", length]:
                return self._take(length)
            case ["option", item]:
                return self.read(item) if self.read("bool") else None
            case ["list", item]:
                return self.read(["array", item, self._below("u64", self.left)])
            case ["array", item, length]:
                return [self.read(item) for _ in range(length)]
            case ["tuple", items]:
                return tuple(self.read(item) for item in items)
            case ["struct", fields]:
                return {name: self.read(field) for name, field in fields.items()}
            case ["enum", variants]:
                name = list(variants)[self._below("u32", len(variants))]
                return name if variants[name] == "unit" else {name: self.read(variants[name])}
            case "unit":
                return None
        raise WmallError("usage", f"there is no type {layout}")


def decode(layout: Layout, data: bytes) -> Any:
    """Decodes a value from the whole of `data`."""
    decoder = Decoder(data)
    value = decoder.read(layout)
    if decoder.left:
        raise WmallError("corrupt", "an encoded value has trailing bytes")
    return value
