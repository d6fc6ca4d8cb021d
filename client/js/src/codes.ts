/** The links in a till's QR codes (client/FORMAT.md). Their content follows `#`, so it reaches no server. */

import { hex } from "@scure/base";
import { parseAccount, parseId, showAccount } from "./addresses.js";
import { WmallError } from "./errors.js";
import type { BillsBill } from "./generated.js";

/** A bill, and the time until which it can be paid. */
export type Bill = BillsBill & { untilMs: number };

/** The points of a sale. Whoever has the seed can collect them. */
export interface Voucher {
  merchant: string;
  reference: string;
  units: bigint;
  seed: Uint8Array;
}

/** Returns the link that opens a bill or a voucher in the wallet of the explorer at `url`. */
export function codeLink(url: string, chainId: string, code: Bill | Voucher): string {
  const fields = new URLSearchParams({ m: code.merchant, r: code.reference, u: String(code.units) });
  if ("seed" in code) fields.set("k", hex.encode(code.seed));
  else fields.set("t", String(code.untilMs));
  fields.set("c", chainId.slice(0, 16));
  return `${url.replace(/\/+$/, "")}/app/#${"seed" in code ? "collect" : code.in_points ? "redeem" : "pay"}?${fields}`;
}

/** Reads such a link. Throws `usage` if it is incomplete, or for another chain. `chainId` can be a `lineage()`. */
export function parseCode(link: string, chainId: string | string[]): Bill | Voucher {
  const [, kind, query] = /#(collect|redeem|pay)\?(\S*)$/.exec(link.trim()) ?? [];
  const { m, r: reference, u, k, t, c } = Object.fromEntries(new URLSearchParams(query));
  const isKnown = [chainId].flat().some((id) => c === id.slice(0, 16));
  if (!isKnown || !reference || !/^\d{1,19}$/.test(u) || !(kind === "collect" || /^\d{1,15}$/.test(t))) {
    throw new WmallError("usage", "this is not a complete code of this chain");
  }
  const sale = { merchant: showAccount(parseAccount(m)), reference, units: BigInt(u) };
  return kind === "collect" ? { ...sale, seed: parseId(k) } : { ...sale, in_points: kind === "redeem", untilMs: Number(t) };
}
