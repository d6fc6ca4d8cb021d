"""A chain of protocol 5: its genesis, first state, first block and checkpoint.

The accounts, the validators and the transfer are those of ledger.py, which also has the parts that protocol 1 shares.
"""

import ledger as shared
from formats import check, derive, digest, leaf, listed, sized, tree, u8, u16, u32, u64
from ledger import NOW, Holding, account, entry, holding_key, public, state_root

MODULE_ACCOUNTS = {
    0: [b"fees", b"holds"],
    1: [b"scheduled"],
    9: [b"members"],
    10: [b"basket", b"issuer"],
    12: [b"deposits"],
    13: [b"unreleased", b"income", b"dividends", b"treasury"],
    14: [b"validators", b"rewards"],
    15: [b"clearing", b"buyback"],
    16: [b"locks", b"proposals"],
    17: [b"escrow", b"stakes", b"bids"],
    18: [b"locked"],
    20: [b"budgets"],
    21: [b"pool"],
    25: [b"locked"],
    26: [b"rewards"],
}
OPEN_ACCOUNTS = [b"fees", b"treasury"]


def marked_table(name: bytes) -> bytes:
    return derive("wmall 2026 table v1", u16(0) + name)[:8] + b"wm-table"


def marked_entry(table: bytes, name: bytes) -> bytes:
    return marked_table(table) + derive("wmall 2026 table entry v1", name)[:16]


# The genesis has version 5, no predecessor and no archive. Its section [modules.protocol-5] is not part of the chain id.
assets = listed([shared.asset + u64(10) + shared.balances])
genesis = u8(5) + shared.parameters + u64(NOW) + shared.validators + shared.council_keys + assets + u8(0) + u8(0)
chain = derive("wmall 2026 genesis v1", genesis)

# The first state.
state = {
    entry(0, b"parameters", b""): shared.parameters,
    entry(0, b"asset-count", b""): u32(1),
    entry(0, b"assets", u32(0)): shared.asset + u64(10_000),
    entry(0, b"seats", b""): u64(0) + listed(list(shared.addresses)) + u8(0) + u8(0),
    shared.council[:16] + bytes(16): shared.council + shared.council_keys + u64(0) * 16,
    marked_entry(b"protocol", b""): u16(5),
    marked_entry(b"asset-terms", u32(0)): sized(b"POINTS") + u8(0) + u8(0),
    marked_entry(b"symbols", sized(b"POINTS")): u32(0),
}
state |= {entry(0, b"addresses", key): address for key, address in shared.addresses.items()}
state |= {marked_entry(b"permits", account(who)): b"" for who in [*range(10), *range(30, 33)]}

holdings = [Holding() for _ in range(10)]
for who, holding in enumerate(holdings):
    holding.change(1000, bytes(32), account(who))
    state[holding_key(account(who), 0)] = holding.encode()

for module, names in MODULE_ACCOUNTS.items():
    for name in names:
        module_account = derive("wmall 2026 pot v1", u16(module) + name)
        state[marked_table(b"module-accounts") + module_account[:16]] = u32(0 if name in OPEN_ACCOUNTS else 1)

# Account 1 sends 5 points to account 2, and the receipt records the transfer as a ledger event.
sender = account(1) + u8(0) + u64(0)
unsigned = u8(1) + chain + sender + u64(NOW + 1000) + u64(0) + u8(0) + u8(1) + u16(1) + sized(shared.payload)
transaction = derive("wmall 2026 transaction v1", unsigned)
event = u16(0) + sized(b"") + sized(u32(0) + u32(0) + account(1) + account(2) + u64(5))
receipt = derive("wmall 2026 receipt v1", transaction + u16(0) + u64(0) + listed([event]))

holdings[1].change(995, transaction, account(2))
holdings[2].change(1005, transaction, account(1))
writes = {holding_key(account(who), 0): holdings[who].encode() for who in (1, 2)}
writes[account(1)[:16] + bytes(16)] = account(1) + listed([public(1)]) + u8(1) + u64(1) + u64(0) * 15
writes[entry(0, b"history", b"")] = u64(1) + listed([leaf(chain)])
state |= writes

# The block and its checkpoint.
position = u64(1) + u64(0) + u64(NOW + 1)
written = derive("wmall 2026 writes v1", listed([key + u8(1) + sized(writes[key]) for key in sorted(writes)]))
header = position + chain + bytes([9]) * 32 + u32(1) + leaf(transaction) + leaf(receipt) + written
block = derive("wmall 2026 block v1", header)

root = state_root([(key, digest(state[key])) for key in sorted(state)])
history, _ = tree([leaf(chain), leaf(block)])
validators = listed(list(shared.addresses))
checkpoint = position + block + history + root + u64(len(state)) + validators + u8(0) + shared.parameters

check(
    "chain/runtime/src/tests/vectors.rs",
    {"chain": chain, "block": block, "state": root, "checkpoint": derive("wmall 2026 checkpoint v1", checkpoint)},
)
