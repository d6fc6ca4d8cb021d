/** Amounts of money in a currency. Like POINT, every currency is counted in units of 0.0001. */

import { showAmount } from "./amounts.js";
import { WmallError } from "./errors.js";
import type { Action, CurrenciesCurrency, CurrenciesForeignCurrency, MallPriceChange } from "./generated.js";

export type Currency = CurrenciesCurrency;
/** A listed currency with its last exchange rate, which may be stale. */
export type ForeignCurrency = CurrenciesForeignCurrency;

export const MONEY_DECIMALS = 4;
/** The exchange rate of a currency that is worth one POINT. */
const PARITY = 10n ** 12n;

/** Formats units with a currency's decimals. A fraction of the smallest coin adds decimals, so that nothing is rounded. */
export function showCoins(units: bigint, decimals: number): string {
  const exact = showAmount(units, MONEY_DECIMALS);
  const end = exact.length - MONEY_DECIMALS + decimals;
  return (exact.slice(0, end) + exact.slice(end).replace(/0+$/, "")).replace(/\.$/, "");
}

/** Formats units with a currency's symbol and decimals, such as "S$12.50". */
export function showMoney(units: bigint, currency: Currency): string {
  if (units < 0n) return `-${showMoney(-units, currency)}`;

  const space = /\p{Alphabetic}$/u.test(currency.symbol) ? " " : "";
  return currency.symbol + space + showCoins(units, currency.decimals);
}

function askOf({ currency, rate }: ForeignCurrency, nowMs: number): bigint {
  if (rate && rate.until_ms > nowMs) return rate.ask;
  throw new WmallError("stale_currency", `the currency ${currency.code} has no valid exchange rate`);
}

/** Returns the units of POINT that a buyer pays for an amount of a currency. Throws if the rate is stale. */
export function costOf(amount: bigint, listed: ForeignCurrency, nowMs: number): bigint {
  return (amount * askOf(listed, nowMs) + PARITY - 1n) / PARITY;
}

/** Returns the amount of a gateway's currency that a withdrawal of POINT pays. Throws if the rate is stale. */
export function payoutOf(units: bigint, listed: ForeignCurrency, nowMs: number): bigint {
  const amount = (units * PARITY) / askOf(listed, nowMs);
  return amount - (amount % 10n ** BigInt(MONEY_DECIMALS - listed.currency.decimals));
}

/** Returns the action that changes a shop's prices. `currency` is the code of the shop's foreign currency, if it has one. */
export function priceAction(merchant: string, currency: string | null, change: MallPriceChange): Action {
  if (currency) return { mall: { in_currency: { currency, merchant, change } } };
  if ("products" in change) return { mall: { list: { merchant, ...change } } };
  if ("markdowns" in change) return { mall: { set_sales: { merchant, ...change } } };
  if ("coupon" in change) return { mall: { set_coupon: { merchant, ...change } } };
  return { mall: { set_policy: { merchant, ...change } } };
}
