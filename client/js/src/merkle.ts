/** Verifies Merkle paths and state proofs, as specified in docs/formats.md and chain/ledger/FORMAT.md. */

import { bytesToNumberBE, equalBytes, numberToBytesBE } from "@noble/curves/utils.js";
import { blake3 } from "@noble/hashes/blake3.js";
import { concatBytes } from "@noble/hashes/utils.js";
import { decode } from "./codec.js";
import { check } from "./errors.js";

type Bytes = Uint8Array;
export type Leaf = [key: Bytes, value: Bytes];

const [LEAF, NODE] = [Uint8Array.of(0), Uint8Array.of(1)];
const hash = (...parts: Bytes[]): Bytes => blake3(concatBytes(...parts));
const prefix = (key: Bytes, bits: number): bigint => bytesToNumberBE(key) >> BigInt(256 - bits);
const isSet = (key: Bytes, bit: number): boolean => (key[bit >> 3] & (128 >> bit % 8)) !== 0;

/** Returns the root of RFC 9162's tree. */
export function listRoot(items: Bytes[]): Bytes {
  if (items.length <= 1) return items.length ? hash(LEAF, items[0]) : hash();
  const split = 2 ** (31 - Math.clz32(items.length - 1));
  return hash(NODE, listRoot(items.slice(0, split)), listRoot(items.slice(split)));
}

/** Verifies a path as in RFC 9162, section 2.1.3.2. */
export function isIncluded(root: Bytes, item: Bytes, index: bigint, count: bigint, path: Bytes[]): boolean {
  if (index >= count) return false;
  let [node, last] = [hash(LEAF, item), count - 1n];
  for (const sibling of path) {
    if (last === 0n) return false;
    if (index & 1n || index === last) {
      node = hash(NODE, sibling, node);
      while (index && !(index & 1n)) [index, last] = [index >> 1n, last >> 1n];
    } else {
      node = hash(NODE, node, sibling);
    }
    [index, last] = [index >> 1n, last >> 1n];
  }
  return last === 0n && equalBytes(node, root);
}

function inner(left: Bytes, right: Bytes): Bytes {
  const node = hash(left, right);
  node[0] &= 127;
  return node;
}

function subtree(depth: number, leaves: Leaf[]): Bytes {
  if (leaves.length === 0) return new Uint8Array(32);
  if (leaves.length === 1) {
    const node = hash(leaves[0][0], hash(leaves[0][1]));
    node[0] |= 128;
    return node;
  }
  const half = (bit: boolean): Bytes => subtree(depth + 1, leaves.filter(([key]) => isSet(key, depth) === bit));
  return inner(half(false), half(true));
}

function verify(root: Bytes, key: Bytes, siblings: Bytes[], leaves: Leaf[]): void {
  const [depth, keys] = [siblings.length, leaves.map(([found]) => bytesToNumberBE(found))];
  check(depth <= 256 && keys.every((found, i) => i === 0 || keys[i - 1] < found), "the state proof is malformed");
  check(leaves.every(([found]) => prefix(found, depth) === prefix(key, depth)), "the state proof is for another key");
  const top = siblings.reduceRight(
    (node, sibling, at) => (isSet(key, at) ? inner(sibling, node) : inner(node, sibling)),
    subtree(depth, leaves),
  );
  check(equalBytes(top, root), "the state proof does not match the checkpoint");
}

/** Returns the value at a state key, or null if the key is proven to be absent. */
export function provenValue(root: Bytes, key: Bytes, encoded: Bytes): Bytes | null {
  const { beside, leaf } = decode("KeyProof", encoded);
  verify(root, key, beside, leaf ? [leaf] : []);
  return leaf && equalBytes(leaf[0], key) ? leaf[1] : null;
}

/** Returns an account's entries from the key `start` on, and the key at which the next page starts. */
export function provenPage(root: Bytes, start: Bytes, encoded: Bytes): { leaves: Leaf[]; next: Bytes | null } {
  const { beside, leaves } = decode("AccountProof", encoded);
  verify(root, start, beside, leaves);
  const first = bytesToNumberBE(start);
  const last = first | ((1n << 128n) - 1n);
  const following = (prefix(start, beside.length) + 1n) << BigInt(256 - beside.length);
  return {
    leaves: leaves.filter(([key]) => first <= bytesToNumberBE(key) && bytesToNumberBE(key) <= last),
    next: following <= last ? numberToBytesBE(following, 32) : null,
  };
}
