/** Encodes actions and transactions, and decodes receipts. */

import { hex } from "@scure/base";
import { decode, derive, encode } from "./codec.js";
import { WmallError } from "./errors.js";
import { MODULES, type Action, type Body, type DecodedEvent, type Receipt, type Unsigned } from "./generated.js";
import type { Key } from "./keys.js";

/** A position in the chain: a block's height, and the position among its receipts. */
export interface Place {
  height: number;
  position: number;
}

/** A final transaction or scheduled action. */
export interface Executed {
  id: string;
  place: Place;
  timeMs: number;
  /** 0 for success. */
  result: number;
  fee: bigint;
  /** The events that this release can decode. */
  events: DecodedEvent[];
  /** Null for a scheduled action. */
  sender: string | null;
  /** Null for a scheduled action, and if this release cannot decode it. */
  action: Action | null;
  /** Whether an earlier transaction had used the reference, so that this one had no effect. */
  isRepeat: boolean;
}

/** Encodes an action such as `{ payments: { void: { hold: 7n } } }`. */
export function encodeAction(action: Action): Body {
  const entries = Object.entries(action ?? {});
  if (entries.length !== 1 || !Object.hasOwn(MODULES, entries[0][0])) {
    throw new WmallError("usage", `an action has one key, the module: ${Object.keys(MODULES).join(", ")}`);
  }
  const [[name, value]] = entries;
  const [module, layout] = MODULES[name];
  return { module, payload: encode(layout, value, name) };
}

function decodeKnown(module: number, data: Uint8Array, isEvent: boolean): unknown {
  const found = Object.entries(MODULES).find(([, [number]]) => number === module);
  if (!found) return null;
  const [name, [, action, event]] = found;
  try {
    return { [name]: decode(isEvent ? event : action, data) };
  } catch {
    return null;
  }
}

/** Decodes an action, or returns null if it is malformed or newer than this release. */
export function decodeAction({ module, payload }: Body): Action | null {
  return decodeKnown(module, payload, false) as Action | null;
}

/** Returns the id of a transaction, which is what its keys sign. */
export function transactionId(unsigned: Unsigned): string {
  return hex.encode(derive("transaction", encode("Unsigned", unsigned)));
}

/** Signs and encodes a transaction. A draft has placeholder signatures, so it cannot execute. */
export function encodeTransaction(unsigned: Unsigned, keys: Key[], { draft = false } = {}): Uint8Array {
  const message = hex.decode(transactionId(unsigned));
  const signatures = distinct(keys)
    .toSorted((one, other) => (hex.encode(one.public) < hex.encode(other.public) ? -1 : 1))
    .map((key) => ({ key: key.public, signature: draft ? new Uint8Array(64) : key.sign(message) }));
  return encode("Transaction", { unsigned, signatures });
}

/** Returns each key once, although it may sign for both the sender and the sponsor. */
export function distinct(keys: Key[]): Key[] {
  return [...new Map(keys.map((key) => [hex.encode(key.public), key])).values()];
}

function isRepeat(events: DecodedEvent[]): boolean {
  const entries = events.flatMap((event) => ("points" in event ? [event.points] : []));
  const isRepeatedEntry = entries.length > 0 && entries.every((entry) => "repeated" in entry);
  return isRepeatedEntry || events.some((event) => "repeated" in ("payments" in event ? event.payments : "bills" in event ? event.bills : {}));
}

/** Decodes a receipt and its transaction. */
export function executed(receipt: Receipt, place: Place, timeMs: number, unsigned: Unsigned | null): Executed {
  const events = receipt.events.flatMap(({ module, data }) => (decodeKnown(module, data, true) as DecodedEvent) ?? []);
  const [sender, action] = unsigned ? [unsigned.sender, decodeAction(unsigned.body)] : [null, null];
  const { id, code: result, fee } = receipt;
  return { id, place, timeMs, result, fee, events, sender, action, isRepeat: isRepeat(events) };
}
