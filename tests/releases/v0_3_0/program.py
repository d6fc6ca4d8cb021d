"""An application written against the Python SDK of 90a1761a. It must keep working unchanged.

`program.py NAME` runs after `program.sh` with the same name, which has listed the product and deployed a stamp card.
"""

import os
import sys

from wmall import Client, Key, Mailbox, Shop

product = sys.argv[1]
chain = Client(os.environ["WMALL_VALIDATORS"].split(","), os.environ["WMALL_CHAIN"])
merchant = Key.load(os.environ["WMALL_KEY"])
buyer = Key.generate()
chain.transfer(merchant, buyer.address, "POINT", 100_000)

code = f"PY{product.upper()}"
limits = {"min_total": 0, "max_uses": 1, "per_buyer": None, "from_ms": 0, "until_ms": 2**48}
Shop(chain, merchant).set_coupon({"code": code, "discount": {"share": 1000}, **limits})
assert chain.quote_order(merchant.address, [(product, 2)], coupon=code)["total"] == 81_000
order = chain.buy(buyer, merchant.address, [(product, 2)], max_total=81_000, coupon=code)

mailbox = Mailbox(os.environ["WMALL_MAILBOX"], chain, buyer)
mailbox.register()
mailbox.send(mailbox.seal(order, "from Python 好"))
letter = next(iter(Mailbox(os.environ["WMALL_MAILBOX"], chain, merchant).read()))
assert (letter.sender, letter.text, letter.is_verified) == (buyer.address, "from Python 好", True)

assert chain.call_contract(buyer, 1, "buy", pay=("POINT", 9), reference="stamp") == "1"
assert chain.contract_value(1, f"stamps/{buyer.address}") == "1"
