"""Reads balances, assets, tables and histories, and verifies their proofs."""

import time
from collections.abc import Iterator
from dataclasses import dataclass
from functools import partial
from typing import Any, Literal

from ._spellings import canonical_id
from .addresses import parse_account, parse_id
from .codec import decode, derive, encode
from .errors import WmallError
from .generated import (
    TABLES,
    Checkpoint,
    CurrenciesCurrency,
    CurrenciesForeignCurrency,
    Holding,
    MallLine,
    MallOrder,
    MallPolicy,
    MallShop,
    PointsCard,
    Receipt,
    Unsigned,
)
from .keys import MemberSecret
from .merkle import Leaf, proven_page, proven_value, require
from .network import Network, Peer
from .receipts import Executed, Place, executed, transaction_id
from .rpc import QUICK_CALL_S, to_bytes

_PAGE = 100
_MAX_PARTIAL_PAGES = 100
_POLL_S = 0.5
_START = Place()


@dataclass(frozen=True)
class AssetInfo:
    """An asset. `supply` is in units."""

    id: int
    symbol: str | None
    name: str
    decimals: int
    issuer: str
    supply: int


@dataclass(frozen=True)
class Balance:
    """An account's units of one asset, at the checkpoint with this height."""

    asset: int
    units: int
    height: int


@dataclass(frozen=True)
class HistoryPage:
    """Up to 100 entries, oldest first, and the `start` of the next page."""

    entries: list[Executed]
    next: Place


@dataclass(frozen=True)
class ActivityPage:
    """Up to 100 entries, newest first, and the `before` of the next page. Their places have no position."""

    entries: list[Executed]
    next: Any
    first_indexed: int


def _table_prefix(module: int, name: str) -> bytes:
    return derive("table", encode("u16", module) + name.encode())


def table_key(table: str, key: Any) -> bytes:
    """Returns the state key of an entry in a table such as "members.members"."""
    if table not in TABLES:
        raise WmallError("usage", f"there is no table {table!r}; the tables are " + ", ".join(TABLES))
    module, name, layout, _ = TABLES[table]
    suffix = encode("u128", key)[::-1] if layout == "position" else derive("table entry", encode(layout, key))[:16]
    return _table_prefix(module, name)[:8] + b"wm-table" + suffix


def read_value(peer: Peer, key: bytes) -> tuple[bytes | None, Checkpoint]:
    """Returns the proven value at a state key, and the checkpoint that proves it."""
    view = peer.validator.call("stateProof", key.hex())
    checkpoint = peer.checkpoint(view["checkpoint"])
    return proven_value(checkpoint["state"], key, to_bytes(view["proof"])), checkpoint


def _read_page(account: bytes, start: bytes, peer: Peer) -> tuple[list[Leaf], bytes | None, int]:
    view = peer.validator.call("accountPage", account.hex(), start.hex())
    checkpoint = peer.checkpoint(view["checkpoint"])
    return *proven_page(checkpoint["state"], start, to_bytes(view["proof"])), checkpoint["sequence"]


def _unsigned(encoded: str | None) -> Unsigned | None:
    return decode("Transaction", to_bytes(encoded))["unsigned"] if encoded else None


def _read_transaction(id: str, peer: Peer) -> Executed:
    view = peer.validator.call("transaction", id, timeout=2 * QUICK_CALL_S)
    if not view["proof"]:
        raise WmallError("not_found", f"transaction {id} is not final yet")
    proof, unsigned = peer.receipt(view["proof"], id), _unsigned(view["transaction"])
    receipt, header = proof["receipt"], proof["header"]
    own_id = transaction_id(unsigned) if unsigned else derive("scheduled", receipt["events"][0]["data"]).hex()
    require(own_id == id, "the transaction does not match its receipt")
    return executed(receipt, Place(header["sequence"], proof["index"]), header["time"], unsigned)


def _list_history(subject: dict[str, str], start: Place, verify: bool, peer: Peer) -> list[Any]:
    """Returns the next entries. With `verify`, it passes over those that the token sees only in part."""
    place = {"height": start.height, "index": start.position}
    for _ in range(_MAX_PARTIAL_PAGES):
        view = peer.validator.call("history", subject, place, _PAGE, timeout=2 * QUICK_CALL_S)
        listed = view["entries"][:_PAGE]
        whole = [entry for entry in listed if not verify or not _is_partial(entry)]
        if whole or not listed:
            return whole
        place = {"height": listed[-1]["place"]["height"], "index": listed[-1]["place"]["index"] + 1}
    raise WmallError("denied", "the token sees these entries only in part, so they have no proof; pass verify=False")


