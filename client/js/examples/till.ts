/** A till on the command line. docs/guides/sdk.md lists its variables and commands. */

import { createInterface } from "node:readline";
import { type Bill, Client, Key, MemberSecret, Till, WmallError, codeLink, parseAmount, showAmount } from "wmall";

const { WMALL_VALIDATORS = "", WMALL_CHAIN = "", WMALL_KEY = "", WMALL_MERCHANT = "", WMALL_EXPLORER = "" } = process.env;
const { WMALL_TOKEN, WMALL_MEMBER_SECRET } = process.env;
const chain = new Client(WMALL_VALIDATORS.split(","), WMALL_CHAIN, { token: WMALL_TOKEN });
const secret = WMALL_MEMBER_SECRET ? await MemberSecret.load(WMALL_MEMBER_SECRET) : undefined;
const key = await Key.load(WMALL_KEY);
const till = await Till.open(chain, key, WMALL_MERCHANT, secret);
const { decimals } = till.program;
let sinceMs = Date.now() - 86_400_000;

/** Returns a bill that differs between tills, and is the same after a restart, so that a receipt is paid once. */
function billOf(receipt: string, amount: string): Bill {
  return till.bill(`${receipt}@${key.address.slice(-8)}`, parseAmount(amount, 4));
}

async function run([command, receipt, value, member, amount]: string[]): Promise<string> {
  switch (command) {
    case "charge": {
      const bill = billOf(receipt, value);
      console.log(codeLink(WMALL_EXPLORER, chain.chainId, bill));
      return (await till.awaitPayment(bill)) ? "paid" : "expired";
    }
    case "award":
      if (!member) return codeLink(WMALL_EXPLORER, chain.chainId, await till.voucher(receipt, parseAmount(value, decimals)));
      await till.award(receipt, parseAmount(value, decimals), { member });
      return "awarded";
    case "member":
      return showAmount((await till.lookUp(receipt ?? "")).balance, decimals);
    case "redeem":
      await till.redeem(receipt, parseAmount(value, decimals), member ?? "");
      return "redeemed";
    case "refund":
      await till.refund(receipt, value);
      return "refunded";
    case "restore":
      await till.refundRedemption(receipt);
      return "restored";
    case "repay":
      await till.refundBill(receipt, billOf(value, member), amount ? parseAmount(amount, 4) : null);
      return "repaid";
    case "cash":
      await till.noteCash(`cash:${receipt}`, billOf(receipt, value).reference, parseAmount(value, 4));
      return "noted";
    case "close": {
      const { money, points, untilMs } = await till.readSales(sinceMs);
      sinceMs = untilMs;
      const sums = money.map(({ currency, total, net }) => `${currency ?? "POINT"} total ${showAmount(total, 4)}, net ${net < 0n ? "-" : ""}${showAmount(net < 0n ? -net : net, 4)}`);
      return [...sums, ...Object.entries(points).map(([kind, units]) => `${kind} ${showAmount(units, decimals)}`)].join(", ");
    }
    default:
      return "unknown command";
  }
}

for await (const line of createInterface({ input: process.stdin })) {
  try {
    console.log(await run(line.trim().split(/\s+/)));
  } catch (error) {
    if (!(error instanceof WmallError)) throw error;
    // Each receipt counts once, so the same line is safe to repeat after any error.
    console.log(`failed: ${error.resultName ?? error.code}: ${error.message}`);
  }
}
