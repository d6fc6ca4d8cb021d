"""Computes the test vector of proto/snapshot/README.md from the specification alone."""

import base64
import hashlib
import struct
from pathlib import Path

from blake3 import blake3


def u64(number):
    return struct.pack("<Q", number)


def string(text):
    return u64(len(text)) + text.encode()


def block_id(block):
    leaf = blake3(b"\0" + blake3(block).digest()).digest()
    return blake3(b"wmall.file.v1" + u64(len(block)) + struct.pack("<I", 4 << 20) + leaf).digest()


def entry(path, kind, fields=b""):
    assert int.from_bytes(blake3(path.encode()).digest()[:2], "little") % 1024, "the entry would end a page"
    return string(path) + struct.pack("<I", kind) + fields


hello = b"\1" + u64(5) + hashlib.sha256(b"hello").digest() + u64(1) + block_id(b"hello")
entries = [entry("db", 0), entry("db/empty", 0), entry("db/run", 1, hello), entry("db.link", 2, string("db/run"))]
page = u64(len(entries)) + b"".join(entries)
root = b"wmall snapshot 1\n" + u64(1) + block_id(page) + string("db") + u64(1) + u64(5) + u64(5 * 512)

cid = "b" + base64.b32encode(bytes.fromhex("018180c0011e20") + block_id(root)).decode().lower().rstrip("=")
assert cid in (Path(__file__).parents[2] / "proto/snapshot/README.md").read_text(), cid
