"""End-to-end encrypted messages, kept by an explorer's mailbox service (docs/business/design/messages.md)."""

import os
import ssl
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from functools import cache
from itertools import groupby, product
from typing import Any, Literal

from blake3 import blake3
from cryptography.exceptions import InvalidSignature, InvalidTag
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PublicKey
from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey, X25519PublicKey

from .addresses import parse_account, show
from .client import Client
from .codec import derive, encode
from .delivery import SUITE, SealedAddress, address_key
from .errors import WmallError
from .explorer import Explorer
from .keys import Key
from .receipts import Executed
from .rpc import _InvalidRequestError, to_bytes, to_text

_MAX_TEXT = 4096
_SALT = 16
_MAX_COPIES = 3
_MAX_PAGES = 2000

Envelope = dict[str, Any]


@dataclass(frozen=True)
class Letter:
    """A message, opened. `author` is the sender itself, or the member of its staff that wrote."""

    id: str
    sender: str
    recipient: str
    author: str
    order: int | None
    sent_ms: int
    text: str | None
    """None if it was sealed to a key that the reader does not have."""
    is_verified: bool
    """Whether its key still signs for the sender. If not, the key was replaced, or the message is forged."""


def _address(account: str) -> str:
    return show("wmall", parse_account(account))


def _id(envelope: Envelope) -> bytes:
    fields = [bytes.fromhex(envelope["chain"])]
    fields += [parse_account(envelope[name]) for name in ("from", "to", "author")]
    fields += [encode("u64", envelope[name]) for name in ("order", "sent_ms")]
    return derive("message", b"".join(fields) + bytes.fromhex(envelope["digest"] + envelope["key"]))


def _copy(envelope: Envelope, salted: bytes, reader: bytes) -> str:
    return to_text(SUITE.encrypt(salted, X25519PublicKey.from_public_bytes(reader), info=_id(envelope)))


def _is_in(thread: int | str | None, envelope: Envelope) -> bool:
    """The service must not forge a message, or move it into another thread."""
    try:
        key = Ed25519PublicKey.from_public_bytes(bytes.fromhex(envelope["key"]))
        key.verify(to_bytes(envelope["signature"]), _id(envelope))
    except InvalidSignature:
        return False
    if isinstance(thread, str):
        return not envelope["order"] and _address(thread) in map(_address, (envelope["from"], envelope["to"]))
    return thread in (None, envelope["order"])


