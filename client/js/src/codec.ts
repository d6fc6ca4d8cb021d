/** The ledger's binary encoding (docs/formats.md), driven by the generated layouts. */

import { bytesToNumberLE, numberToBytesLE } from "@noble/curves/utils.js";
import { blake3 } from "@noble/hashes/blake3.js";
import { concatBytes, utf8ToBytes } from "@noble/hashes/utils.js";
import { hex } from "@scure/base";
import { parseAccount, parseId, showAccount } from "./addresses.js";
import { WmallError, check } from "./errors.js";
import { LAYOUTS, type Layout, type Types } from "./generated.js";

const WIDTHS = new Map([["u8", 1], ["u16", 2], ["u32", 4], ["u64", 8], ["u128", 16]]);

/** Returns one of the ledger's domain-separated hashes, such as that for "transaction". */
export function derive(context: string, data: Uint8Array): Uint8Array {
  return blake3(data, { context: utf8ToBytes(`wmall 2026 ${context} v1`) });
}

function resolve(layout: Layout): Layout {
  return typeof layout === "string" && Object.hasOwn(LAYOUTS, layout) ? LAYOUTS[layout] : layout;
}

function encodePrimitive(layout: string, value: unknown): Uint8Array | undefined {
  const width = WIDTHS.get(layout);
  if (width && (typeof value === "bigint" || Number.isSafeInteger(value))) {
    const number = BigInt(value as number);
    return number === BigInt.asUintN(8 * width, number) ? numberToBytesLE(number, width) : undefined;
  }
  if (layout === "unit" && value === null) return new Uint8Array();
  if (layout === "bool" && typeof value === "boolean") return Uint8Array.of(Number(value));
  if (layout === "bytes" && value instanceof Uint8Array) return concatBytes(encode("u64", value.length), value);
  if (typeof value !== "string") return undefined;
  if (layout === "string" && !/\p{Surrogate}/u.test(value)) return encode("bytes", utf8ToBytes(value));
  if (layout === "account") return parseAccount(value);
  return layout === "id" ? parseId(value) : undefined;
}

function encodeComposite(layout: Exclude<Layout, string>, value: unknown, path: string): Uint8Array | undefined {
  const items = (layouts: Layout[]): Uint8Array | undefined =>
    Array.isArray(value) && value.length === layouts.length
      ? concatBytes(...layouts.map((item, i) => encode(item, value[i], `${path}[${i}]`)))
      : undefined;
  const fields = new Map<string, unknown>(typeof value === "object" && value ? Object.entries(value) : []);
  switch (layout[0]) {
    case "fixed":
      return value instanceof Uint8Array && value.length === layout[1] ? value : undefined;
    case "option":
      return value === null ? Uint8Array.of(0) : concatBytes(Uint8Array.of(1), encode(layout[1], value, path));
    case "list":
      if (!Array.isArray(value)) return undefined;
      return concatBytes(encode("u64", value.length), encode(["array", layout[1], value.length], value, path));
    case "array":
      return items(Array<Layout>(layout[2]).fill(layout[1]));
    case "tuple":
      return items(layout[1]);
    case "struct": {
      const expected = Object.entries(layout[1]);
      if (fields.size !== expected.length || !expected.every(([name]) => fields.has(name))) return undefined;
      return concatBytes(...expected.map(([name, field]) => encode(field, fields.get(name), `${path}.${name}`)));
    }
    case "enum": {
      const [name, content] = typeof value === "string" ? [value, null] : fields.size === 1 ? [...fields][0] : [""];
      const number = Object.keys(layout[1]).indexOf(name);
      if (number < 0) return undefined;
      return concatBytes(encode("u32", number), encode(layout[1][name], content, `${path}.${name}`));
    }
  }
}

/** Encodes a value. Throws `usage`, with the path of the field, if the value does not fit the layout. */
export function encode(type: Layout, value: unknown, path = "value"): Uint8Array {
  const layout = resolve(type);
  const bytes = typeof layout === "string" ? encodePrimitive(layout, value) : encodeComposite(layout, value, path);
  if (bytes) return bytes;
  let expected = `of the type ${JSON.stringify(layout)}`;
  if (layout[0] === "struct") expected = `an object with exactly the keys ${Object.keys(layout[1]).join(", ")}`;
  if (layout[0] === "enum") expected = `one of ${Object.keys(layout[1]).join(", ")}`;
  throw new WmallError("usage", `${path} must be ${expected}`);
}

/** Reads values from the front of a byte string. Malformed data throws `corrupt`. */
export class Decoder {
  constructor(private rest: Uint8Array) {}

  /** Number of bytes that have not been read. */
  get left(): number {
    return this.rest.length;
  }

  private take(length: number): Uint8Array {
    check(length <= this.left, "an encoded value is truncated");
    const taken = Uint8Array.from(this.rest.subarray(0, length));
    this.rest = this.rest.subarray(length);
    return taken;
  }

  private below(layout: string, limit: number): number {
    const number = Number(this.read(layout));
    check(number < limit, "an encoded value has an invalid tag or length");
    return number;
  }

  private primitive(layout: string): unknown {
    const width = WIDTHS.get(layout);
    if (width) return width < 8 ? Number(bytesToNumberLE(this.take(width))) : bytesToNumberLE(this.take(width));
    switch (layout) {
      case "unit":
        return null;
      case "bool":
        return this.below("u8", 2) === 1;
      case "bytes":
        return this.take(Number(this.read("u64")));
      case "account":
        return showAccount(this.take(32));
      case "id":
        return hex.encode(this.take(32));
      case "string": {
        const bytes = this.take(Number(this.read("u64")));
        try {
          return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes);
        } catch {
          throw new WmallError("corrupt", "an encoded string is not UTF-8");
        }
      }
    }
    throw new WmallError("usage", `there is no type ${layout}`);
  }

  /** Reads one value. */
  read(type: Layout): unknown {
    const layout = resolve(type);
    if (typeof layout === "string") return this.primitive(layout);
    switch (layout[0]) {
      case "fixed":
        return this.take(layout[1]);
      case "option":
        return this.read("bool") ? this.read(layout[1]) : null;
      case "list":
        return this.read(["array", layout[1], this.below("u64", this.left)]);
      case "array":
        return Array.from({ length: layout[2] }, () => this.read(layout[1]));
      case "tuple":
        return layout[1].map((item) => this.read(item));
      case "struct":
        return Object.fromEntries(Object.entries(layout[1]).map(([name, field]) => [name, this.read(field)]));
      case "enum": {
        const variants = Object.entries(layout[1]);
        const [name, content] = variants[this.below("u32", variants.length)];
        return content === "unit" ? name : { [name]: this.read(content) };
      }
    }
  }
}

/** Decodes a value from the whole of `data`. */
export function decode<Name extends keyof Types>(layout: Name, data: Uint8Array): Types[Name];
export function decode(layout: Layout, data: Uint8Array): unknown;
export function decode(layout: Layout, data: Uint8Array): unknown {
  const decoder = new Decoder(data);
  const value = decoder.read(layout);
  check(decoder.left === 0, "an encoded value has trailing bytes");
  return value;
}
