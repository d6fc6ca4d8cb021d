"""Fails over between validators. A negative response has no proof, so it needs F + 1 of them."""

import ssl
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from typing import Any, TypeVar

from .addresses import parse_id
from .codec import decode
from .errors import WmallError
from .generated import CertifiedCheckpoint, Checkpoint, FinalReceipt
from .light import LightClient
from .merkle import require
from .rpc import QUICK_CALL_S, Validator, to_bytes

T = TypeVar("T")
PAUSE_S = 0.2
_BEHIND = ("", "negotiating", "updating", "diverged", "forked")


@contextmanager
def untrusted() -> Iterator[None]:
    """Reports a response of the wrong shape as `corrupt`."""
    try:
        yield
    except (LookupError, TypeError, ValueError, AttributeError, OverflowError) as error:
        raise WmallError("corrupt", f"a validator's response is malformed: {error!r}") from error


class Lagging(WmallError):
    """The validator lacks state that the client has already seen."""

    def __init__(self, validator: Validator, why: str = "is lagging behind the other validators") -> None:
        super().__init__("unreachable", f"{validator.address} {why}")


@dataclass(frozen=True)
class Peer:
    """A validator that has just reported its status."""

    validator: Validator
    status: dict[str, Any]
    light: LightClient
    min_height: int
    """The highest checkpoint that the client had verified by then."""

    @property
    def is_behind(self) -> bool:
        """Whether the node reports that it lacks the current state, or is a follower that reaches no validator."""
        return self.status["state"] in _BEHIND or self.status["seat"] is None and self.status["connected"] == 0

    @property
    def current(self) -> Validator:
        """The validator for a read without a proof, which must not go back in time either."""
        if self.status["final_height"] < self.min_height:
            raise Lagging(self.validator)
        return self.validator

    def follow(self, epoch: int) -> None:
        """Verifies the ends of all epochs before `epoch`."""
        while (ended := len(self.light.ends)) < epoch:
            end = decode("CertifiedCheckpoint", to_bytes(self.validator.call("checkpoint", ended)))
            try:
                self.light.accept(end)
            except WmallError:
                # Another thread may have followed the chain further.
                if len(self.light.ends) == ended:
                    raise
            require(len(self.light.ends) > ended, f"the checkpoint is not the last one of epoch {ended}")

    def checkpoint(self, encoded: str) -> Checkpoint:
        """Verifies a checkpoint for a read of the state, which must not go back in time."""
        certified: CertifiedCheckpoint = decode("CertifiedCheckpoint", to_bytes(encoded))
        self.follow(certified["checkpoint"]["epoch"])
        if certified["checkpoint"]["sequence"] < self.min_height:
            raise Lagging(self.validator)
        return self.light.accept(certified)

    def receipt(self, encoded: str, transaction: str) -> FinalReceipt:
        """Verifies the proof of a transaction's receipt."""
        proof: FinalReceipt = decode("FinalReceipt", to_bytes(encoded))
        self.follow(proof["checkpoint"]["checkpoint"]["epoch"])
        self.light.check_receipt(proof, transaction)
        return proof


class Witnesses:
    """The validators that have given one kind of negative response."""

    def __init__(self) -> None:
        self._keys: dict[str, str] = {}
        self.suffice = False
        self.last: WmallError | None = None

    def add(self, peer: Peer, response: WmallError) -> None:
        """Counts a validator once, unless it is a follower or lags behind."""
        self.last = response
        if peer.status["seat"] is not None and not peer.is_behind and peer.status["epoch"] >= len(peer.light.ends):
            self._keys[peer.validator.address] = peer.status["key"]
        self.suffice = len(set(self._keys.values())) > peer.light.faults

    def error(self) -> WmallError | None:
        """Returns the response if enough validators agree, and otherwise an `unconfirmed` error that quotes it."""
        if self.suffice or self.last is None:
            return self.last
        return WmallError("unconfirmed", f"{self.last.message} (too few validators confirmed this; list more of them)")


class Network:
    """The validators of one chain."""

    def __init__(self, validators: Sequence[str], chain_id: str, token: str | None, ca_file: str | None) -> None:
        try:
            tls = ssl.create_default_context(cafile=ca_file)
        except OSError as error:
            raise WmallError("bad_config", f"{ca_file}: {error}") from error
        if not validators or isinstance(validators, str):
            raise WmallError("bad_config", "pass a list of the validators' RPC addresses")
        self.validators = [Validator(address, token, tls) for address in validators]
        self.chain = parse_id(chain_id)
        self._light: LightClient | None = None
        self._preferred = 0
        self._silent_until: dict[str, float] = {}

    def responsive(self, first: int) -> int:
        """Returns the first index from `first` on whose validator has not failed to respond in the last 30 s."""
        count = len(self.validators)
        for index in range(first, first + count):
            if self._silent_until.get(self.validators[index % count].address, 0) <= time.monotonic():
                return index
        return first

    def dial(self, index: int) -> Peer:
        """Fetches a validator's status, and verifies the epochs up to its own."""
        validator, height = self.validators[index % len(self.validators)], self._light.height if self._light else 0
        with untrusted():
            try:
                report = validator.call("status")
            except WmallError:
                self._silent_until[validator.address] = time.monotonic() + 30
                raise
            if report["chain"] != self.chain.hex():
                raise WmallError("bad_config", f"{validator.address} runs another chain, {report['chain']}")
            if self._light is None:
                light = LightClient(self.chain, to_bytes(validator.call("genesis", timeout=6 * QUICK_CALL_S)))
                self._light = self._light or light
            numbers = ("epoch", "block_time_ms", "height", "final_height", "connected", "validators")
            status = {name: int(report[name]) for name in numbers} | {"stalled_ms": int(report.get("stalled_ms", 0))}
            status["protocol"] = int((report.get("protocol") or {"current": 1})["current"])
            texts = {name: str(report[name]) for name in ("state", "key")}
            peer = Peer(validator, {**status, **texts, "seat": report["seat"]}, self._light, height)
            # A validator that cannot prove its epoch adds nothing to what the client knows.
            with suppress(WmallError):
                peer.follow(status["epoch"])
            return peer

    def inquire(self, request: Callable[[Peer], T], first: int | None = None) -> T:
        """Returns the first successful response to a request. Waits briefly for validators that lag."""
        first, deadline = self._preferred if first is None else first, time.monotonic() + QUICK_CALL_S
        while True:
            negative = {"not_found": Witnesses(), "refused": Witnesses()}
            errors: list[WmallError] = []
            for index in range(first, first + len(self.validators)):
                peer = None
                try:
                    peer = self.dial(index)
                    if peer.is_behind:
                        raise Lagging(peer.validator)
                    with untrusted():
                        response = request(peer)
                    self._preferred = index % len(self.validators)
                    return response
                except WmallError as error:
                    if error.code == "usage":
                        raise
                    if peer and error.code in negative:
                        negative[error.code].add(peer, error)
                    else:
                        errors.append(error)
            confirmed = [found.error() for found in negative.values() if found.suffice]
            if confirmed or time.monotonic() > deadline or not any(isinstance(error, Lagging) for error in errors):
                break
            time.sleep(PAUSE_S)
        invalid = [error for error in errors if error.code != "unreachable"]
        ranked = [*confirmed, *invalid, *(found.error() for found in negative.values()), *errors]
        raise next(error for error in ranked if error)
