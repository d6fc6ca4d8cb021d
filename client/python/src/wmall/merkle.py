"""Verifies Merkle paths and state proofs, as specified in docs/formats.md and chain/ledger/FORMAT.md."""

from collections.abc import Sequence

from blake3 import blake3

from .codec import decode
from .errors import WmallError
from .generated import AccountProof, KeyProof

Leaf = tuple[bytes, bytes]


def require(holds: bool, otherwise: str) -> None:
    """Raises `corrupt` unless a condition holds."""
    if not holds:
        raise WmallError("corrupt", f"cannot verify a validator's response: {otherwise}")


def _hash(*parts: bytes) -> bytes:
    return blake3(b"".join(parts)).digest()


def list_root(items: Sequence[bytes]) -> bytes:
    """Returns the root of RFC 9162's tree."""
    if len(items) <= 1:
        return _hash(b"\0", items[0]) if items else _hash()
    split = 1 << (len(items) - 1).bit_length() - 1
    return _hash(b"\1", list_root(items[:split]), list_root(items[split:]))


def is_included(root: bytes, item: bytes, index: int, count: int, path: Sequence[bytes]) -> bool:
    """Verifies a path as in RFC 9162, section 2.1.3.2."""
    if index >= count:
        return False
    node, last = _hash(b"\0", item), count - 1
    for sibling in path:
        if last == 0:
            return False
        if index & 1 or index == last:
            node = _hash(b"\1", sibling, node)
            while index and not index & 1:
                index, last = index >> 1, last >> 1
        else:
            node = _hash(b"\1", node, sibling)
        index, last = index >> 1, last >> 1
    return last == 0 and node == root


def _prefix(key: bytes, bits: int) -> int:
    return int.from_bytes(key) >> 256 - bits


def _inner(left: bytes, right: bytes) -> bytes:
    node = _hash(left, right)
    return bytes([node[0] & 127]) + node[1:]


def _subtree(depth: int, leaves: Sequence[Leaf]) -> bytes:
    if not leaves:
        return bytes(32)
    if len(leaves) == 1:
        node = _hash(leaves[0][0], _hash(leaves[0][1]))
        return bytes([node[0] | 128]) + node[1:]
    split = sum(1 for key, _ in leaves if not _prefix(key, depth + 1) & 1)
    return _inner(_subtree(depth + 1, leaves[:split]), _subtree(depth + 1, leaves[split:]))


def _verify(root: bytes, key: bytes, siblings: Sequence[bytes], leaves: Sequence[Leaf]) -> None:
    depth, keys = len(siblings), [found for found, _ in leaves]
    require(depth <= 256 and keys == sorted(set(keys)), "the state proof is malformed")
    require(all(_prefix(found, depth) == _prefix(key, depth) for found in keys), "the state proof is for another key")
    node = _subtree(depth, leaves)
    for at in reversed(range(depth)):
        node = _inner(siblings[at], node) if _prefix(key, at + 1) & 1 else _inner(node, siblings[at])
    require(node == root, "the state proof does not match the checkpoint")


def proven_value(root: bytes, key: bytes, encoded: bytes) -> bytes | None:
    """Returns the value at a state key, or None if the key is proven to be absent."""
    proof: KeyProof = decode("KeyProof", encoded)
    leaves = [proof["leaf"]] if proof["leaf"] else []
    _verify(root, key, proof["beside"], leaves)
    return dict(leaves).get(key)


def proven_page(root: bytes, start: bytes, encoded: bytes) -> tuple[list[Leaf], bytes | None]:
    """Returns an account's entries from the key `start` on, and the key at which the next page starts."""
    proof: AccountProof = decode("AccountProof", encoded)
    _verify(root, start, proof["beside"], proof["leaves"])
    depth, last = len(proof["beside"]), start[:16] + b"\xff" * 16
    following = _prefix(start, depth) + 1 << 256 - depth
    leaves = [leaf for leaf in proof["leaves"] if start <= leaf[0] <= last]
    return leaves, following.to_bytes(32) if following <= int.from_bytes(last) else None
