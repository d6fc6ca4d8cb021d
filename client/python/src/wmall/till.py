"""The calls of a shop's till. Each takes the shop's own reference, and counts once however often it is repeated."""

import secrets
import time
from dataclasses import dataclass, replace
from typing import Any
from urllib.parse import urlencode

from ._spellings import record_for_member
from .client import Client
from .codec import derive, encode
from .currencies import cost_of, show_coins
from .errors import WmallError
from .generated import BillsBill, BillsPayment, PointsCard, PointsChange, PointsEntry, PointsProgram
from .keys import Key, MemberSecret
from .receipts import Executed
from .sales import _CREDIT, _REDEEMED, SaleMovement, SalesReport, _movements

_GRACE_MS = 30_000
_MAX_PAGES = 1000
# Upper bounds for the transaction that collects a voucher.
_CLAIM_BYTES = 700
_CLAIM_ENTRIES = 6
_MAX_CLAIM_FEE_IN_AWARD_FEES = 8
# The kind of a `TillEntry` for each kind of movement that has one.
_ENTRY_KINDS = {
    "wallet": "paid",
    "awarded": "awarded",
    "redeemed": "redeemed",
    "reversed": "reversed",
    "restored": "credited",
    "credited": "credited",
}


@dataclass(frozen=True)
class Bill:
    """A request for units of POINT, or of the shop's points, and the time until which it can be paid."""

    merchant: str
    reference: str
    units: int
    in_points: bool
    until_ms: int


@dataclass(frozen=True)
class Voucher:
    """The points of a sale. Whoever has the seed can collect them."""

    merchant: str
    reference: str
    units: int
    seed: bytes


class MemberCard(PointsCard):
    """A member number's card, with its pending awards."""

    pending: int


@dataclass(frozen=True)
class TillEntry:
    """`kind` is `paid`, in units of POINT, or else `awarded`, `redeemed`, `reversed` or `credited`, in points."""

    kind: str
    reference: str
    units: int
    time_ms: int


@dataclass(frozen=True)
class TillReport:
    """What all tills of a shop have done, newest first."""

    totals: dict[str, int]
    entries: list[TillEntry]
    until_ms: int
    """The `since_ms` of the next report."""
    is_complete: bool
    """False if the validator's index may lack the start of the period."""


def code_link(url: str, chain_id: str, code: Bill | Voucher) -> str:
    """Returns the link that opens a bill or a voucher in the wallet of the explorer at `url`."""
    fields = {"m": code.merchant, "r": code.reference, "u": str(code.units)}
    if isinstance(code, Voucher):
        kind = "collect"
        fields["k"] = code.seed.hex()
    else:
        kind = "redeem" if code.in_points else "pay"
        fields["t"] = str(code.until_ms)
    return f"{url.rstrip('/')}/app/#{kind}?{urlencode({**fields, 'c': chain_id[:16]})}"


def _now_ms() -> int:
    return time.time_ns() // 1_000_000


def _identity(bill: Bill) -> BillsBill:
    return {"merchant": bill.merchant, "reference": bill.reference, "units": bill.units, "in_points": bill.in_points}


def _entry(movement: SaleMovement) -> TillEntry:
    units = movement.bill["units"] if movement.bill and movement.kind == "wallet" else movement.units
    return TillEntry(_ENTRY_KINDS[movement.kind], movement.reference, units, movement.time_ms)


