/** What the device keeps (client/FORMAT.md). The wallet, the till and the owner's pages have separate names. */

import { base64 } from "@scure/base";

export const role = (["till", "owner"] as const).find((name) => location.pathname.endsWith(`/${name}`)) ?? "wallet";
const PREFIX = `wmall.${role}.1.`;

function replace(_: string, value: unknown): unknown {
  return typeof value === "bigint"
    ? { $int: String(value) }
    : value instanceof Uint8Array
      ? { $bytes: base64.encode(value) }
      : value;
}

function revive(_: string, value: { $int?: string; $bytes?: string } | null): unknown {
  return value?.$int !== undefined ? BigInt(value.$int) : value?.$bytes !== undefined ? base64.decode(value.$bytes) : value;
}

export function load<T>(name: string): T | null {
  return JSON.parse(localStorage.getItem(PREFIX + name) ?? "null", revive) as T | null;
}

/** Null removes the value. Throws if the device cannot store it. */
export function save(name: string, value: unknown): void {
  if (value === null) localStorage.removeItem(PREFIX + name);
  else localStorage.setItem(PREFIX + name, JSON.stringify(value, replace));
  dispatchEvent(new Event("storage"));
}

export function names(start = ""): string[] {
  return Object.keys(localStorage)
    .filter((key) => key.startsWith(PREFIX + start))
    .map((key) => key.slice(PREFIX.length))
    .sort();
}
