"""Amounts as people write them, with an asset's decimals."""

import re

from .errors import WmallError


def parse_amount(text: str, decimals: int) -> int:
    """Converts an amount such as "2.50" to units."""
    if not isinstance(text, str):
        raise WmallError("usage", f"an amount is a string such as '2.50', not {text!r}")
    match = re.fullmatch(r"(?=\.?[0-9])([0-9]{0,40})(?:\.([0-9]*))?", text.strip())
    if match and len(fraction := match[2] or "") <= decimals:
        units = int("0" + match[1] + fraction.ljust(decimals, "0"))
        if units < 1 << 64:
            return units
    raise WmallError("usage", f"{text!r} is not a 64-bit amount with at most {decimals} decimals, such as 2.50")


def show_amount(units: int, decimals: int) -> str:
    """Formats units with all of an asset's decimals."""
    if not isinstance(units, int):
        raise WmallError("usage", f"units are a whole number, not {units!r}")
    whole, fraction = divmod(abs(units), 10**decimals)
    return "-" * (units < 0) + (f"{whole}.{fraction:0{decimals}}" if decimals else str(whole))
