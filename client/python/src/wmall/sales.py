"""One record per sale: what was paid by wallet and in cash, what was refunded, and the points."""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from .amounts import parse_amount
from .generated import BillsBill
from .receipts import Executed

# Starts the reference of an award that gives points back.
_CREDIT = "credit:"
# Leaves the reference itself to an award on the same receipt.
_REDEEMED = "#redeemed"
# Ends the reference of a bill in a foreign currency: its amount, the till, and ten random digits.
_STATED_AMOUNT = re.compile(r"\[([A-Z]{3}) (\d{1,14}(?:\.(\d{1,4}))?)\]#[a-z0-9]{4}[0-9a-f]{10}$")
_MONEY_KINDS = ("wallet", "cash", "wallet_refunded", "cash_refunded")
_POINT_KINDS = ("awarded", "reversed", "redeemed", "restored", "credited")


@dataclass(frozen=True)
class SaleMovement:
    """One change of a sale. Later releases may add kinds."""

    kind: str
    """`wallet`, `cash`, `wallet_refunded` or `cash_refunded`, in units of `currency`. Or else `awarded`, `reversed`,
    `redeemed`, `restored` or `credited`, in units of the shop's points."""
    sale: str
    """The sale's reference. For `credited`, it is the id of the transaction that paid the bill."""
    reference: str
    """The reference of the bill, the note or the entry itself."""
    units: int
    time_ms: int
    currency: str | None = None
    """The code of a foreign currency."""
    bill: BillsBill | None = None


@dataclass(frozen=True)
class SaleMoney:
    """Amounts of one currency, in units of 0.0001. `currency` is None for POINT, and `cash` includes cards."""

    currency: str | None
    wallet: int
    cash: int
    wallet_refunded: int
    cash_refunded: int

    @property
    def total(self) -> int:
        return self.wallet + self.cash

    @property
    def net(self) -> int:
        return self.total - self.wallet_refunded - self.cash_refunded


@dataclass(frozen=True)
class SalesReport:
    """What all tills of a shop have done, newest first."""

    movements: list[SaleMovement]
    until_ms: int
    """The `since_ms` of the next report."""
    is_complete: bool
    """False if the validator's index may lack the start of the period."""

    def _sum(self, kind: str, currency: str | None = None) -> int:
        return sum(one.units for one in self.movements if (one.kind, one.currency) == (kind, currency))

    @property
    def money(self) -> list[SaleMoney]:
        """The sums of each currency that occurs."""
        currencies = dict.fromkeys(one.currency for one in self.movements if one.kind in _MONEY_KINDS)
        return [SaleMoney(code, *(self._sum(kind, code) for kind in _MONEY_KINDS)) for code in currencies]

    @property
    def points(self) -> dict[str, int]:
        """The units of points, by kind."""
        return {kind: self._sum(kind) for kind in _POINT_KINDS}

    def of_sale(self, reference: str) -> "SalesReport":
        """Returns the record of one sale."""
        return SalesReport([one for one in self.movements if one.sale == reference], self.until_ms, self.is_complete)


def _of_bill(kind: str, bill: BillsBill, units: int, time_ms: int) -> SaleMovement:
    """States a part of a bill in the till's currency, to the nearest coin."""
    reference = bill["reference"]
    stated = None if bill["in_points"] else _STATED_AMOUNT.search(reference)
    if stated:
        coin = 10 ** (4 - len(stated[3] or ""))
        units = (2 * units * parse_amount(stated[2], 4) + bill["units"] * coin) // (2 * bill["units"] * coin) * coin
    return SaleMovement(kind, reference, reference, units, time_ms, stated[1] if stated else None, bill)


def _of_entry(entry: Any, units: int, time_ms: int) -> SaleMovement:
    reference = entry["reference"].removesuffix(_REDEEMED)
    sale = reference
    match entry["change"]:
        case {"redeem": _}:
            kind = "redeemed"
        case {"award": _} if reference.startswith(_CREDIT):
            kind = "credited" if reference == entry["reference"] else "restored"
            sale = re.sub(r"#after-\d+$", "", reference.removeprefix(_CREDIT))
        case {"award": _}:
            kind = "awarded"
        case change:
            kind = "reversed"
            sale = change.get("reverse", {}).get("sale", reference)
    return SaleMovement(kind, sale, reference, units, time_ms)


def _movements(done: Executed, merchant: str) -> Iterator[SaleMovement]:
    action: Any = None if done.result or done.is_repeat else done.action
    events: list[Any] = done.events
    outcomes = [event["points"] for event in events if "points" in event]

    match action:
        case {"bills": {"pay": {"bill": bill}}} if bill["merchant"] == merchant:
            yield _of_bill("redeemed" if bill["in_points"] else "wallet", bill, bill["units"], done.time_ms)
        case {"mall": {"refund_bill": {"bill": bill}}} if bill["merchant"] == merchant:
            kind, module, name = ("restored", "points", "recorded")
            if not bill["in_points"]:
                kind, module, name = ("wallet_refunded", "ledger", "transfer")
            for event in events:
                if name in event.get(module, {}):
                    yield _of_bill(kind, bill, event[module][name]["units"], done.time_ms)
        case {"mall": {"note_cash": note}} if note["merchant"] == merchant:
            kind = "cash_refunded" if note["is_refund"] else "cash"
            yield SaleMovement(kind, note["sale"], note["reference"], note["units"], done.time_ms, note["currency"])
        case {"points": {"redeem": sale}} if sale["merchant"] == merchant:
            yield SaleMovement("redeemed", sale["reference"], sale["reference"], sale["units"], done.time_ms)
        case {"points": {"record": record}} if record["merchant"] == merchant:
            for entry, outcome in zip(record["entries"], outcomes, strict=True):
                if "recorded" in outcome:
                    yield _of_entry(entry, outcome["recorded"]["units"], done.time_ms)
