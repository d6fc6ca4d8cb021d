"""A shop sets up a promotion, and its buyer orders and writes to it. commerce.mjs continues."""

from os import environ as env

from wmall import Client, Key, Mailbox, Shop, open_address, seal_address


def party(name):
    validators = env["WMALL_VALIDATORS"].split(",")
    chain = Client(validators, env["WMALL_CHAIN"], token=env[f"{name}_TOKEN"], ca_file=env["WMALL_CA"])
    key = Key.load(env[f"{name}_KEY"])
    return chain, key, Mailbox(env["WMALL_MAILBOX"], chain, key)


office, merchant, inbox = party("SHOP")
chain, buyer, mailbox = party("BUYER")
shop = Shop(office, merchant)
post = {"name": "Post", "is_pickup": False, "fee": 30_000, "free_from": None, "location": ""}
shop.set_policy({**office.shop_policy(shop.merchant), "methods": [post]})
dates = {"from_ms": 0, "until_ms": 2**48}
shop.set_sales([{"sku": "MUG", "sale": {"price": 100_000, **dates}}])
shop.set_coupon({"code": "PY", "discount": {"share": 1000}, "min_total": 0, "max_uses": 1, "per_buyer": None, **dates})
shop.record_stock("receipt", [("MUG", 2)])
mailbox.register()

assert chain.quote_order(shop.merchant, [("MUG", 2)], coupon="py")["total"] == 210_000
address = seal_address(chain.shop(shop.merchant), buyer.address, "1 Café Row")
mailbox.put_address(shop.merchant, address)
order = chain.buy(buyer, shop.merchant, [("MUG", 2)], max_total=210_000, coupon="py", address=address)
chain.accept_invitation(buyer, shop.merchant)
envelope = mailbox.seal(order, "from Python 好")
for _ in range(2):
    mailbox.send(envelope)
assert [(one.sender, one.text, one.is_verified) for one in inbox.read()] == [(buyer.address, "from Python 好", True)]
assert open_address(office.mall_order(order)[0], inbox.address(order), merchant.address_secret()) == "1 Café Row"
mailbox.relate(shop.merchant, "follow")
assert (inbox.followers(), mailbox.contacts()["following"]) == ([buyer.address], [shop.merchant])
assert office.contributor(shop.merchant)["invited"] == shop.customers()[0]["orders"] == 1
assert chain.credit_rating(buyer.address, "buyer")["score"] == 50
assert chain.order_notices(buyer.address, 0)[0]["state"] == "placed"
