/** Delivery addresses, encrypted to a shop with HPKE (RFC 9180). A `Mailbox` or an S3 client stores and fetches them. */

import { blake3 } from "@noble/hashes/blake3.js";
import { concatBytes, utf8ToBytes } from "@noble/hashes/utils.js";
import { hex } from "@scure/base";
import { parseAccount } from "./addresses.js";
import { derive } from "./codec.js";
import { WmallError } from "./errors.js";
import type { MallOrder, MallShop } from "./generated.js";
import { open, seal } from "./hpke.js";

const MAX_ADDRESS = 1024;

/** Store `data` as the object `name` in `bucket`, and then cite `digest` in the order. */
export interface SealedAddress {
  bucket: string;
  name: string;
  data: Uint8Array;
  digest: Uint8Array;
}

const info = (buyer: string): Uint8Array => concatBytes(utf8ToBytes("wmall 2026 address v1"), parseAccount(buyer));

function objectName(buyer: string, digest: Uint8Array): string {
  return `addresses/${hex.encode(derive("address name", concatBytes(parseAccount(buyer), digest)))}`;
}

/** Encrypts the delivery address of the account `buyer` to a shop. */
export async function sealAddress({ terms }: MallShop, buyer: string, text: string): Promise<SealedAddress> {
  const [plain, bound] = [utf8ToBytes(text.trim()), info(buyer)];
  if (plain.length < 1 || plain.length > MAX_ADDRESS || !terms.address_bucket) {
    throw new WmallError("usage", `an address has 1 to ${MAX_ADDRESS} bytes, and needs a shop that takes addresses`);
  }
  try {
    const data = await seal(terms.address_key, bound, plain);
    const digest = blake3(data);
    return { bucket: terms.address_bucket, name: objectName(buyer, digest), data, digest };
  } catch {
    throw new WmallError("usage", "the shop's address key is invalid");
  }
}

/** Returns where an order's address is stored, if it has one. */
export function addressObject({ buyer, delivery }: MallOrder): { bucket: string; name: string } | null {
  return delivery && { bucket: delivery.bucket, name: objectName(buyer, delivery.digest) };
}

/** Decrypts the object of an order's address with the merchant's `Key.addressSecret()`. */
export async function openAddress({ buyer, delivery }: MallOrder, data: Uint8Array, secret: Uint8Array): Promise<string> {
  if (!delivery || hex.encode(blake3(data)) !== hex.encode(delivery.digest)) {
    throw new WmallError("corrupt", "this is not the address that the buyer signed for");
  }
  const plain = await open(secret, info(buyer), data);
  if (!plain) throw new WmallError("denied", "this secret does not open the address");
  return new TextDecoder().decode(plain);
}
