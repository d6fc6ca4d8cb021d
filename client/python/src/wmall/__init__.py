"""Client of the Wmall ledger. It verifies receipts and balances against the genesis."""

from .addresses import parse_account
from .amounts import parse_amount, show_amount
from .client import Client
from .errors import WmallError
from .generated import Action, DecodedEvent
from .keys import Key, MemberSecret
from .reader import AssetInfo, Balance, HistoryPage
from .receipts import Executed, Place, decode_action, encode_action, encode_transaction

__all__ = [
    "Action",
    "AssetInfo",
    "Balance",
    "Client",
    "DecodedEvent",
    "Executed",
    "HistoryPage",
    "Key",
    "MemberSecret",
    "Place",
    "WmallError",
    "decode_action",
    "encode_action",
    "encode_transaction",
    "parse_account",
    "parse_amount",
    "show_amount",
]
