"""Pays and reads the history with a holder's token. The account has received part of one batch."""

import time
from os import environ as env
from pathlib import Path

from wmall import Client, Key

validators = env["WMALL_VALIDATORS"].split(",")
chain = Client(validators, env["WMALL_CHAIN"], token=env["WMALL_TOKEN"], ca_file=env["WMALL_CA"])
key = Key.load(env["WMALL_KEY"])
for _ in range(2):
    chain.transfer(key, key.address, "POINT", 1, reference="python")
assert chain.balance(key.address, "POINT") == 9
proven, listed = (chain.history(key.address, verify=verify).entries for verify in (True, False))
print([entry.id for entry in listed].index(proven[0].id), "partial")
shop = Client(validators, env["WMALL_CHAIN"], token=env["SHOP_TOKEN"], ca_file=env["WMALL_CA"])
card = shop.deploy_contract(Key.load(env["SHOP_KEY"]), "集点卡", Path(env["STAMP_CARD"]).read_bytes(), "9", "5", "1")
# The retry could no longer pay.
assert [chain.call_contract(key, card, "buy", pay=("POINT", 9), reference="stamp") for _ in range(2)] == ["1", "1"]
assert chain.query_contract(card, "stamps", caller=key.address) == "1"
assert chain.contract_value(card, f"stamps/{key.address}") == "1"
shop.transfer(Key.load(env["SHOP_KEY"]), key.address, "POINT", 9)
# A fast local clock does not expire a bill.
now = time.time()
time.time = lambda: now + 3600
assert [chain.has_passed(int(now + ahead) * 1000) for ahead in (-600, 600)] == [True, False]
