"""Delivery addresses, encrypted to a shop with HPKE (RFC 9180). A `Mailbox` or an S3 client stores them."""

from dataclasses import dataclass

from blake3 import blake3
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey, X25519PublicKey
from cryptography.hazmat.primitives.hpke import AEAD, KDF, KEM, Suite

from .addresses import parse_account
from .codec import derive
from .errors import WmallError
from .generated import MallOrder, MallShop

SUITE = Suite(KEM.X25519, KDF.HKDF_SHA256, AEAD.AES_128_GCM)
_MAX_ADDRESS = 1024


@dataclass(frozen=True)
class SealedAddress:
    """Store `data` as the object `name` in `bucket`, and then cite `digest` in the order."""

    bucket: str
    name: str
    data: bytes
    digest: bytes


def _info(buyer: str) -> bytes:
    return b"wmall 2026 address v1" + parse_account(buyer)


def _name(buyer: str, digest: bytes) -> str:
    return "addresses/" + derive("address name", parse_account(buyer) + digest).hex()


def address_key(secret: bytes) -> bytes:
    """Returns the public key of an address secret."""
    return X25519PrivateKey.from_private_bytes(secret).public_key().public_bytes_raw()


def seal_address(shop: MallShop, buyer: str, text: str) -> SealedAddress:
    """Encrypts the delivery address of the account `buyer` to a shop."""
    plain, terms = text.strip().encode(), shop["terms"]
    if not 1 <= len(plain) <= _MAX_ADDRESS or not terms["address_bucket"]:
        raise WmallError("usage", f"an address has 1 to {_MAX_ADDRESS} bytes, and needs a shop that takes addresses")
    try:
        data = SUITE.encrypt(plain, X25519PublicKey.from_public_bytes(terms["address_key"]), info=_info(buyer))
    except ValueError as error:
        raise WmallError("usage", "the shop's address key is invalid") from error
    digest = blake3(data).digest()
    return SealedAddress(terms["address_bucket"], _name(buyer, digest), data, digest)


def address_object(order: MallOrder) -> tuple[str, str] | None:
    """Returns the bucket and the name of an order's address, if it has one."""
    delivery = order["delivery"]
    return (delivery["bucket"], _name(order["buyer"], delivery["digest"])) if delivery else None


def open_address(order: MallOrder, data: bytes, secret: bytes) -> str:
    """Decrypts the object of an order's address with the merchant's `Key.address_secret()`."""
    if not order["delivery"] or blake3(data).digest() != order["delivery"]["digest"]:
        raise WmallError("corrupt", "this is not the address that the buyer signed for")
    try:
        plain = SUITE.decrypt(data, X25519PrivateKey.from_private_bytes(secret), info=_info(order["buyer"]))
    except (InvalidTag, ValueError) as error:
        raise WmallError("denied", "this secret does not open the address") from error
    return plain.decode(errors="replace")
