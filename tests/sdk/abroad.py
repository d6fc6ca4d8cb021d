"""Runs the shop in SGD that abroad.mjs has set up, at an ask of 5.36 POINT."""

import os
import time
from pathlib import Path

from wmall import Client, Key, Shop, Till, WmallError, payout_of, show_money

party = Path(os.environ["PARTIES"]) / "merchant-2"
key = Key.load(party / "account.key")
token = (party / "rpc.token").read_text()
validators = os.environ["WMALL_VALIDATORS"].split(",")
chain = Client(validators, os.environ["WMALL_CHAIN"], token=token, ca_file=os.environ["WMALL_CA"])

listed = chain.shop_currency(key.address)
assert show_money(payout_of(1_000_000, listed), listed["currency"]) == "S$18.65"
assert show_money(-125_030, chain.point_currency()) == "-¥12.503"
assert chain.gateway_currency(Key.load(party.parent / "gateway/account.key").address) is None

bill = Till(chain, key, "NOODLE").new_bill_in_shop_currency("B-1", 40_000)
assert (bill.units, bill.reference.split("#")[0]) == (214_400, "B-1[SGD 4.00]")

# A program that knows nothing of currencies cannot store its amounts as SGD.
post = {"name": "Post", "is_pickup": False, "fee": 20_000, "free_from": None, "location": ""}
policy = {**chain.shop_policy(key.address, in_shop_currency=True), "methods": [post]}
try:
    Shop(chain, key).set_policy(policy)
    raise AssertionError("the policy was accepted")
except WmallError as error:
    assert error.result_name == "wrong_shop_currency", error

Shop(chain, key, currency="SGD").set_policy(policy)
while not chain.shop_policy(key.address)["methods"]:
    time.sleep(0.2)
assert chain.shop_policy(key.address)["methods"][0]["fee"] == 107_200
