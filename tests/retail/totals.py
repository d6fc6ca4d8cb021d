"""Computes what a replay of the Online Retail data must add to the shop's statements: `totals.py LINES.csv.gz UNTIL`.

It shares no code with the replay, tests/tests/chain/retail.rs. docs/testing.md has the rules that both follow.
"""

import csv
import gzip
import json
import sys
from collections import Counter, defaultdict

NOT_GOODS = {"POST", "DOT", "C2", "M", "m", "D", "S", "B", "BANK CHARGES", "AMAZONFEE", "CRUK"}

rows, paid, refunded, referred = Counter(), Counter(), Counter(), set()
# For each customer, product and price: the units left of each invoice, in order of time.
bought = defaultdict(dict)
with gzip.open(sys.argv[1], "rt", newline="") as file:
    for row in csv.DictReader(file):
        if row["time"] >= sys.argv[2]:
            continue
        invoice, customer = row["invoice"], row["customer"]
        quantity, price = int(row["quantity"]), 10 * int(row["unit_price_milli_gbp"])
        left = bought[customer, row["stock_code"], price]
        if row["stock_code"] in NOT_GOODS:
            rows["not goods"] += 1
        elif price <= 0:
            rows["no price"] += 1
        elif quantity > 0:
            rows["ordered"] += 1
            paid[invoice] += quantity * price
            left[invoice] = left.get(invoice, 0) + quantity
            if customer.endswith("0"):
                referred.add(invoice)
        elif customer and (sale := next((sale for sale in reversed(left) if left[sale] >= -quantity), None)):
            rows["returned"] += 1
            left[sale] += quantity
            refunded[sale] -= quantity * price
        else:
            rows["no sale to return"] += 1

kept = {invoice: total - refunded[invoice] for invoice, total in paid.items()}
fee, commissions = sum(units // 50 for units in kept.values()), sum(kept[invoice] // 20 for invoice in referred)
lines = {
    "sales": paid.total(),
    "returns": refunded.total(),
    "mall_fee": fee,
    "commissions": commissions,
    "proceeds": sum(kept.values()) - fee - commissions,
}
points = sum(units // 10_000 for units in kept.values())
print(json.dumps({"rows": rows, "orders": len(paid), "points": points, "lines": lines}))
