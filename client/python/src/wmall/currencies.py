"""Amounts of money in a currency. Like POINT, every currency is counted in units of 0.0001."""

import time

from .amounts import show_amount
from .errors import WmallError
from .generated import CurrenciesCurrency, CurrenciesForeignCurrency

_DECIMALS = 4
# The exchange rate of a currency that is worth one POINT.
_PARITY = 10**12


def show_coins(units: int, decimals: int) -> str:
    """Formats units with a currency's decimals. A fraction of the smallest coin adds decimals."""
    exact = show_amount(units, _DECIMALS)
    end = len(exact) - _DECIMALS + decimals
    return (exact[:end] + exact[end:].rstrip("0")).removesuffix(".")


def show_money(units: int, currency: CurrenciesCurrency) -> str:
    """Formats units with a currency's symbol and decimals, such as "S$12.50"."""
    space = " " if currency["symbol"][-1].isalpha() else ""
    return "-" * (units < 0) + currency["symbol"] + space + show_coins(abs(units), currency["decimals"])


def _ask(listed: CurrenciesForeignCurrency) -> int:
    rate = listed["rate"]
    if rate is None or rate["until_ms"] <= time.time_ns() // 1_000_000:
        raise WmallError("stale_currency", f"the currency {listed['currency']['code']} has no valid exchange rate")
    return rate["ask"]


def cost_of(amount: int, listed: CurrenciesForeignCurrency) -> int:
    """Returns the units of POINT that a buyer pays for an amount of a currency. Raises if the rate is stale."""
    return -(-amount * _ask(listed) // _PARITY)


def payout_of(units: int, listed: CurrenciesForeignCurrency) -> int:
    """Returns the amount of a gateway's currency that a withdrawal of POINT pays. Raises if the rate is stale."""
    amount = units * _PARITY // _ask(listed)
    coin: int = 10 ** (_DECIMALS - listed["currency"]["decimals"])
    return amount - amount % coin
