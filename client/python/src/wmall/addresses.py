"""The text forms of ids: bech32m (BIP 350) and hexadecimal."""

import re

from bech32 import CHARSET, bech32_hrp_expand, bech32_polymod, convertbits

from .errors import WmallError

_BECH32M = 0x2BC830A3


def show(prefix: str, data: bytes) -> str:
    """Returns the checksummed form of an account id (prefix "wmall") or a public key ("wmallpk")."""
    words = convertbits(data, 8, 5) or []
    checksum = bech32_polymod(bech32_hrp_expand(prefix) + words + [0] * 6) ^ _BECH32M
    words += [checksum >> shift & 31 for shift in range(25, -1, -5)]
    return prefix + "1" + "".join(CHARSET[word] for word in words)


def parse_id(text: str) -> bytes:
    """Parses 64 hexadecimal digits."""
    match = re.fullmatch(r"(?:0x)?([0-9a-f]{64})", text.strip().lower())
    if not match:
        raise WmallError("usage", f"{text!r} is not 64 hexadecimal digits")
    return bytes.fromhex(match[1])


def parse_account(text: str) -> bytes:
    """Parses an address, or an account id in hexadecimal."""
    lower = text.strip().lower()
    if lower.startswith("wmallpk1"):
        raise WmallError("usage", "this is a public key, not an account; use the address, wmall1...")
    if not lower.startswith("wmall"):
        return parse_id(text)
    data = bytes(convertbits([CHARSET.find(letter) for letter in lower[6:-6]], 5, 8, False) or [])
    if len(data) != 32 or show("wmall", data) != lower:
        raise WmallError("usage", f"{text!r} is mistyped: its checksum does not match; copy it again")
    return data
