"""Client of the Wmall ledger. It verifies receipts and balances against the genesis."""

from .addresses import parse_account
from .amounts import parse_amount, show_amount
from .client import Client
from .currencies import cost_of, payout_of, show_money
from .delivery import SealedAddress, address_object, open_address, seal_address
from .errors import WmallError
from .generated import Action, DecodedEvent
from .keys import Key, MemberSecret
from .mailbox import Letter, Mailbox
from .reader import ActivityPage, AssetInfo, Balance, HistoryPage
from .receipts import Executed, Place, decode_action, encode_action, encode_transaction
from .sales import SaleMoney, SaleMovement, SalesReport
from .shop import Shop
from .till import Bill, MemberCard, Till, TillEntry, TillReport, Voucher, code_link

__all__ = [
    "Action",
    "ActivityPage",
    "AssetInfo",
    "Balance",
    "Bill",
    "Client",
    "DecodedEvent",
    "Executed",
    "HistoryPage",
    "Key",
    "Letter",
    "Mailbox",
    "MemberCard",
    "MemberSecret",
    "Place",
    "SaleMoney",
    "SaleMovement",
    "SalesReport",
    "SealedAddress",
    "Shop",
    "Till",
    "TillEntry",
    "TillReport",
    "Voucher",
    "WmallError",
    "address_object",
    "code_link",
    "cost_of",
    "decode_action",
    "encode_action",
    "encode_transaction",
    "open_address",
    "parse_account",
    "parse_amount",
    "payout_of",
    "seal_address",
    "show_amount",
    "show_money",
]
