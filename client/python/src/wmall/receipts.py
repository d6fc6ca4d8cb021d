"""Encodes actions and transactions, and decodes receipts."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple

from .codec import decode, derive, encode
from .errors import WmallError
from .generated import MODULES, RESULT_CODES, RESULT_NAMES, Action, Body, DecodedEvent, Receipt, Unsigned
from .keys import Key

_NAMES = {number: name for name, (number, _, _) in MODULES.items()}


class Place(NamedTuple):
    """A position in the chain: a block's height, and the position among its receipts."""

    height: int = 0
    position: int = 0


@dataclass(frozen=True)
class Executed:
    """A final transaction or scheduled action."""

    id: str
    place: Place
    time_ms: int
    result: int
    """0 for success."""
    fee: int
    events: list[DecodedEvent]
    """The events that this release can decode."""
    sender: str | None
    """None for a scheduled action."""
    action: Action | None
    """None for a scheduled action, and if this release cannot decode it."""

    @property
    def is_repeat(self) -> bool:
        """Whether an earlier transaction had used the reference, so that this one had no effect."""
        events: list[Any] = self.events
        entries = [event["points"] for event in events if "points" in event]
        is_repeated_entry = bool(entries) and all("repeated" in entry for entry in entries)
        return is_repeated_entry or any("repeated" in event.get("payments", event.get("bills", ())) for event in events)

    def error(self) -> WmallError | None:
        """Returns the error of a failed transaction."""
        return failure(self.result, self.id) if self.result else None


def failure(result: int, transaction: str | None = None, cause: str | None = None) -> WmallError:
    """Returns the error for a result code."""
    code, reason = RESULT_CODES.get(result, ("no_effect", f"result code {result}"))
    error = WmallError(code, cause or reason, transaction=transaction, result=result)
    error.result_name, error.hint = RESULT_NAMES.get(result, ("unknown", None))
    return error


def encode_action(action: Action) -> Body:
    """Encodes an action such as `{"payments": {"void": {"hold": 7}}}`."""
    if not isinstance(action, dict) or len(action) != 1 or (name := next(iter(action))) not in MODULES:
        raise WmallError("usage", "an action is a dict with one key, the module: " + ", ".join(MODULES))
    number, layout, _ = MODULES[name]
    return {"module": number, "payload": encode(layout, next(iter(action.values())), name)}


def _decode_known(module: int, data: bytes, *, is_event: bool) -> Any:
    if (name := _NAMES.get(module)) is None:
        return None
    _, action, event = MODULES[name]
    try:
        return {name: decode(event if is_event else action, data)}
    except WmallError:
        return None


def decode_action(body: Body) -> Action | None:
    """Decodes an action, or returns None if it is malformed or newer than this release."""
    action: Action | None = _decode_known(body["module"], body["payload"], is_event=False)
    return action


def transaction_id(unsigned: Unsigned) -> str:
    """Returns the id of a transaction, which is what its keys sign."""
    return derive("transaction", encode("Unsigned", unsigned)).hex()


def encode_transaction(unsigned: Unsigned, keys: Sequence[Key], *, draft: bool = False) -> bytes:
    """Signs and encodes a transaction. A draft has placeholder signatures, so it cannot execute."""
    message = bytes.fromhex(transaction_id(unsigned))
    ordered = sorted({key.public: key for key in keys}.values(), key=lambda key: key.public)
    signatures = [{"key": key.public, "signature": bytes(64) if draft else key.sign(message)} for key in ordered]
    return encode("Transaction", {"unsigned": unsigned, "signatures": signatures})


def executed(receipt: Receipt, place: Place, time_ms: int, unsigned: Unsigned | None) -> Executed:
    """Decodes a receipt and its transaction."""
    events = (_decode_known(event["module"], event["data"], is_event=True) for event in receipt["events"])
    return Executed(
        id=receipt["id"],
        place=place,
        time_ms=time_ms,
        result=receipt["code"],
        fee=receipt["fee"],
        events=[event for event in events if event],
        sender=unsigned["sender"] if unsigned else None,
        action=decode_action(unsigned["body"]) if unsigned else None,
    )
