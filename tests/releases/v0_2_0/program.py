"""An application written against the Python SDK of 929e7272. It must keep working unchanged.

`program.py NAME` runs after `program.sh` with the same name, which has listed the product.
"""

import os
import sys

from wmall import Client, Key, WmallError, parse_amount, show_amount

chain = Client(os.environ["WMALL_VALIDATORS"].split(","), os.environ["WMALL_CHAIN"])
shop = Key.load(os.environ["WMALL_KEY"])
customer = Key.generate()

chain.award(shop, "TEA", 2000, account=customer.address, reference=customer.address)
chain.convert(customer, "TEA", "NOODLE", 400, at_least=chain.quote("TEA", "NOODLE", 400))
paid = chain.transfer(customer, shop.address, "TEA", 100, memo="茶", reference="lunch")
assert chain.transaction(paid.id).events == paid.events != []
assert chain.balance(customer.address, "TEA") == 1500
assert {chain.asset(held.asset).symbol for held in chain.balances(customer.address)} >= {"TEA", "NOODLE"}
try:
    chain.transfer(customer, shop.address, "TEA", 5000)
    sys.exit("an overdraft succeeded")
except WmallError as error:
    assert error.code == "no_effect", error.code

decimals = chain.asset("POINT").decimals
price = parse_amount("4.50", decimals)
chain.transfer(shop, customer.address, "POINT", price)
order, lines = chain.mall_order(chain.buy(customer, shop.address, [(sys.argv[1], 1)], max_total=price))
assert order["buyer"] == customer.address
assert float(show_amount(lines[0]["price"], decimals)) == 4.5
assert len(chain.history(shop.address).entries) > 5
