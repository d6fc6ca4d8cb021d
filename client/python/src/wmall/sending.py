"""Executes an action at most once, even when other processes use the same key.

Each attempt takes a random nonce lane. If another transaction wins the nonce, the action is signed again, but only
after a checkpoint proves that the first attempt has not executed and no longer can. A rejection is no such proof:
the validator that sent it still has the signed transaction.
"""

import hmac
import itertools
import os
import secrets
import time
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial

from .addresses import parse_account
from .codec import decode, derive
from .errors import WmallError
from .generated import Body, CertifiedCheckpoint, Checkpoint, Header, Unsigned
from .keys import Key
from .merkle import list_root, require
from .network import PAUSE_S, Lagging, Network, Peer, Witnesses, untrusted
from .reader import read_value
from .receipts import Executed, Place, encode_transaction, executed, transaction_id
from .rpc import QUICK_CALL_S, to_bytes, to_text

_VALID_MS = 120_000
_MAX_VALID_MS = 86_400_000
_MAX_TRANSACTION = 66 << 10
_FAILOVER_S = 15
_WAIT_MS = 1000
_BLOCK_PAGE = 16
# The last of the 16 lanes is reserved for the validators' system transactions.
_LANES = 15
_SLOTS = 1 << 16
_counter = itertools.count()
_slot_key = secrets.token_bytes(32)


def _next_slot() -> int:
    """Returns the remainder of the next expiry time. It gives equal payments different ids.

    A secret permutation hides the counter, which would link the accounts of one process. A fork gets another one.
    """
    left, right = divmod(next(_counter) % _SLOTS, 256)
    for step in range(10):
        left, right = right, left ^ hmac.digest(_slot_key, f"{os.getpid()} {step} {right}".encode(), "sha256")[0]
    return left * 256 + right


@dataclass(frozen=True)
class _Attempt:
    unsigned: Unsigned
    encoded: str
    id: str
    anchor: CertifiedCheckpoint | None
    """A checkpoint that existed before the transaction did. Not verified yet."""


def _prepare(chain: bytes, keys: Sequence[Key], body: Body, peer: Peer) -> _Attempt:
    call, lane, anchor = peer.validator.call, secrets.randbelow(_LANES), None
    with suppress(WmallError):
        anchor = decode("CertifiedCheckpoint", to_bytes(call("checkpoint", None)))
    now = time.time_ns() // 1_000_000
    earliest = min(max(now, peer.status["block_time_ms"]), now + _MAX_VALID_MS) + _VALID_MS
    nonce = int(call("account", keys[0].address, None)["nonces"][lane])
    require(0 <= nonce < 1 << 64, "the nonce is out of range")
    unsigned: Unsigned = {
        "version": 1,
        "chain": chain,
        "sender": keys[0].address,
        "lane": lane,
        "nonce": nonce,
        "valid_until_ms": earliest + (_next_slot() - earliest) % _SLOTS,
        "max_fee": 0,
        "fee_payer": keys[1].address if len(keys) > 1 else None,
        "signatures": len({key.public for key in keys}),
        "body": body,
    }
    # A validator simulates with a sponsor only if that has signed. The draft has expired, so it cannot execute.
    draft = encode_transaction({**unsigned, "valid_until_ms": 0}, keys, draft=len(keys) == 1)
    if len(draft) > _MAX_TRANSACTION:
        raise WmallError("usage", f"the transaction has {len(draft)} bytes, but the limit is {_MAX_TRANSACTION}")
    unsigned["max_fee"] = min(2 * abs(int(call("estimate", to_text(draft))["fee"])), (1 << 64) - 1)
    return _Attempt(unsigned, to_text(encode_transaction(unsigned, keys)), transaction_id(unsigned), anchor)


def _is_absent(peer: Peer, id: str, first: int, last: Checkpoint) -> bool:
    """Whether no block from `first` up to the verified checkpoint `last` has a receipt with this id."""
    height, expected = last["sequence"], last["block"]
    while height >= first:
        count = min(_BLOCK_PAGE, height - first + 1)
        blocks = peer.validator.call("blocks", height + 1 - count, count)
        require(len(blocks) == count, "the validator returned fewer blocks than requested")
        for block in reversed(blocks):
            encoded, ids = to_bytes(block["header"]), [bytes.fromhex(id) for id in block["transactions"]]
            header: Header = decode("Header", encoded)
            is_listed = len(ids) == header["count"] and list_root(ids) == header["transactions"]
            require(derive("block", encoded) == expected and is_listed, f"block {height} is not part of the chain")
            if bytes.fromhex(id) in ids:
                return False
            height, expected = height - 1, header["parent"]
    return True


