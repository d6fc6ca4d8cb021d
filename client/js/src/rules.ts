/** The rules that a client applies by itself. tests/sdk/rules.json keeps them equal to those of the Rust SDK. */

export const MAX_CONVERSIONS = 8;
export const MAX_MESSAGE_BYTES = 4096;
export const MAX_IMAGE_BYTES = 2 << 20;
export const DEFAULT_RETURN_DAYS = 7;
const DEFAULT_SLIPPAGE_BPS = 50n;
const BPS = 10_000n;

/** Returns the least that a trade accepts for a quote. */
export const lowestProceeds = (quote: bigint): bigint => quote - (quote * DEFAULT_SLIPPAGE_BPS) / BPS;

export const withdrawalFee = (units: bigint, feeBps: bigint): bigint => (units * feeBps + BPS - 1n) / BPS;

/** Removes what spreadsheets and scanners add to a member number: `1001.0`, `'1001` and `="1001"` are all `1001`. */
export function bareMember(number: string): string {
  const padding = "[\\s\x85\x1c-\x1f]+";
  const trim = (text: string): string => text.replace(new RegExp(`^${padding}|${padding}$`, "g"), "");
  const bare = trim(trim(number).replace(/^="(.*)"$/s, "$1").replace(/^'/, ""));
  return bare.replace(/^(\d+)[.,]00?$/, "$1");
}

/** Returns the one spelling of a bare member: an email address in lower case, and a number without separators. */
export function canonicalMember(number: string): string {
  if (number.includes("@")) return number.replace(/[A-Z]/g, (letter) => letter.toLowerCase());

  const grouped = /^([1-9]\d{0,2}([,.' \u00a0\u202f])\d{3}(?:\2\d{3})*)(?:[.,]00?)?$/.exec(number);
  return grouped ? grouped[1].replace(/\D/g, "") : number;
}
