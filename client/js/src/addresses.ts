/** The text forms of ids: bech32m (BIP 350) and hexadecimal. */

import { bech32m, hex } from "@scure/base";
import { WmallError } from "./errors.js";

/** Returns the address of an account id. */
export function showAccount(id: Uint8Array): string {
  return bech32m.encode("wmall", bech32m.toWords(id));
}

/** Parses 64 hexadecimal digits. */
export function parseId(text: string): Uint8Array {
  const match = /^(?:0x)?([0-9a-f]{64})$/.exec(String(text).trim().toLowerCase());
  if (!match) throw new WmallError("usage", `"${text}" is not 64 hexadecimal digits`);
  return hex.decode(match[1]);
}

/** Parses an address, or an account id in hexadecimal. */
export function parseAccount(text: string): Uint8Array {
  const lower = String(text).trim().toLowerCase();
  if (lower.startsWith("wmallpk1")) {
    throw new WmallError("usage", "this is a public key, not an account; use the address, wmall1...");
  }
  if (!lower.startsWith("wmall")) return parseId(text);
  const decoded = bech32m.decodeUnsafe(lower);
  const id = decoded && decoded.prefix === "wmall" && bech32m.fromWordsUnsafe(decoded.words);
  if (id && id.length === 32) return id;
  throw new WmallError("usage", `"${text}" is mistyped: its checksum does not match; copy it again`);
}
