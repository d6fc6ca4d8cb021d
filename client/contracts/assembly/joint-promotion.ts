// A promotion of two merchants. An account that buys from both in time gets cash back, once. Each merchant pays half,
// from a budget that it can take back afterwards. Amounts are in 0.0001 POINT.

import { address, argument, caller, check, decimal, emit, funds, get, integer, output, owner, pay, set, time } from "./wmall";

const DAY_MS: u64 = 86_400_000;

function otherThan(merchant: string): string {
  check(merchant == owner() || merchant == get("partner"), "this merchant is not in the promotion");
  return merchant == owner() ? get("partner") : owner();
}

function budget(merchant: string): u64 {
  return integer(get("budget/" + merchant));
}

function spend(merchant: string, units: u64): void {
  set("budget/" + merchant, decimal(budget(merchant) - units));
}

/** Arguments: the partner's address, the smallest purchase, each merchant's share of the cash back, and the days. */
export function init(): void {
  set("partner", address(argument("partner")));
  check(get("partner") != owner(), "the partner must be another merchant");
  set("minimum", argument("minimum"));
  set("share", argument("share"));
  check(integer(get("share")) < integer(get("minimum")), "the share must be less than the smallest purchase");
  const days = integer(argument("days"));
  check(days >= 1 && days <= 366, "a promotion lasts 1 to 366 days");
  set("until", decimal(time() + days * DAY_MS));
}

/** Returns the terms, for the partner to check before it pays. */
export function terms(): void {
  output(`partner ${get("partner")}, minimum ${get("minimum")}, share ${get("share")}, until ${get("until")}`);
}

/** A merchant adds the attached POINT to its budget. */
export function fund(): void {
  otherThan(caller());
  set("budget/" + caller(), decimal(budget(caller()) + funds("POINT")));
}

/** Passes the attached POINT on to the merchant that the argument names. Returns the cash back, if the budgets last. */
export function buy(): void {
  const merchant = address(argument("merchant"));
  const other = otherThan(merchant);
  check(time() < integer(get("until")), "the promotion has ended");
  check(funds("POINT") >= integer(get("minimum")), "the purchase is too small");
  pay(merchant, "POINT", funds("POINT"));
  const key = "bought/" + caller();
  output("0");
  if (get(key) == "") set(key, merchant);
  const share = integer(get("share"));
  if (get(key) != other || min(budget(merchant), budget(other)) < share) return;
  set(key, "both");
  spend(merchant, share);
  spend(other, share);
  pay(caller(), "POINT", 2 * share);
  emit("rewarded", caller());
  output(decimal(2 * share));
}

/** After the end, a merchant takes back the rest of its budget. */
export function withdraw(): void {
  check(time() >= integer(get("until")), "the promotion is still running");
  pay(caller(), "POINT", budget(caller()));
  set("budget/" + caller(), "");
}
