/** Amounts as people write them, with an asset's decimals. */

import { WmallError } from "./errors.js";

/** Converts an amount such as "2.50" to units. */
export function parseAmount(text: string, decimals: number): bigint {
  if (typeof text !== "string" || !Number.isInteger(decimals)) {
    throw new WmallError("usage", `pass a string such as "2.50", and the asset's decimals`);
  }
  const [matched, whole, fraction = ""] = /^(?=\.?\d)(\d{0,40})(?:\.(\d*))?$/.exec(text.trim()) ?? [];
  if (matched && fraction.length <= decimals) {
    const units = BigInt(whole + fraction.padEnd(decimals, "0"));
    if (units < 1n << 64n) return units;
  }
  throw new WmallError("usage", `"${text}" is not a 64-bit amount with at most ${decimals} decimals, such as 2.50`);
}

/** Formats units with all of an asset's decimals. */
export function showAmount(units: bigint, decimals: number): string {
  if (typeof units !== "bigint" || !Number.isInteger(decimals)) {
    throw new WmallError("usage", "pass units as a bigint, and the asset's decimals");
  }
  if (units < 0n) return `-${showAmount(-units, decimals)}`;
  const digits = units.toString().padStart(decimals + 1, "0");
  return decimals ? `${digits.slice(0, -decimals)}.${digits.slice(-decimals)}` : digits;
}
