"""Computes what a replay of the Online Retail data must add to the shop's statements: `totals.py LINES.csv.gz UNTIL`.

It shares no code with the replay, tests/tests/chain/retail.rs. tests/README.md has the rules that both follow.
"""

import csv
import gzip
import json
import sys
from collections import Counter, defaultdict
from fractions import Fraction

POSTAGE = {"POST", "DOT", "C2"}
OTHER = {"M", "m", "S", "B", "BANK CHARGES", "AMAZONFEE", "CRUK"}

rows = Counter()
# For each customer: its invoices in order of time, each with its sums and the units left of each product and price.
invoices = defaultdict(lambda: defaultdict(Counter))


def latest(customer, fits):
    return next(filter(fits, reversed(invoices[customer].values())), None) if customer else None


def book(customer, invoice, code, quantity, price):
    """Adds a row to its order, and returns how it was treated."""
    value = abs(quantity) * price
    if code in OTHER:
        return "other"
    if price <= 0:
        return "no price"
    if quantity > 0:
        kind = "postage" if code in POSTAGE else "goods"
        invoices[customer][invoice].update({kind: value, (code, price): quantity})
        return kind
    if code in POSTAGE:
        if sale := latest(customer, lambda sale: sale["postage"] >= value):
            sale["postage"] -= value
            return "postage credited"
    elif code == "D":
        if sale := latest(customer, lambda sale: sale["goods"] - sale["discount"] > value):
            sale["discount"] += value
            return "discount"
    elif sale := latest(customer, lambda sale: sale[code, price] >= -quantity):
        sale.update({"returned": value, (code, price): quantity})
        return "returned"
    return "no order to credit"


with gzip.open(sys.argv[1], "rt", newline="") as file:
    for invoice, time, customer, code, quantity, price in list(csv.reader(file))[1:]:
        if time < sys.argv[2]:
            rows[book(customer, invoice, code, int(quantity), 10 * int(price))] += 1

lines = Counter()
totals = Counter()
for customer, own in invoices.items():
    for sale in own.values():
        paid = sale["goods"] - sale["discount"] + sale["postage"]
        share = Fraction(sale["returned"], sale["goods"] or 1)
        kept = 0 if share == 1 else paid - int(share * (sale["goods"] - sale["discount"]))
        # Postage alone is sold as a service. A delivery fee earns neither points nor a commission.
        earning = max(kept - sale["postage"], 0) if sale["goods"] else kept
        commission = earning // 20 if customer.endswith("0") else 0
        fee = kept // 50
        lines.update(sales=paid, returns=paid - kept, mall_fee=fee, commissions=commission)
        lines.update(proceeds=kept - fee - commission)
        totals.update(orders=int(paid > 0), points=earning // 10_000, restocked=sale["returned"])
print(json.dumps({"rows": rows, "lines": lines, **totals}))
