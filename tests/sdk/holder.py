"""Pays and reads the history with a holder's token. The account has received part of one batch."""

import time
from os import environ as env

from wmall import Client, Key

validators = env["WMALL_VALIDATORS"].split(",")
chain = Client(validators, env["WMALL_CHAIN"], token=env["WMALL_TOKEN"], ca_file=env["WMALL_CA"])
key = Key.load(env["WMALL_KEY"])
for _ in range(2):
    chain.transfer(key, key.address, "POINT", 1, reference="python")
assert chain.balance(key.address, "POINT") == 9
proven, listed = (chain.history(key.address, verify=verify).entries for verify in (True, False))
print([entry.id for entry in listed].index(proven[0].id), "partial")
# A fast local clock does not expire a bill.
now = time.time()
time.time = lambda: now + 3600
assert [chain.has_passed(int(now + ahead) * 1000) for ahead in (-600, 600)] == [True, False]
