"""A till on the command line. docs/guides/sdk.md lists its variables and commands."""

import sys
import time
from os import environ as env

from wmall import Bill, Client, Key, MemberSecret, Till, WmallError, code_link, parse_amount, show_amount

validators = env["WMALL_VALIDATORS"].split(",")
chain = Client(validators, env["WMALL_CHAIN"], token=env.get("WMALL_TOKEN"), ca_file=env.get("WMALL_CA"))
secret = MemberSecret.load(env["WMALL_MEMBER_SECRET"]) if "WMALL_MEMBER_SECRET" in env else None
key = Key.load(env["WMALL_KEY"])
till = Till(chain, key, env["WMALL_MERCHANT"], secret)
explorer = env["WMALL_EXPLORER"]
decimals = till.program["decimals"]
since_ms = int(time.time() * 1000) - 86_400_000


def bill_of(receipt: str, amount: str) -> Bill:
    """Returns a bill that differs between tills, and is the same after a restart, so that a receipt is paid once."""
    return till.bill(f"{receipt}@{key.address[-8:]}", parse_amount(amount, 4))


for line in sys.stdin:
    try:
        match line.split():
            case ["charge", receipt, amount]:
                bill = bill_of(receipt, amount)
                print(code_link(explorer, chain.chain_id, bill), flush=True)
                print("paid" if till.await_payment(bill) else "expired")
            case ["award", receipt, points]:
                print(code_link(explorer, chain.chain_id, till.voucher(receipt, parse_amount(points, decimals))))
            case ["award", receipt, points, member]:
                till.award(receipt, parse_amount(points, decimals), member=member)
                print("awarded")
            case ["member", member]:
                print(show_amount(till.look_up(member)["balance"], decimals))
            case ["redeem", receipt, points, member]:
                till.redeem(receipt, parse_amount(points, decimals), member)
                print("redeemed")
            case ["refund", receipt, sale]:
                till.refund(receipt, sale)
                print("refunded")
            case ["restore", receipt]:
                till.refund_redemption(receipt)
                print("restored")
            case ["repay", refund, receipt, total, *part]:
                till.refund_bill(refund, bill_of(receipt, total), parse_amount(part[0], 4) if part else None)
                print("repaid")
            case ["cash", receipt, amount]:
                till.note_cash(f"cash:{receipt}", bill_of(receipt, amount).reference, parse_amount(amount, 4))
                print("noted")
            case ["close"]:
                report = till.read_sales(since_ms)
                since_ms = report.until_ms
                sums = [
                    f"{one.currency or 'POINT'} total {show_amount(one.total, 4)}, "
                    f"net {'-' * (one.net < 0)}{show_amount(abs(one.net), 4)}"
                    for one in report.money
                ]
                sums += [f"{kind} {show_amount(units, decimals)}" for kind, units in report.points.items()]
                print(", ".join(sums))
            case _:
                print("unknown command")
    except WmallError as error:
        # Each receipt counts once, so the same line is safe to repeat after any error.
        print(f"failed: {error.result_name or error.code}: {error.message}")
    sys.stdout.flush()
