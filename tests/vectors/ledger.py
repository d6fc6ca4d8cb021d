"""The ledger: a genesis, its first block and the checkpoint behind it, and the payloads of all modules."""
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

from formats import check, derive, digest, leaf, listed, many, sized, tree, u8, u16, u32, u64

NOW = 1_000_000


def secret(who): return Ed25519PrivateKey.from_private_bytes(many(who + 1))
def public(who): return secret(who).public_key().public_bytes(serialization.Encoding.Raw, serialization.PublicFormat.Raw)
def account(who): return derive("wmall 2026 account v1", public(who))


def entry(module, table, name):
    table = derive("wmall 2026 table v1", u16(module) + table)
    return table[:16] + derive("wmall 2026 table entry v1", name)[:16]


def holding_key(owner, asset): return owner[:16] + derive("wmall 2026 holding v1", u32(asset))[:16]


class Holding:
    def __init__(self):
        self.balance, self.entries, self.head = 0, 0, bytes(32)

    def change(self, balance, transaction, other):
        self.entries += 1
        numbers = u64(self.entries) + u64(self.balance) + u64(balance)
        self.head = derive("wmall 2026 entry v1", self.head + numbers + transaction + other)
        self.balance = balance

    def encode(self): return u32(0) + u64(self.balance) + u64(self.entries) + self.head


def state_root(leaves, depth=0):
    if not leaves:
        return bytes(32)
    if len(leaves) == 1:
        node = bytearray(digest(leaves[0][0] + leaves[0][1]))
        node[0] |= 128
        return bytes(node)
    halves = [[leaf for leaf in leaves if leaf[0][depth // 8] >> (7 - depth % 8) & 1 == bit] for bit in (0, 1)]
    node = bytearray(digest(b"".join(state_root(half, depth + 1) for half in halves)))
    node[0] &= 127
    return bytes(node)


# Ten accounts with a thousand points each; nothing costs anything.
fees = u32(0) + u64(0) * 3
balances = b"".join(account(who) + u64(1000) for who in range(10))
asset = sized(b"points") + u8(2) + account(0)
parameters = u64(10) + u64(1000) + u32(64) + u32(256 << 10) + fees
addresses = {public(who): sized(b"validator-%d:7500" % who) for who in range(20, 24)}
validators = u64(4) + b"".join(key + address for key, address in addresses.items())
council_keys = u64(3) + b"".join(sorted(public(who) for who in range(30, 33))) + u8(2)
genesis = u8(1) + parameters + u64(NOW) + validators + council_keys + u64(1) + asset + u64(10) + balances
chain = derive("wmall 2026 genesis v1", genesis)

# Account 1 sends 5 points to account 2.
payload = u32(0) + u32(0) + u64(1) + account(2) + u64(5)
unsigned = (u8(1) + chain + account(1) + u8(0) + u64(0) + u64(NOW + 1000) + u64(0) + u8(0)
            + u8(1) + u16(1) + sized(payload))
transaction = derive("wmall 2026 transaction v1", unsigned)

holdings = [Holding() for _ in range(10)]
for who, holding in enumerate(holdings):
    holding.change(1000, bytes(32), account(who))
state = {
    entry(0, b"parameters", b""): parameters,
    entry(0, b"asset-count", b""): u32(1),
    entry(0, b"assets", u32(0)): asset + u64(10_000),
}
council = derive("wmall 2026 pot v1", u16(0) + b"council")
state[council[:16] + bytes(16)] = council + council_keys + u64(0) * 16
state[entry(0, b"seats", b"")] = u64(0) + u64(4) + b"".join(addresses) + u8(0) + u8(0)
state |= {entry(0, b"addresses", key): address for key, address in addresses.items()}
state |= {holding_key(account(who), 0): holding.encode() for who, holding in enumerate(holdings)}

holdings[1].change(995, transaction, account(2))
holdings[2].change(1005, transaction, account(1))
writes = {holding_key(account(who), 0): holdings[who].encode() for who in (1, 2)}
writes[account(1)[:16] + bytes(16)] = account(1) + u64(1) + public(1) + u8(1) + u64(1) + u64(0) * 15

# The tree over all blocks has one leaf so far: what is before the first block.
writes[entry(0, b"history", b"")] = u64(1) + u64(1) + leaf(chain)
state |= writes

receipt = derive("wmall 2026 receipt v1", transaction + u16(0) + u64(0) + u64(0))
written = u64(len(writes)) + b"".join(key + u8(1) + sized(writes[key]) for key in sorted(writes))
header = (u64(1) + u64(0) + u64(NOW + 1) + chain + bytes([9]) * 32 + u32(1) + leaf(transaction) + leaf(receipt)
          + derive("wmall 2026 writes v1", written))
root = state_root([(key, digest(state[key])) for key in sorted(state)])
block = derive("wmall 2026 block v1", header)
history, _ = tree([leaf(chain), leaf(block)])
checkpoint = (u64(1) + u64(0) + u64(NOW + 1) + block + history + root + u64(len(state)) + listed(list(addresses))
              + u8(0) + parameters)

ready = secret(24).sign(derive("wmall 2026 ready v1", chain + u64(3) + sized(b"v:1")))
payloads = [
    (1, u32(1) + sized(b"miles") + u8(2)),
    (1, u32(2) + u32(1) + account(2) + u64(5)),
    (1, u32(3) + u32(1) + u64(5)),
    (1, u32(4) + u32(1) + account(2) + u64(5) + u64(NOW)),
    (2, sized(b"topic") + sized(b"data")),
    (3, listed([public(1)]) + u8(1)),
    (4, u32(0) + listed([public(24)]) + listed([public(24) + u64(3) + sized(b"v:1") + ready])),
    (4, u32(1) + u64(10) + u64(1000) + u32(64) + u32(256 << 10) + u32(1) + u64(2) + u64(3) + u64(4)),
    (5, u32(0) + sized(b"v:1")),
    (5, u32(1) + u64(7)),
    (5, u32(2) + sized(b"evidence")),
]
check("chain/runtime/src/tests/vectors.rs", {
    "chain": chain,
    "transaction": transaction,
    "signed transaction": digest(unsigned + listed([public(1) + secret(1).sign(transaction)])),
    "block": block,
    "state": root,
    "checkpoint": derive("wmall 2026 checkpoint v1", checkpoint),
    "payloads": digest(b"".join(u16(module) + sized(payload) for module, payload in payloads)),
    "receipt": derive("wmall 2026 receipt v1", many(1) + u16(20) + u64(9) + listed([u16(2) + sized(b"t") + sized(b"d")])),
    "history of seven": tree([leaf(many(n)) for n in range(7)])[0],
})
