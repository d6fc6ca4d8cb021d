"""The spellings of a member number. tests/sdk/rules.json keeps them equal to those of the Rust SDK."""

import re
from collections.abc import Callable

from .errors import WmallError
from .keys import MemberSecret, _bare_member
from .receipts import Executed

_GROUPED = re.compile("([1-9][0-9]{0,2}([,.' \u00a0\u202f])[0-9]{3}(?:\\2[0-9]{3})*)(?:[.,]00?)?")


def canonical_id(number: str, secret: MemberSecret) -> bytes:
    """Returns the id of an email address in lower case, or of a number without thousands separators."""
    bare = _bare_member(number)
    if "@" in bare:
        return secret.exact_member(bare.encode().lower().decode())

    grouped = _GROUPED.fullmatch(bare)
    return secret.exact_member(grouped[1].replace(grouped[2], "") if grouped else bare)


def record_for_member(card: bytes, number: str, secret: MemberSecret, record: Callable[[bytes], Executed]) -> Executed:
    """Records an entry for a card. If the entry is a retry, its first attempt may have used the other spelling."""
    try:
        return record(card)
    except WmallError as error:
        others = {secret.member(number), canonical_id(number, secret)} - {card}
        if not others or error.result_name != "entry_conflict":
            raise
        return record(others.pop())
