"""Uses a Python till on the production devnet of fees.mjs, and prints the link of a voucher."""

import json
import os
from pathlib import Path

from wmall import Client, Key, Till, code_link

party = Path(os.environ["PARTIES"]) / "merchant-1"
key = Key.load(party / "account.key")
token = (party / "rpc.token").read_text()
validators = os.environ["WMALL_VALIDATORS"].split(",")
chain = Client(validators, os.environ["WMALL_CHAIN"], token=token, ca_file=os.environ["WMALL_CA"])
till = Till(chain, key, "TEA")

secret = key.member_secret()
for typed, canonical in json.loads(Path("rules.json").read_bytes())["members"]:
    assert chain.member("TEA", typed, secret) == secret.exact_member(canonical), typed

first, second = (till.new_bill("1", 100) for _ in range(2))
assert first.reference != second.reference
assert till.cancel(first) is None

print(code_link("https://shop.example", chain.chain_id, till.voucher("from Python", 70)))