def _is_partial(entry: Any) -> bool:
    """A whole entry has its transaction, or starts with the event from which a scheduled action's id derives."""
    if entry["transaction"]:
        return False
    events = decode("Receipt", to_bytes(entry["receipt"]))["events"]
    return not events or derive("scheduled", events[0]["data"]).hex() != str(entry["id"])


def _read_history(subject: dict[str, str], start: Place, verify: bool, peer: Peer) -> HistoryPage:
    entries: list[Executed] = []
    for entry in _list_history(subject, start, verify, peer):
        if verify:
            found = _read_transaction(str(entry["id"]), peer)
        else:
            receipt: Receipt = decode("Receipt", to_bytes(entry["receipt"]))
            at = Place(int(entry["place"]["height"]), int(entry["place"]["index"]))
            found = executed(receipt, at, int(entry["time_ms"]), _unsigned(entry["transaction"]))
        require(found.place >= start, "the history repeats a transaction")
        entries.append(found)
        start = Place(found.place.height, found.place.position + 1)
    # The validator's own `next` has no proof, and could move the cursor past future entries.
    return HistoryPage(entries, start)


def _read_activity(account: str, before: Any, peer: Peer) -> ActivityPage:
    page = peer.current.call("activity", {"account": account}, {"before": before}, _PAGE, timeout=2 * QUICK_CALL_S)
    entries = []
    for entry in page["entries"]:
        receipt: Receipt = decode("Receipt", to_bytes(entry["receipt"]))
        entries.append(executed(receipt, Place(entry["height"], 0), entry["time_ms"], _unsigned(entry["transaction"])))
    return ActivityPage(entries, page["next"], int(page["first_indexed"]))


def _has_passed(ms: int, peer: Peer) -> bool:
    status = peer.status
    has_quorum = 3 * status["connected"] > 2 * status["validators"]
    # An idle chain makes no blocks.
    if has_quorum and status["height"] == status["final_height"] and not status["stalled_ms"]:
        return bool(status["block_time_ms"] > ms or peer.validator.clock() * 1000 > ms + 25_000)
    return peer.checkpoint(peer.validator.call("checkpoint", None))["time"] > ms


