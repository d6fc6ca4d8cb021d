/** The cart, which stays on the device. */

import { load, save } from "../storage.js";

export interface Line {
  merchant: string;
  product: number;
  sku: string;
  quantity: number;
  referrer: string | null;
}

export const cart = (): Line[] => load("cart") ?? [];
const isSame = (one: Line, other: Line): boolean => one.merchant === other.merchant && one.sku === other.sku;

export function change(line: Line, by: number): void {
  const lines = cart().some((known) => isSame(known, line)) ? cart() : [...cart(), { ...line, quantity: 0 }];
  save(
    "cart",
    lines
      .map((known) => (isSame(known, line) ? { ...known, quantity: known.quantity + by } : known))
      .filter(({ quantity }) => quantity > 0),
  );
}