class Mailbox:
    """An account's mailbox at the explorer `url`. A `thread` is the number of an order, or an account's address.

    Staff name their `shop`, and read its orders' threads with its `address_secret`.
    """

    def __init__(
        self,
        url: str,
        client: Client,
        key: Key,
        *,
        shop: str | None = None,
        address_secret: bytes | None = None,
        tls: ssl.SSLContext | None = None,
    ) -> None:
        self._explorer = Explorer(url, key, tls)
        self._client = client
        self._key = key
        self._account = shop or key.address
        own = [secret for one in (key, *key.previous) for secret in (one.reader_secret(), one.address_secret())]
        self._secrets = [X25519PrivateKey.from_private_bytes(secret) for secret in (*own, address_secret) if secret]
        self._public = address_key(key.reader_secret())

    def register(self) -> Executed:
        """Turns messages on, by publishing the reader key."""
        return self._client.execute(self._key, {"private": {"register": {"key": self._public}}})

    def _reader(self, account: str) -> bytes:
        key: bytes | None = self._client.table_entry("private.readers", account)
        if key is None:
            raise WmallError("no_reader_key", "the recipient has not turned messages on")
        return key

    def _route(self, thread: int | str) -> tuple[Envelope, list[bytes]]:
        """Returns the parties of a new message, and the proven keys of its other readers."""
        if isinstance(thread, str):
            # A shop's managers read with its address secret.
            parties = {thread, self._account} - {self._key.address}
            shops = filter(None, (self._client.table_entry("mall.shops", party) for party in parties))
            shop_keys = filter(any, (shop["terms"]["address_key"] for shop in shops))
            return {"from": self._account, "to": thread, "order": 0}, [self._reader(thread), *shop_keys]

        order, _ = self._client.mall_order(thread)
        buyer = order["buyer"]
        merchant = order["merchant"]
        of_shop = list(filter(any, [self._client.shop(merchant)["terms"]["address_key"]]))
        others = [buyer] if of_shop else [buyer, merchant]
        readers = of_shop + [self._reader(other) for other in others if other != self._key.address]
        if buyer == self._key.address:
            return {"from": buyer, "to": merchant, "order": thread}, readers
        return {"from": merchant, "to": buyer, "order": thread}, readers

    def seal(self, thread: int | str, text: str) -> Envelope:
        """Seals a text of 1 to 4,096 bytes. Send it within ten minutes."""
        plain = text.strip().replace("\r\n", "\n").encode()
        if not 1 <= len(plain) <= _MAX_TEXT:
            raise WmallError("invalid", f"a message has 1 to {_MAX_TEXT} bytes")
        salted = os.urandom(_SALT) + plain
        envelope, readers = self._route(thread)
        envelope |= {
            "chain": self._client.chain_id,
            "author": self._key.address,
            "sent_ms": self._explorer.request("config")["time_ms"],
            "digest": blake3(salted).hexdigest(),
            "key": self._key.public.hex(),
        }
        # A manager that writes to another shop has no room for its own copy, and reads that of its shop.
        copies = [_copy(envelope, salted, reader) for reader in (self._public, *readers)[-_MAX_COPIES:]]
        return {**envelope, "signature": to_text(self._key.sign(_id(envelope))), "copies": copies}

    def send(self, envelope: Envelope) -> None:
        """Stores a message durably for both parties. Sending the same envelope again stores it once."""
        self._explorer.mail({"send": envelope})

    def _envelopes(self, thread: int | str | None) -> Iterator[Envelope]:
        named = None if thread is None else {"with" if isinstance(thread, str) else "order": thread}
        after = None
        for _ in range(_MAX_PAGES):
            page = self._explorer.mail({"list": {"account": self._account, "thread": named, "after": after}})
            own = (one for one in page["envelopes"] if one["order"] or _is_in(self._account, one))
            yield from (envelope for envelope in own if _is_in(thread, envelope))
            if (after := page["next"]) is None:
                return

    def _salted(self, envelope: Envelope) -> bytes | None:
        for secret, copy in product(self._secrets, envelope["copies"]):
            with suppress(InvalidTag, ValueError):
                salted = SUITE.decrypt(to_bytes(copy), secret, info=_id(envelope))
                if blake3(salted).hexdigest() == envelope["digest"]:
                    return salted
        return None

    def _was_signed(self, envelope: Envelope, account: str, author: str) -> bool:
        """Whether the key could sign for the sender at the message's time, on this chain or a predecessor."""
        signed = {"account": account, "author": author, "key": envelope["key"], "at_ms": envelope["sent_ms"]}
        try:
            chains = [self._client.chain_id, *self._client.query("members", "predecessors")]
            return envelope["chain"] in chains and self._client.query("members", {"signed": signed}) is True
        except _InvalidRequestError:
            # A validator of an older release does not know these queries.
            return False

    def read(self, thread: int | str | None = None) -> Iterator[Letter]:
        """Yields up to 100,000 messages of a thread or of all threads, newest first."""

        @cache
        def signs(account: str, author: str, key: str) -> bool:
            return self._client.query("members", {"signs": {"account": account, "author": author, "key": key}}) is True

        # An arbiter can get a message from both parties.
        for id, group in groupby(self._envelopes(thread), _id):
            same = list(group)
            salted = next(filter(None, map(self._salted, same)), None)
            sender, recipient, author = (_address(same[0][name]) for name in ("from", "to", "author"))
            text = salted[_SALT:].decode(errors="replace") if salted else None
            order = same[0]["order"] or None
            is_current = same[0]["chain"] == self._client.chain_id and signs(sender, author, same[0]["key"])
            is_verified = is_current or self._was_signed(same[0], sender, author)
            yield Letter(id.hex(), sender, recipient, author, order, same[0]["sent_ms"], text, is_verified)

    def disclose(self, order: int, arbiter: str) -> int:
        """Lets an arbiter read the messages that a disputed order has so far, and returns their number."""
        reader = self._reader(arbiter)
        count = 0
        for envelope in self._envelopes(order):
            if salted := self._salted(envelope):
                resealed = {**envelope, "copies": [_copy(envelope, salted, reader)]}
                self._explorer.mail({"disclose": {"account": self._account, "arbiter": arbiter, "envelope": resealed}})
                count += 1
        return count

    def contacts(self) -> dict[str, list[str]]:
        """Returns the lists `following` and `blocked`."""
        found = self._explorer.mail("contacts")
        return {name: list(map(_address, found[name])) for name in ("following", "blocked")}

    def relate(self, other: str, relation: Literal["follow", "block", "neutral"]) -> None:
        """Follows or blocks an account, or stops doing so."""
        self._explorer.mail({"relate": {"other": other, "relation": relation}})

    def followers(self, after: str | None = None) -> list[str]:
        """Returns up to 1,000 followers, after an account."""
        return list(map(_address, self._explorer.mail({"followers": {"after": after}})))

    def put_address(self, merchant: str, address: SealedAddress) -> None:
        """Stores a delivery address for a shop. Do this before placing its order."""
        self._explorer.mail({"put_address": {"merchant": merchant, "data": to_text(address.data)}})

    def address(self, order: int) -> bytes | None:
        """Returns the data for `open_address`, unless it is deleted."""
        data = self._explorer.mail({"address": {"order": order}})
        return None if data is None else to_bytes(data)

    def forget_address(self, order: int) -> bool:
        """Deletes the address of an order that is shipped or finished. Returns false if it was not stored."""
        return bool(self._explorer.mail({"forget_address": {"order": order}}))