class Reader:
    """The reading half of `Client`."""

    def __init__(self, network: Network) -> None:
        self._network = network
        self.chain_id: str = network.chain.hex()

    def _value(self, key: bytes, layout: Any) -> Any:
        value, _ = self._network.inquire(lambda peer: read_value(peer, key))
        return None if value is None else decode(layout, value)

    def table_entry(self, table: str, key: Any) -> Any:
        """Returns a proven entry of a table such as "members.members", or None if it is absent."""
        return self._value(table_key(table, key), TABLES[table][3])

    def _asset_id(self, asset: int | str) -> int:
        id: int | None = self.table_entry("ledger.symbols", asset.strip().upper()) if isinstance(asset, str) else asset
        if id is None:
            raise WmallError("not_found", f"no asset has the symbol {asset!r}")
        return id

    def asset(self, asset: int | str) -> AssetInfo:
        """Returns an asset by id or symbol, proven."""
        id = self._asset_id(asset)
        found = self._value(_table_prefix(0, "assets")[:16] + derive("table entry", encode("u32", id))[:16], "Asset")
        if found is None:
            raise WmallError("not_found", f"there is no asset {id}")
        terms = self.table_entry("ledger.asset-terms", id)
        symbol = terms["symbol"] if terms else None
        return AssetInfo(id, symbol, found["name"], found["decimals"], found["issuer"], found["supply"])

    def merchant(self, points: int | str) -> str:
        """Returns the address of the merchant whose points have this id or symbol, proven."""
        merchant: str | None = self.table_entry("points.merchants", self._asset_id(points))
        if merchant is None:
            raise WmallError("not_found", f"{points} is an asset, but not a merchant's points")
        return merchant

    def balance(self, account: str, asset: int | str) -> int:
        """Returns an account's units of an asset, proven."""
        key = parse_account(account)[:16] + derive("holding", encode("u32", self._asset_id(asset), "asset"))[:16]
        holding: Holding | None = self._value(key, "Holding")
        return holding["balance"] if holding else 0

    def balances(self, account: str) -> list[Balance]:
        """Returns all balances of an account by asset id, proven to be complete."""
        id, found = parse_account(account), []
        first = id[:16] + bytes(16)
        start: bytes | None = first
        while start:
            leaves, start, height = self._network.inquire(partial(_read_page, id, start))
            holdings: list[Holding] = [decode("Holding", value) for key, value in leaves if key != first]
            found += [Balance(holding["asset"], holding["balance"], height) for holding in holdings]
        return sorted(found, key=lambda balance: balance.asset)

    def member(self, points: int | str, number: str, secret: MemberSecret) -> bytes:
        """Returns what the chain sees of a member number, after checking that the secret is the current one.

        An email's letter case and thousands separators are ignored, unless this very spelling already has a card.
        """
        if self.table_entry("points.programs", self.merchant(points))["fingerprint"] != secret.fingerprint:
            raise WmallError("usage", f"this is not the member secret of {points}; `wmall points secret` saves it")

        typed = secret.member(number)
        canonical = canonical_id(number, secret)
        if typed == canonical:
            return typed

        position = self._position_of(points, typed)
        card = self.table_entry("points.cards", position) or {}
        debt = card.pop("debt", 0)
        if any(card.values()) or self.table_entry("points.pending-units", position):
            return typed

        # A late refund can put debt on an emptied card. That card must not hide the canonical one.
        is_only_card = debt and not self.table_entry("points.cards", self._position_of(points, canonical))
        return typed if is_only_card else canonical

    def _card_position(self, points: int | str, number: str, secret: MemberSecret) -> int:
        return self._position_of(points, self.member(points, number, secret))

    def _position_of(self, points: int | str, member: bytes) -> int:
        customer = derive("table entry", encode("PointsCustomer", {"member": member}))
        return self._asset_id(points) << 96 | int.from_bytes(customer[4:16])

    def pending_points(self, points: int | str, number: str, secret: MemberSecret) -> int:
        """Returns the units of a member number's awards that are still pending, proven."""
        return int(self.table_entry("points.pending-units", self._card_position(points, number, secret)) or 0)

    def activity(self, account: str, before: Any = None) -> ActivityPage:
        """Returns an account's newest transactions and scheduled actions, as one validator reports them."""
        return self._network.inquire(partial(_read_activity, parse_account(account).hex(), before))

    def has_passed(self, ms: int) -> bool:
        """Whether no further block can have a time up to `ms`, as one validator reports it."""
        return self._network.inquire(partial(_has_passed, ms))

    def card(self, points: int | str, number: str, secret: MemberSecret) -> PointsCard:
        """Returns the balance, debt and link of a member number, proven."""
        card: PointsCard | None = self.table_entry("points.cards", self._card_position(points, number, secret))
        return card or {"balance": 0, "debt": 0, "account": None, "forwarded": 0, "offered": None}

    def fee_for(self, size: int, new_entries: int) -> tuple[int, int]:
        """Returns the asset and units of the fee for a transaction that adds these entries. It has no proof."""
        fees = self._network.inquire(lambda peer: peer.current.call("parameters"))["fees"]
        return fees["asset"], fees["base"] + fees["per_byte"] * size + fees["per_leaf"] * new_entries

    def query(self, module: str, query: Any) -> Any:
        """Runs a module's query at one validator. The response is JSON, and has no proof."""
        return self._network.inquire(lambda peer: peer.current.call("query", module, query))

    def quote(self, sell: int | str, buy: int | str, units: int) -> int:
        """Returns the units that a conversion would yield now. The figure has no proof."""
        trade = {"from": self.merchant(sell), "to": self.merchant(buy), "units": str(units)}
        quoted = self.query("exchange", {"quote": {**trade, "at_ms": time.time_ns() // 1_000_000}})
        if not (isinstance(quoted, str) and quoted.isascii() and quoted.isdigit() and len(quoted) <= 20):
            raise WmallError("not_found", "there is no quote: a merchant has no rate, or the quantity is too large")
        return int(quoted)

    def _currency_entry(self, table: str, key: Any) -> Any:
        """Reads a table of protocol 5. Validators of an older release refuse to prove it to most tokens."""
        try:
            return self.table_entry(table, key)
        except WmallError as error:
            if error.code != "denied" or self._network.inquire(lambda peer: peer.status["protocol"] >= 5):
                raise
            return None

    def point_currency(self) -> CurrenciesCurrency | None:
        """Returns the currency of which one POINT is one unit, proven. None until a decision names it."""
        currency: CurrenciesCurrency | None = self._currency_entry("currencies.point-currency", None)
        return currency

    def _foreign_currency(self, code: str | None) -> CurrenciesForeignCurrency | None:
        listed: CurrenciesForeignCurrency | None = self.table_entry("currencies.foreign", code) if code else None
        return listed

    def shop_currency(self, merchant: str) -> CurrenciesForeignCurrency | None:
        """Returns the foreign currency of a merchant's prices and tills, proven. None means POINT."""
        return self._foreign_currency(self._currency_entry("mall.currencies", merchant))

    def gateway_currency(self, gateway: str) -> CurrenciesForeignCurrency | None:
        """Returns the foreign currency in which a gateway pays withdrawals, proven. None means that of POINT."""
        member = self.table_entry("members.members", gateway)
        funds = member and self._currency_entry("reserve.funds", member["id"])
        return self._foreign_currency(funds and funds["currency"])

    def shop(self, merchant: str) -> MallShop:
        """Returns the shop of the merchant with this address, proven."""
        shop: MallShop | None = self.table_entry("mall.shops", merchant)
        if shop is None:
            raise WmallError("not_found", f"{merchant} has no shop")
        return shop

    def shop_policy(self, merchant: str, *, in_shop_currency: bool = False) -> MallPolicy:
        """Returns a shop's delivery methods, locations and conditions, proven.

        The fees of a shop with a foreign currency are converted at the rate of the policy's last change, unless
        `in_shop_currency` is set.
        """
        is_foreign = in_shop_currency and self.shop_currency(merchant)
        table = "mall.foreign-policies" if is_foreign else "mall.policies"
        policy: MallPolicy | None = self.table_entry(table, merchant)
        return policy or {"methods": [], "locations": [], "verification": None, "second_level_bps": 0}

    def credit_rating(self, account: str, role: Literal["shop", "buyer"]) -> Any:
        """Returns an account's `score` with the inputs of its formula. It has no proof."""
        return self.query("mall", {f"{role}_rating": account})

    def order_notices(self, account: str, since_ms: int) -> Any:
        """Returns up to 256 changes of an account's orders since a time, newest first. They have no proof."""
        return self.query("mall", {"notices": {"account": account, "since_ms": since_ms}})

    def contributor(self, account: str) -> Any:
        """Returns an account's invitations, rewards in WMALL and monthly statements. They have no proof."""
        return self.query("growth", {"account": account})

    def search(
        self, text: str = "", *, category: str | None = None, merchant: str | None = None, start: int | None = None
    ) -> Any:
        """Returns a page of products as JSON, with `offers` and the `next` start. It has no proof."""
        search = {"text": text, "category": category, "merchant": merchant, "from": start}
        return self.query("mall", {"search": {**search, "at_ms": time.time_ns() // 1_000_000}})

    def mall_order(self, number: int) -> tuple[MallOrder, list[MallLine]]:
        """Returns an order of the mall and its lines, proven."""
        order, lines = self.table_entry("mall.orders", number), self.table_entry("mall.lines", number)
        if order is None or lines is None:
            raise WmallError("not_found", f"there is no order {number}")
        return order, lines

    def transaction(self, id: str) -> Executed:
        """Returns a final transaction, proven. Raises `not_found` if it is unknown or not final yet."""
        return self._network.inquire(partial(_read_transaction, parse_id(id).hex()))

    def history(
        self, account: str, start: Place = _START, *, scheduled: bool = False, verify: bool = True
    ) -> HistoryPage:
        """Returns an account's transactions from `start` on, or with `scheduled` its scheduled actions.

        Each entry is proven unless `verify` is false. A validator can omit entries; balances are always complete.
        A batch that a holder's or staff token sees only in part has no proof, so it appears only without `verify`.
        """
        subject = {"scheduled" if scheduled else "account": parse_account(account).hex()}
        return self._network.inquire(partial(_read_history, subject, Place(*start), verify))

    def subscribe(
        self, account: str, start: Place = _START, *, scheduled: bool = False, verify: bool = True
    ) -> Iterator[Executed]:
        """Yields the entries of `history`, and then new ones as they become final. Fails over without repeats."""
        while True:
            page = self.history(account, start, scheduled=scheduled, verify=verify)
            yield from page.entries
            start = page.next
            if not page.entries:
                time.sleep(_POLL_S)