class Till:
    """`key` belongs to the merchant of `points` or to its till staff, who need its `secret` for member numbers."""

    def __init__(self, chain: Client, key: Key, points: int | str, secret: MemberSecret | None = None) -> None:
        self.chain = chain
        self.program: PointsProgram = chain.table_entry("points.programs", chain.merchant(points))
        self._merchant = self.program["merchant"]
        self._asset = self.program["asset"]
        self._key = key
        self._secret = secret or key.member_secret()

    def _record(self, reference: str, change: PointsChange) -> Executed:
        entry: PointsEntry = {"reference": reference, "change": change}
        return self.chain.execute(self._key, {"points": {"record": {"merchant": self._merchant, "entries": [entry]}}})

    def new_bill(self, receipt: str, units: int, *, in_points: bool = False, valid_for_ms: int = 300_000) -> Bill:
        """Asks for units of POINT, or of the shop's points. Nothing is sent; show the bill's `code_link`.

        The bill gets a reference of its own, so tills can have equal receipt numbers.
        """
        reference = f"{receipt}#{self._key.address[-4:]}{secrets.token_hex(5)}"
        return self.bill(reference, units, in_points=in_points, valid_for_ms=valid_for_ms)

    def new_bill_in_shop_currency(self, receipt: str, amount: int, *, valid_for_ms: int = 300_000) -> Bill:
        """Like `new_bill`, for an amount in the shop's currency.

        A foreign currency is converted to POINT at the current exchange rate, and the bill's reference states the
        amount. Refunds return the POINT that was paid.
        """
        listed = self.chain.shop_currency(self._merchant)
        if listed is None:
            return self.new_bill(receipt, amount, valid_for_ms=valid_for_ms)

        currency = listed["currency"]
        stated = f"{receipt}[{currency['code']} {show_coins(amount, currency['decimals'])}]"
        return self.new_bill(stated, cost_of(amount, listed), valid_for_ms=valid_for_ms)

    def cancel(self, bill: Bill) -> BillsPayment | None:
        """Cancels a bill, and returns None. If a payment came first, returns that instead. Needs protocol 5."""
        try:
            self.chain.execute(self._key, {"mall": {"cancel_bill": {"bill": _identity(bill), "as_till": True}}})
        except WmallError as error:
            if error.result_name != "too_late_to_cancel":
                raise
            return self.await_payment(bill)
        return None

    def bill(self, reference: str, units: int, *, in_points: bool = False, valid_for_ms: int = 300_000) -> Bill:
        """Like `new_bill`, for a reference that is unique among all tills of the shop."""
        return Bill(self._merchant, reference, units, in_points, _now_ms() + valid_for_ms)

    def payment(self, bill: Bill) -> BillsPayment | None:
        """Returns the payment of a bill if it is proven final. None has no proof."""
        key = _identity(bill)
        query = {"payment": {"bill": {**key, "units": str(bill.units)}, "party": self._merchant}}
        return self.chain.table_entry("bills.payments", key) if self.chain.query("bills", query) else None

    def await_payment(self, bill: Bill) -> BillsPayment | None:
        """Returns the payment once it is proven final, or None once the bill has expired. Raises if neither is known."""
        while True:
            is_over = _now_ms() > bill.until_ms + _GRACE_MS
            try:
                if is_over and not self.chain.has_passed(bill.until_ms):
                    raise WmallError("timeout", "the chain has stalled, or this clock is fast")
                if (payment := self.payment(bill)) or is_over:
                    return payment
            except WmallError as error:
                if is_over or error.code in ("denied", "usage", "bad_config"):
                    raise
            time.sleep(0.5)

    def look_up(self, member: str) -> MemberCard:
        """Returns a member number's card and its pending awards, proven."""
        pending = self.chain.pending_points(self._asset, member, self._secret)
        return {**self.chain.card(self._asset, member, self._secret), "pending": pending}

    def award(self, reference: str, units: int, *, member: str | None = None, account: str | None = None) -> Executed:
        """Awards points to a member number or to a wallet."""
        return self.chain.award(
            self._key, self._asset, units, reference=reference, member=member, account=account, secret=self._secret
        )

    def voucher(self, reference: str, units: int) -> Voucher:
        """Awards points to whoever first scans the `code_link`. The same key and reference give the same voucher."""
        sale = encode("id", self.chain.chain_id) + encode("account", self._merchant) + encode("string", reference)
        seed = derive("voucher seed", self._key.sign(derive("voucher", sale)))
        award = self.award(reference, units, account=Key(seed).address)

        try:
            self._prepay_claim(Key(seed).address, award)
        except WmallError as error:
            # If the till cannot pay, the voucher is still valid, and its collector pays the fee.
            if error.result is None and error.code != "refused":
                raise
        return Voucher(self._merchant, reference, units, seed)

    def _prepay_claim(self, voucher: str, award: Executed) -> None:
        """On a chain with fees, gives a voucher the fee for collecting it, once."""
        events: list[Any] = list(award.events)
        paid = next((event["ledger"]["fee"] for event in events if "fee" in event.get("ledger", {})), None)
        reference = f"fee:{voucher}"
        earlier = {"reference": {"sender": self._key.address, "reference": reference}}
        if not paid or self.chain.query("payments", earlier):
            return

        # The estimate has no proof, so the award's proven fee sets the asset and bounds the amount.
        _, estimate = self.chain.fee_for(_CLAIM_BYTES, _CLAIM_ENTRIES)
        units = min(estimate, _MAX_CLAIM_FEE_IN_AWARD_FEES * paid["units"])

        # Twice the fee also covers the charge for the claim's work, or a rise in fees.
        if units > 0:
            self.chain.transfer(self._key, voucher, paid["asset"], 2 * units, reference=reference)

    def redeem(self, reference: str, units: int, member: str) -> Executed:
        """Spends points under a member number. A wallet redeems by paying a bill `in_points`."""

        def record(card: bytes) -> Executed:
            return self._record(reference + _REDEEMED, {"redeem": {"member": card, "units": units}})

        return record_for_member(self.chain.member(self._asset, member, self._secret), member, self._secret, record)

    def refund_redemption(self, reference: str) -> Executed:
        """Gives back all points that `redeem` has spent under this reference."""
        reference += _REDEEMED
        first = self.chain.query("points", {"entry": {"merchant": self._merchant, "reference": reference}})
        done = self.chain.transaction(first["transaction"]) if first else None
        action: Any = done.action if done and not done.result else None
        match action:
            case {"points": {"record": {"merchant": self._merchant, "entries": [entry]}}}:
                if entry["reference"] == reference and (spent := entry["change"].get("redeem")):
                    change: Any = {"award": {"customer": {"member": spent["member"]}, "units": spent["units"]}}
                    return self._record(_CREDIT + reference, change)
        raise WmallError("not_found", "no redemption has this reference")

    def refund(self, reference: str, sale: str, units: int | None = None) -> Executed:
        """Takes back points that `sale` has awarded, by default all that remain."""
        return self._record(reference, {"reverse": {"sale": sale, "units": units}})

    def refund_bill(self, reference: str, bill: Bill, units: int | None = None) -> Executed:
        """Refunds `units` of a paid bill, by default all that remain, in what was paid.

        POINT comes from the merchant's account, within this key's daily limit. Each part needs a `reference` of its
        own. Needs protocol 5, and protocol 6 for a till's POINT.
        """
        refund: Any = {"lines": [], "units": units, "restock": False, "reference": reference}
        return self.chain.execute(self._key, {"mall": {"refund_bill": {"bill": _identity(bill), "refund": refund}}})

    def note_cash(
        self, reference: str, sale: str, units: int, *, currency: str | None = None, is_refund: bool = False
    ) -> Executed:
        """Adds a payment or a refund in cash or by card to the record of `sale`. Needs protocol 6.

        Nothing moves on the ledger. `currency` is the code of a foreign currency.
        """
        note: Any = {"merchant": self._merchant, "sale": sale, "currency": currency, "units": units}
        note |= {"is_refund": is_refund, "reference": reference}
        return self.chain.execute(self._key, {"mall": {"note_cash": note}})

    def refund_payment(self, bill: Bill, units: int | None = None) -> Executed | None:
        """Refunds all or `units` of a paid bill, once, as the shop's points at their current rate.

        Returns None if the bill was refunded before. Deprecated: from protocol 6 on, `refund_bill` returns what was paid.
        """
        units = bill.units if units is None else units
        payment = self.payment(replace(bill, merchant=self._merchant))
        if not payment:
            raise WmallError("not_found", "no bill with this reference and amount has been paid")
        if units > bill.units:
            raise WmallError("usage", "a refund cannot exceed its payment")
        reference = _CREDIT + payment["transaction"]
        if self.chain.query("points", {"entry": {"merchant": self._merchant, "reference": reference}}):
            return None
        if not bill.in_points:
            rate = self.chain.table_entry("exchange.rates", self._merchant)
            if not rate:
                raise WmallError("not_found", "the merchant has not posted a rate")
            posted = rate["next"] if rate["next"] and rate["next"]["from_ms"] <= _now_ms() else rate["current"]
            units = int(units * 10 ** (self.program["decimals"] + 4) // posted["price"])
        return self.award(reference, units, account=payment["payer"])

    def read_sales(self, since_ms: int) -> SalesReport:
        """Reads what has become final after `since_ms`, as one validator reports it. Keep `until_ms` for the next day."""
        movements: list[SaleMovement] = []
        until_ms = since_ms
        before = None
        for _ in range(_MAX_PAGES):
            page = self.chain.activity(self._merchant, before)
            recent = [done for done in page.entries if done.time_ms > since_ms]
            until_ms = max([until_ms, *(done.time_ms for done in recent)])
            movements += [one for done in recent for one in _movements(done, self._merchant)]
            is_complete = len(recent) < len(page.entries) or (not page.next and page.first_indexed <= 1)
            if is_complete or not page.next:
                break
            before = page.next
        return SalesReport(movements, until_ms, is_complete)

    def close_day(self, since_ms: int) -> TillReport:
        """Deprecated: `read_sales` also has cash, refunds in POINT and the net takings."""
        report = self.read_sales(since_ms)
        entries = [_entry(one) for one in report.movements if one.kind in _ENTRY_KINDS]
        totals = {kind: sum(entry.units for entry in entries if entry.kind == kind) for kind in _ENTRY_KINDS.values()}
        return TillReport(totals, entries, report.until_ms, report.is_complete)
