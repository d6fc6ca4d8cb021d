/** Texts, numbers and errors in the reader's language. */

import { WmallError, parseAmount, showAmount, showMoney, type Currency } from "wmall";
import { role } from "./storage.js";

/** The part of client/web/explorer/assets/zh.tsv that this bundle uses. `bundle.mjs` defines it. */
declare const CHINESE: Record<string, string>;

export const locale = navigator.languages.find((tag) => /^(en|zh)\b/i.test(tag)) ?? "en";
export const isChinese = /^zh/i.test(locale);

/** Translates a text, and fills in `{0}`, `{1}` and so on. The text must be a literal, so that the build finds it. */
export function t(english: string, ...values: (string | number | bigint)[]): string {
  return ((isChinese && CHINESE[english]) || english).replace(/\{(\d)\}/g, (_, index: string) => String(values[Number(index)]));
}

/** An error whose message is meant for the user. */
export class Notice extends Error {}

const withSeparators = (text: string): string => text.replace(/\d+/, (whole) => BigInt(whole).toLocaleString("en"));

export function number(units: bigint, decimals: number): string {
  return withSeparators(showAmount(units, decimals).replace(/(\.\d\d\d*?)0+$/, "$1"));
}

export const POINT_DECIMALS = 4;
let pointCurrency: Currency | null = null;

/** From now on, `money` shows POINT with this currency's symbol. */
export const showPointAs = (currency: Currency | null): void => void (pointCurrency = currency);

/** Formats an amount of a foreign currency or, without one, of POINT. */
export function moneyIn(foreign: Currency | null | undefined, units: bigint): string {
  const currency = foreign ?? pointCurrency;
  return currency ? withSeparators(showMoney(units, currency)) : `${number(units, POINT_DECIMALS)} POINT`;
}

export const money = (units: bigint): string => moneyIn(null, units);
/** Formats POINT to the nearest coin, for figures that are only read. */
export function roundedMoney(units: bigint): string {
  const coin = 10n ** BigInt(POINT_DECIMALS - (pointCurrency?.decimals ?? 2));
  return money(((units + coin / 2n) / coin) * coin);
}

/** Returns the name of the unit in which amounts of POINT are typed. */
export const pointUnit = (): string => pointCurrency?.code ?? "POINT";
/** Adds the unit to the label of an amount. */
export const inCurrency = (label: string, foreign?: Currency): string => `${label} (${foreign?.code ?? pointUnit()})`;
export const time = (ms: number | bigint, timeZone?: string): string =>
  new Date(Number(ms)).toLocaleString(locale, { dateStyle: "medium", timeStyle: "short", timeZone });
export const short = (address: string): string => `${address.slice(0, 10)}…${address.slice(-6)}`;

/** Formats units as `typedAmount` reads them. */
export const editable = (units: bigint, decimals = POINT_DECIMALS): string => number(units, decimals).replaceAll(",", "");

/** Like `typedAmount`, but an empty text and 0 are allowed. */
export const typedOrZero = (text: string | undefined, decimals: number): bigint =>
  !text || /^0+([.,]0*)?$/.test(text.normalize("NFKC")) ? 0n : typedAmount(text, decimals);

/** Reads a typed amount. Some keypads have only a comma, and Chinese ones type full-width characters. */
export function typedAmount(text: string, decimals: number): bigint {
  try {
    const units = parseAmount(text.normalize("NFKC").replace(/。|,(?=\d{1,2}$)/, "."), decimals);
    if (units > 0n) return units;
  } catch {
    // The notice below covers every mistake.
  }
  throw new Notice(decimals ? t("Enter an amount above 0, such as 12.50.") : t("Enter a whole number above 0, such as 1000."));
}

const CONNECTION_CODES = "unreachable timeout unconfirmed busy unavailable";

export const isConnectionError = (error: unknown): boolean =>
  error instanceof WmallError && CONNECTION_CODES.split(" ").includes(error.code);

