"""The notation of docs/formats.md, for the second implementations beside this file. `make vectors` runs them.

They follow that text alone. Each computes its vectors, and fails unless the file that pins them has the same.
"""
import struct
import sys
from pathlib import Path

from blake3 import blake3

ROOT = Path(__file__).resolve().parents[2]


def u8(n): return struct.pack("<B", n)
def u16(n): return struct.pack("<H", n)
def u32(n): return struct.pack("<I", n)
def u64(n): return struct.pack("<Q", n)
def many(byte, count=32): return bytes([byte]) * count
def sized(data): return u64(len(data)) + data
def listed(items): return u64(len(items)) + b"".join(items)
def digest(data): return blake3(data).digest()
def derive(context, data): return blake3(data, derive_key_context=context).digest()
def leaf(data): return digest(b"\0" + data)


def tree(leaves, number=0):
    """The root of RFC 9162 over these leaves, and the siblings of one of them from its own up: (is left, hash)."""
    if len(leaves) == 1:
        return leaves[0], []
    half = 1 << (len(leaves) - 1).bit_length() - 1
    left, left_path = tree(leaves[:half], number)
    right, right_path = tree(leaves[half:], number - half)
    path = left_path + [(0, right)] if number < half else right_path + [(1, left)]
    return digest(b"\1" + left + right), path


def check(path, vectors):
    """Ends with an error unless the file has each of these vectors in hexadecimal."""
    text = (ROOT / path).read_text()
    missing = [f"{name}: {value.hex()}" for name, value in vectors.items() if value.hex() not in text]
    if missing:
        sys.exit("\n".join([f"{path} lacks:"] + missing))
    print(f"{path}: {len(vectors)} vectors agree")
