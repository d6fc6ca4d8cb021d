"""Receipts of one batch: signed, and then each verified alone from its bytes."""
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

from formats import check, digest, leaf, many, tree, u8, u16, u32, u64

KEY = Ed25519PrivateKey.from_private_bytes(many(7))
CLUSTER, DISK, INCARNATION = many(9, 16), 3, many(1, 16)


def receipt(slot): return many(2, 16) + u16(4) + u64(5) + many(6) + u8(slot) + many(6) + u32(4096)


def statement(root, cluster=CLUSTER, disk=DISK, incarnation=INCARNATION):
    return b"wmall.receipt.v2" + cluster + u32(disk) + incarnation + root


def verifies(data, signed, **of):
    """Whether a path and a signature, as they travel, are the disk's for a receipt."""
    node = leaf(data)
    for _ in range(3):
        if signed[0] == 0:
            signed = signed[1:]
            continue
        is_left, sibling, signed = signed[1], signed[2:34], signed[34:]
        node = digest(b"\1" + (sibling + node if is_left else node + sibling))
    try:
        KEY.public_key().verify(signed, statement(node, **of))
    except InvalidSignature:
        return False
    return True


leaves = [leaf(receipt(slot)) for slot in range(5)]
signature = KEY.sign(statement(tree(leaves)[0]))
signatures = []
for slot in range(5):
    path = [u8(1) + u8(is_left) + sibling for is_left, sibling in tree(leaves, slot)[1]]
    signatures.append(b"".join(path + [u8(0)] * (3 - len(path))) + signature)

# The program's own bytes have this hash, so the ones that are verified below are its own.
check("proto/src/receipt.rs", {"receipt": digest(receipt(2)), "signatures": digest(b"".join(signatures))})
for slot, signed in enumerate(signatures):
    assert verifies(receipt(slot), signed)
    assert not verifies(receipt(slot + 1), signed), "another receipt"
    assert not verifies(receipt(slot), signed[:2] + u8(signed[2] ^ 1) + signed[3:]), "a forged path"
    for other in ({"cluster": many(8, 16)}, {"disk": 4}, {"incarnation": many(2, 16)}):
        assert not verifies(receipt(slot), signed, **other), other