/** The text for each error code. An earlier entry takes precedence. */
export const CAUSES: [codes: string, text: string][] = [
  [CONNECTION_CODES, t("No connection. Try again in a moment.")],
  ["corrupt", t("The server's answer could not be verified.")],
  ["insufficient_balance too_few_points", t("There are not enough points.")],
  ["cannot_pay_fee", t("The balance does not cover the network fee.")],
  ["no_allowance not_permitted", t("Collect points at any shop first. That renews your wallet's allowance.")],
  ["bill_paid", t("Someone else has paid this bill.")],
  ["bill_cancelled", t("This bill was cancelled.")],
  ["bill_expired", t("This code has expired. Ask the cashier for a new one.")],
  ["already_claimed", t("These points were already collected, or the purchase was refunded.")],
  ["unknown_sale", t("The shop has no points for this receipt number.")],
  ["above_sale", t("This receipt has fewer points left, or was refunded before.")],
  ["entry_conflict reference_used", t("This receipt number was used for something else.")],
  ["slippage terms_changed", t("The price has changed. Check it and try again.")],
  ["stale_rate no_rate empty_deposit", t("The shop's points cannot be converted at the moment.")],
  ["daily_purchases", t("No more of these points can be bought today.")],
  ["above_payment", t("A refund cannot exceed its payment.")],
  ["shop_lacks_funds", t("The shop's account has too little for this refund.")],
  ["retired_currency", t("This currency is no longer in use.")],
  ["stale_currency", t("There is no current exchange rate for this currency. Try again later.")],
  ["wrong_shop_currency", t("The shop has changed its currency. Reload this page.")],
  ["no_certificate", t("Your certificate has expired, or you have none.")],
  ["no_weight", t("You have no weight in this vote. Lock WMALL first.")],
  ["member_not_active shop_closed no_shop deposit_overdue suspended", t("The shop cannot do business at the moment.")],
  ["trade_too_small", t("The amount is too small.")],
  ["out_of_stock not_for_sale", t("A product is sold out, or has too few left.")],
  ["buyer_limit", t("This exceeds the limit per customer.")],
  ["invalid_coupon", t("This coupon does not exist, or is not valid now.")],
  ["coupon_used", t("This coupon is used up.")],
  ["coupon_minimum", t("Your order is below this coupon's minimum.")],
  ["not_verified", t("This shop sells only to verified customers. Show it your code to get verified.")],
  ["buyer_blocked", t("This shop does not take your orders.")],
  ["has_referrer", t("You have already accepted another invitation.")],
  ["own_invitation", t("This invitation is your own, or comes from someone you invited.")],
  ["not_accepted", t("The recipient does not accept your messages.")],
  ["blocked", t("Unblock this account first.")],
  ["no_reader_key", t("The recipient has not turned messages on.")],
  ["quota_exceeded", t("You have reached today's limit of messages.")],
  ["not_returnable", t("The return period has ended.")],
  ["wrong_state already_rated", t("The order has changed in the meantime.")],
  ["not_attested", t("This provider cannot pay out that much.")],
  ["daily_limit", t("This exceeds what is left of the daily limit of this device or its manager.")],
  [role !== "wallet" ? "no_right denied" : "no_right", t("The shop has not given this device the right to do that.")],
  ["contract_disabled", t("This promotion has been stopped.")],
  ["no_link", t("The shop has not offered you this link yet.")],
  ["not_guardian", t("You are not a guardian of this wallet.")],
  ["wrong_key", t("This key does not open the wallet.")],
];

export function explain(error: unknown): string {
  if (error instanceof Notice) return error.message;
  const code = error instanceof WmallError ? (error.resultName ?? error.code) : "";
  const known = CAUSES.find(([codes]) => codes.split(" ").includes(code));
  return known?.[1] ?? t("That did not work: {0}", `${(error as Error).message} (${code || (error as Error).name})`);
}
