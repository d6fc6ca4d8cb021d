"""Manages how a shop sells. Reads have no proof."""

from collections.abc import Sequence
from typing import Any

from .client import Client
from .generated import MallCoupon, MallDetail, MallMarkdown, MallMovement, MallPolicy
from .keys import Key
from .receipts import Executed


class Shop:
    """A shop, as its merchant or its staff. Staff must name the `merchant`.

    A shop with a foreign currency needs its code as `currency`. Prices, fees and coupons are then in that currency.
    """

    def __init__(self, client: Client, key: Key, merchant: str | None = None, currency: str | None = None) -> None:
        self._client = client
        self._key = key
        self.merchant = merchant or key.address
        self.currency = currency

    def _execute(self, name: str, **fields: object) -> Executed:
        action: Any = {"mall": {name: fields}}
        return self._client.execute(self._key, action)

    def _change_prices(self, name: str, **change: object) -> Executed:
        if self.currency:
            return self._execute("in_currency", currency=self.currency, merchant=self.merchant, change=change)
        return self._execute(name, merchant=self.merchant, **change)

    def set_policy(self, policy: MallPolicy) -> Executed:
        """Replaces the policy that `Client.shop_policy` returns with `in_shop_currency`."""
        return self._change_prices("set_policy", policy=policy)

    def set_sales(self, markdowns: Sequence[MallMarkdown]) -> Executed:
        """Starts, replaces or ends the sales of up to 256 variants."""
        return self._change_prices("set_sales", markdowns=list(markdowns))

    def set_services(self, skus: Sequence[str], *, is_service: bool = True) -> Executed:
        """States whether variants are services, which need no delivery."""
        return self._execute("set_services", merchant=self.merchant, skus=list(skus), is_service=is_service)

    def set_coupon(self, coupon: MallCoupon) -> Executed:
        """Adds a coupon, or replaces its terms."""
        return self._change_prices("set_coupon", coupon=coupon)

    def end_coupon(self, code: str) -> Executed:
        """Makes a coupon expire now."""
        return self._execute("end_coupon", merchant=self.merchant, code=code)

    def record_stock(
        self, movement: MallMovement, units: Sequence[tuple[str, int]], *, location: str = "", reference: str = ""
    ) -> Executed:
        """Records a receipt, a count, a write-off or a move. With a reference, repeating the call counts once."""
        lines = [{"sku": sku, "quantity": quantity} for sku, quantity in units]
        return self._execute(
            "inventory", merchant=self.merchant, location=location, movement=movement, lines=lines, reference=reference
        )

    def customers(self, after: str | None = None) -> Any:
        """Returns up to 256 customers, after an account."""
        return self._client.query("mall", {"customers": {"merchant": self.merchant, "after": after}})

    def block(self, buyer: str, *, is_blocked: bool = True) -> Executed:
        """Blocks or unblocks a customer's new orders."""
        return self._execute("block", merchant=self.merchant, buyer=buyer, is_blocked=is_blocked)

    def share_sales(self, provider: str | None) -> Executed:
        """As the merchant, opts in to a data provider's reports, or with None opts out."""
        return self._execute("share_sales", provider=provider)

    def buy_report(self, provider: str, until_ms: int, detail: MallDetail, *, limit: int) -> Any:
        """Buys a level of the provider's report that ends at a time, unless it is bought, and returns its rows."""
        report = {"provider": provider, "member": self.merchant, "until_ms": until_ms, "detail": detail}
        self._execute("buy_provider_report", **report, limit=limit)
        return self._client.query("mall", {"provider_report": report})