def _is_void(peer: Peer, attempt: _Attempt) -> bool:
    """Whether it is proven that the attempt has not executed and never will."""
    unsigned = attempt.unsigned
    account, checkpoint = read_value(peer, parse_account(unsigned["sender"])[:16] + bytes(16))
    if (decode("Account", account)["nonces"][unsigned["lane"]] if account else 0) <= unsigned["nonce"]:
        return checkpoint["time"] > unsigned["valid_until_ms"]
    first = 1
    if attempt.anchor:
        peer.light.check_signatures(attempt.anchor)
        anchor = attempt.anchor["checkpoint"]
        # Retired validators could sign an anchor beyond the end of their epoch, and hide later blocks.
        ends = peer.light.ends[anchor["epoch"] : anchor["epoch"] + 1]
        first = min(known["sequence"] for known in [anchor, *ends]) + 1
    return _is_absent(peer, attempt.id, first, checkpoint)


def _await_outcome(peer: Peer, attempt: _Attempt, until: float) -> Executed | None:
    """Returns the proven receipt, or None if the attempt is void. Raises an error if it learns neither in time."""
    while (left := until - time.monotonic()) > 0:
        try:
            wait_ms = min(_WAIT_MS, int(left * 1000))
            view = peer.validator.call("wait", attempt.id, "final", wait_ms, timeout=wait_ms / 1000 + QUICK_CALL_S)
            proof = peer.receipt(view["proof"], attempt.id)
            header = proof["header"]
            place = Place(header["sequence"], proof["index"])
            return executed(proof["receipt"], place, header["time"], attempt.unsigned)
        except WmallError as error:
            if error.code not in ("timeout", "not_found"):
                raise
        with suppress(WmallError):
            if _is_void(peer, attempt):
                return None
        time.sleep(PAUSE_S)
    raise WmallError("timeout", "the validator has not proven the transaction")


class _Delivery:
    """Sends one attempt to the validators in turn."""

    def __init__(self, attempt: _Attempt) -> None:
        self.attempt = attempt
        self.is_taken = False
        """Whether a validator has accepted the transaction, or may have."""
        self.is_busy = False
        self.rejecting = Witnesses()
        self.declining = Witnesses()

    def submit(self, peer: Peer) -> bool:
        """Returns whether the outcome is worth waiting for at this validator."""
        try:
            with untrusted():
                response = peer.validator.call("submit", [self.attempt.encoded])[0]
                reason, code, is_temporary = response["refused"], response["code"], response["retry_after_ms"]
        except WmallError as error:
            if error.code == "denied":
                raise
            if error.code != "refused":
                # Perhaps only the response was lost.
                self.is_taken = True
                raise
            reason, code, is_temporary = error.message, None, True
        # A used nonce needs the proof that lets the action be signed again.
        if reason is None or code == "nonce_used":
            self.is_taken = True
            return True
        self.declining.add(peer, WmallError("refused", str(reason)))
        if is_temporary is None:
            self.rejecting.add(peer, WmallError("refused", str(reason)))
        else:
            self.is_busy = True
        return self.is_taken

    def run(self, network: Network, home: int, deadline: float) -> Executed | None:
        """Returns the proven receipt, or None if the attempt is void."""
        count, last = len(network.validators), WmallError("timeout", "the time was over before sending")
        waits = 0
        for tries in itertools.count():
            is_round_over = tries > 0 and tries % count == 0
            is_rejected = self.rejecting.suffice or is_round_over and not self.is_busy
            if time.monotonic() >= deadline or is_rejected and not self.is_taken:
                break
            self.is_busy &= not is_round_over
            try:
                peer = network.dial(home + tries)
                # A node that has just lost its seat can no longer relay, so followers come last.
                if peer.is_behind and tries < count or peer.status["seat"] is None and tries + 1 < count:
                    self.is_busy = True
                    raise Lagging(peer.validator) if peer.is_behind else Lagging(peer.validator, "has no seat")
                if self.submit(peer):
                    until, waits = min(deadline, time.monotonic() + (_FAILOVER_S << min(waits, 4))), waits + 1
                    with untrusted():
                        return _await_outcome(peer, self.attempt, until)
            except WmallError as error:
                last = error
            if self.is_taken or self.is_busy:
                time.sleep(PAUSE_S)
        if self.is_taken:
            failure = WmallError("timeout", f"transaction {self.attempt.id} is not final yet, and may still execute")
        else:
            failure = self.rejecting.error() or self.declining.error() or last
        if self.is_taken or failure.code == "unconfirmed":
            failure.transaction, failure.in_doubt_until_ms = self.attempt.id, self.attempt.unsigned["valid_until_ms"]
        raise failure


def execute(network: Network, keys: Sequence[Key], body: Body, timeout: float) -> Executed:
    """Signs and sends `body` for the first key's account. A second key pays the fee."""
    deadline, home = time.monotonic() + timeout, parse_account(keys[0].address)[0]
    while True:
        attempt = network.inquire(partial(_prepare, network.chain, keys, body), network.responsive(home))
        if outcome := _Delivery(attempt).run(network, network.responsive(home), deadline):
            return outcome
        if time.monotonic() >= deadline:
            raise WmallError("refused", "not executed: other transactions of this account kept taking its nonce")
