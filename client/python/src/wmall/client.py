"""The client: the reads of `Reader`, and the calls that send transactions."""

import time
from collections.abc import Sequence
from typing import Any

from blake3 import blake3

from ._spellings import record_for_member
from .delivery import SealedAddress, address_key
from .errors import WmallError
from .generated import (
    Action,
    ContractsCall,
    ContractsFunds,
    MallConversion,
    MallListing,
    MallPriceChange,
    MallPurchase,
    MallStep,
    MallTarget,
    MallTerms,
    MarketSide,
    MarketTerms,
    PaymentsNote,
    PointsCustomer,
    PointsEntry,
)
from .keys import Key, MemberSecret
from .network import Network
from .reader import Reader
from .receipts import Executed, encode_action, failure
from .sending import execute


class Client(Reader):
    """A client of one chain. It holds no connection, and threads may share it.

    `validators` are RPC addresses. `chain_id` is the hash of the genesis, and the only thing that the client trusts.
    Validators on other machines need a `token`, and a `ca_file` if their certificates are private. `timeout` limits
    the wait for a transaction, in seconds. Quantities are whole numbers of an asset's smallest unit.
    """

    def __init__(
        self,
        validators: Sequence[str],
        chain_id: str,
        *,
        token: str | None = None,
        ca_file: str | None = None,
        timeout: float = 60,
    ) -> None:
        super().__init__(Network(validators, chain_id, token, ca_file))
        self._timeout = timeout

    def execute(self, key: Key, action: Action, *, sponsor: Key | None = None) -> Executed:
        """Executes any module's action at most once, and returns its proven receipt. A sponsor pays the fee.

        Raises `WmallError` if the action fails. If the error has `in_doubt_until_ms`, the action may still execute.
        """
        keys = [key, sponsor] if sponsor and sponsor.address != key.address else [key]
        outcome = execute(self._network, keys, encode_action(action), self._timeout)
        if error := outcome.error():
            raise error
        return outcome

    def transfer(
        self, key: Key, to: str, asset: int | str, units: int, *, memo: str = "", reference: str = ""
    ) -> Executed:
        """Transfers units. With a reference, repeating the call pays only once."""
        note: PaymentsNote = {"memo": memo, "reference": reference}
        id = self._asset_id(asset)
        return self.execute(key, {"payments": {"transfer": {"asset": id, "to": to, "units": units, "note": note}}})

    def award(
        self,
        key: Key,
        points: int | str,
        units: int,
        *,
        reference: str,
        account: str | None = None,
        member: str | None = None,
        secret: MemberSecret | None = None,
    ) -> Executed:
        """Awards points for the sale `reference`, once, to an account or a member number.

        `key` belongs to the merchant or its till. A till needs the merchant's `secret` for member numbers.
        """

        def record(customer: PointsCustomer) -> Executed:
            entry: PointsEntry = {"reference": reference, "change": {"award": {"customer": customer, "units": units}}}
            return self.execute(key, {"points": {"record": {"merchant": self.merchant(points), "entries": [entry]}}})

        if account is not None and member is None:
            return record({"account": account})
        if member is None or account is not None:
            raise WmallError("usage", "pass either `account` or `member`")

        secret = secret or key.member_secret()
        return record_for_member(self.member(points, member, secret), member, secret, lambda id: record({"member": id}))

    def convert(
        self, key: Key, sell: int | str, buy: int | str, units: int, *, at_least: int, reference: str = ""
    ) -> Executed:
        """Converts units of one merchant's points to `at_least` units of another's, or fails with `slippage`."""
        seller, buyer = self.merchant(sell), self.merchant(buy)
        return self.execute(
            key,
            {
                "exchange": {
                    "convert": {"from": seller, "to": buyer, "units": units, "limit": at_least, "reference": reference}
                }
            },
        )

    def claim_dividends(self, key: Key) -> Executed:
        """Pays the dividends that the key's WMALL has earned."""
        return self.execute(key, {"equity": "claim"})

    def place_order(
        self,
        key: Key,
        side: MarketSide,
        asset: int | str,
        units: int,
        *,
        price: int,
        valid_for_ms: int = 86_400_000,
        reference: str = "",
    ) -> Executed:
        """Places a limit order. `price` is in 0.00000001 POINT for one whole WMALL or point."""
        id = self._asset_id(asset)
        terms: MarketTerms = {"asset": id, "side": side, "units": units, "price": price, "commission": None}
        return self.execute(
            key, {"market": {"place": {"terms": terms, "valid_for_ms": valid_for_ms, "reference": reference}}}
        )

    def cancel_order(self, key: Key, order: int) -> Executed:
        """Cancels what is left of an order. The query `orders` of `market` lists an account's orders."""
        return self.execute(key, {"market": {"cancel": {"order": order}}})

    def vote(self, key: Key, proposal: int, *, approves: bool) -> Executed:
        """Votes on a proposal, in place of an earlier vote."""
        return self.execute(key, {"gov": {"vote": {"proposal": proposal, "approves": approves}}})

    def open_shop(self, key: Key, *, address_bucket: str = "", referral_bps: int = 0, earn: int = 0) -> Executed:
        """Opens the merchant's shop and pays its stake, or replaces its terms. `earn` is in units of points per POINT."""
        terms: MallTerms = {
            "address_key": address_key(key.address_secret()),
            "address_bucket": address_bucket,
            "referral_bps": referral_bps,
            "earn": earn,
        }
        return self.execute(key, {"mall": {"open": terms}})

    def list_products(
        self, key: Key, products: list[MallListing], *, merchant: str | None = None, currency: str | None = None
    ) -> Executed:
        """Adds or changes up to 64 products. Finance staff must name the `merchant`.

        A shop with a foreign currency needs its code as `currency`, in which the prices then are.
        """
        merchant = merchant or key.address
        if currency is None:
            return self.execute(key, {"mall": {"list": {"merchant": merchant, "products": products}}})

        change: MallPriceChange = {"products": products}
        return self.execute(
            key, {"mall": {"in_currency": {"currency": currency, "merchant": merchant, "change": change}}}
        )

    def quote_order(
        self, merchant: str, lines: Sequence[tuple[str, int]], *, method: str = "", coupon: str = ""
    ) -> dict[str, Any]:
        """Returns an order's `total` and its parts without a proof, or raises the error of its method or coupon."""
        quote = {
            "merchant": merchant,
            "lines": [{"sku": sku, "quantity": quantity} for sku, quantity in lines],
            "choices": {"method": method, "coupon": coupon},
            "at_ms": time.time_ns() // 1_000_000,
        }
        response = self.query("mall", {"quote": quote})
        if "rejected" in response:
            raise failure(response["rejected"]["code"])
        units = {name: int(response["charges"][name]) for name in ("goods", "discount", "delivery_fee")}
        return {**response["charges"], **units, "total": units["goods"] - units["discount"] + units["delivery_fee"]}

    def accept_invitation(self, key: Key, referrer: str) -> Executed:
        """Makes the sender of an invitation the referrer of all the key's orders, for good."""
        return self.execute(key, {"growth": {"accept": {"referrer": referrer}}})

    def claim_wmall(self, key: Key) -> Executed:
        """Pays the WMALL that the key's account has earned from fees."""
        return self.execute(key, {"growth": "claim"})

    def buy(
        self,
        key: Key,
        merchant: str,
        lines: Sequence[tuple[str, int]],
        *,
        max_total: int,
        min_return_days: int = 0,
        convert: Sequence[MallConversion] = (),
        address: SealedAddress | None = None,
        referrer: str | None = None,
        reference: str = "",
        method: str = "",
        coupon: str = "",
    ) -> int:
        """Orders quantities of SKUs, and returns the order's number. With a reference, a retry returns the same one."""
        purchase: MallPurchase = {
            "merchant": merchant,
            "lines": [{"sku": sku, "quantity": quantity} for sku, quantity in lines],
            "max_total": max_total,
            "min_return_days": min_return_days,
            "convert": list(convert),
            "address": address.digest if address else None,
            "referrer": referrer,
            "reference": reference,
        }
        action: Action = {"mall": {"place": purchase}}
        if method or coupon:
            action = {"mall": {"checkout": {"purchase": purchase, "choices": {"method": method, "coupon": coupon}}}}
        events = self._first_events(key, action)
        return int(next(event["mall"]["order"]["order"] for event in events if "mall" in event))

    def update_order(self, key: Key, order: int, step: MallStep) -> Executed:
        """Takes a step for an order of the mall, such as "accept" or {"ship": {"tracking": ""}}."""
        return self.execute(key, {"mall": {"update": {"order": order, "step": step}}})

    def bid(
        self, key: Key, product: str, units: int, *, keyword: str | None = None, merchant: str | None = None
    ) -> Executed:
        """Bids units of WMALL to advertise a product code in the next period, with a keyword or else a banner."""
        target: MallTarget = "banner" if keyword is None else {"keyword": keyword}
        shop = merchant or key.address
        return self.execute(
            key, {"mall": {"bid": {"merchant": shop, "target": target, "product": product, "units": units}}}
        )

    def _first_events(self, key: Key, action: Action) -> list[Any]:
        """Executes an action. If its reference was used before, the events are those of the first use."""
        events: list[Any] = self.execute(key, action).events
        first = next((event["payments"]["repeated"] for event in events if "payments" in event), None)
        return self.transaction(first["transaction"]).events if first else events

    def deploy_contract(self, key: Key, name: str, code: bytes, *arguments: str) -> int:
        """Deploys a WebAssembly module as a member, and returns the contract's id. `init` gets the arguments."""
        action: Action = {"contracts": {"deploy": {"name": name, "code": code, "arguments": list(arguments)}}}
        return int(self._first_events(key, action)[0]["contracts"]["deployed"]["contract"])

    def _try(self, call: ContractsCall, caller: str | None) -> Any:
        trial = self.query("contracts", {"try": {"call": call, "caller": caller, "at_ms": time.time_ns() // 1_000_000}})
        if trial["code"]:
            raise failure(trial["code"], cause=trial["reason"])
        return trial

    def query_contract(self, contract: int, method: str, *arguments: str, caller: str | None = None) -> str:
        """Runs a method without any effect, and returns its output. It has no proof."""
        call: ContractsCall = {"contract": contract, "method": method, "arguments": list(arguments), "funds": None}
        return str(self._try(call, caller)["output"])

    def call_contract(
        self,
        key: Key,
        contract: int,
        method: str,
        *arguments: str,
        pay: tuple[int | str, int] | None = None,
        limit: int = 0,
        reference: str = "",
    ) -> str:
        """Calls a method, and returns its proven output. With a reference, a retry returns the first one.

        `pay` is an asset and its units, and all that the call can take. Without a `limit`, a trial run sets it.
        """
        funds: ContractsFunds | None = {"asset": self._asset_id(pay[0]), "units": pay[1]} if pay else None
        call: ContractsCall = {"contract": contract, "method": method, "arguments": list(arguments), "funds": funds}
        # A retry does not run the contract, so it needs no work.
        is_retry = reference and self.query("payments", {"reference": {"sender": key.address, "reference": reference}})
        limit = 0 if is_retry else limit or self._try(call, key.address)["limit"]
        action: Action = {"contracts": {"call": {"call": call, "limit": limit, "reference": reference}}}
        events = [event["contracts"] for event in self._first_events(key, action) if "contracts" in event]
        return str(events[-1]["returned"]["output"])

    def contract_value(self, contract: int, key: str) -> str | None:
        """Returns the proven value of a contract's key. Only an auditor's token can prove that it is absent."""
        position = contract << 96 | int.from_bytes(blake3(key.encode()).digest()[20:], "big")
        slot = self.table_entry("contracts.slots", position)
        return str(slot["value"]) if slot and slot["key"] == key else None
