"""An application written against the Python SDK of 20841479. It must keep working unchanged.

`program.py NAME` runs after `program.sh` with the same name, which has named the currency of POINT.
"""

import os
import sys

from wmall import Client, Key, Till, show_money

name = sys.argv[1]
chain = Client(os.environ["WMALL_VALIDATORS"].split(","), os.environ["WMALL_CHAIN"])
merchant = Key.load(os.environ["WMALL_KEY"])

assert show_money(125_000, chain.point_currency()) == "¥12.50"
assert chain.shop_currency(merchant.address) is None

till = Till(chain, merchant, "TEA")
bill = till.new_bill_in_shop_currency(name, 40_000)
assert (bill.units, bill.reference.split("#")[0]) == (40_000, name)
assert till.cancel(bill) is None
assert till.payment(bill) is None
