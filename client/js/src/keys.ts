/** Secret keys and member secrets, in the command line's file formats. */

import type { FileHandle } from "node:fs/promises";
import { ed25519 } from "@noble/curves/ed25519.js";
import { blake3 } from "@noble/hashes/blake3.js";
import { randomBytes, utf8ToBytes } from "@noble/hashes/utils.js";
import { hex } from "@scure/base";
import { parseAccount, showAccount } from "./addresses.js";
import { derive } from "./codec.js";
import { WmallError } from "./errors.js";
import { bareMember } from "./rules.js";

const KEY_HEAD = "wmall ed25519 secret key v1";
const MAX_FILE = 65536;
const MEMBER_HEAD = "wmall member secret 1";
const IS_POSIX = globalThis.process?.platform !== "win32";

async function withFile<T>(path: string, flags: string, use: (file: FileHandle) => Promise<T>): Promise<T> {
  let file: FileHandle | undefined;
  try {
    // An import would keep the package from bundling for browsers.
    file = await process.getBuiltinModule("fs/promises").open(path, flags, 0o600);
    return await use(file);
  } catch (thrown) {
    const { code, message } = thrown as NodeJS.ErrnoException;
    throw new WmallError(code === "EEXIST" ? "already_exists" : flags === "r" ? "bad_config" : "local", message);
  } finally {
    await file?.close();
  }
}

async function readSecret(path: string, head: string, isPrivate: boolean): Promise<[Uint8Array, string]> {
  const [{ mode }, { buffer, bytesRead }] = await withFile(path, "r", (file) =>
    Promise.all([file.stat(), file.read(new Uint8Array(MAX_FILE), 0, MAX_FILE)]),
  );
  if (isPrivate && IS_POSIX && mode & 0o077) {
    throw new WmallError("bad_config", `${path}: other users can access this file; restrict it with \`chmod 600\``);
  }
  return parseSecret(buffer.subarray(0, bytesRead), head, path);
}

export function parseSecret(buffer: Uint8Array, head: string, path: string): [Uint8Array, string] {
  const encoding = buffer[0] === 0xff ? "utf-16le" : buffer[0] === 0xfe ? "utf-16be" : "utf-8";
  const text = new TextDecoder(encoding).decode(buffer);
  const match = new RegExp(`^\\s*${head}\\s+([0-9a-fA-F]{64})(\\s|$)`).exec(text);
  if (!match) throw new WmallError("bad_config", `${path}: expected the line "${head}" and 64 hexadecimal digits`);
  return [hex.decode(match[1]), text.slice(match[0].length)];
}

/** An Ed25519 secret key. */
export class Key {
  readonly #seed: Uint8Array;
  readonly public: Uint8Array;
  /** The account for which the key signs. */
  readonly address: string;
  /** The keys that `wmall chain key rotate` replaced, newest first. They open older delivery addresses. */
  readonly previous: readonly Key[] = [];

  constructor(seed: Uint8Array) {
    if (seed.length !== 32) throw new WmallError("usage", "a seed has 32 bytes");
    this.#seed = Uint8Array.from(seed);
    this.public = ed25519.getPublicKey(seed);
    this.address = showAccount(derive("account", this.public));
  }

  /** Returns the key as a signer of an account that has it as a replacement. `save` stores only the key. */
  forAccount(address: string): Key {
    return Object.assign(new Key(this.#seed), { address: showAccount(parseAccount(address)), previous: this.previous });
  }

  /** Generates a random key. */
  static generate(): Key {
    return new Key(randomBytes(32));
  }

  /** Reads a key file. Rejects a file that other users can access. */
  static async load(path: string): Promise<Key> {
    return Key.fromFields(...(await readSecret(path, KEY_HEAD, true)));
  }

  /** Reads the contents of a key file. */
  static parse(file: Uint8Array): Key {
    return Key.fromFields(...parseSecret(file, KEY_HEAD, "the key"));
  }

  private static fromFields(seed: Uint8Array, rest: string): Key {
    const seeds = [...rest.matchAll(/^\s*previous[ \t]+([0-9a-fA-F]{64})\s*$/gm)];
    const key = Object.assign(new Key(seed), { previous: seeds.map((match) => new Key(hex.decode(match[1]))) });
    return key.forAccount(/^\s*account[ \t]+(\S+)\s*$/m.exec(rest)?.[1] ?? key.address);
  }

  /** Writes the key to a new file with mode 0600. Fails if the file exists. */
  async save(path: string): Promise<void> {
    await withFile(path, "wx", async (file) => {
      const account = this.address === new Key(this.#seed).address ? "" : `account ${this.address}\n`;
      const previous = this.previous.map((key) => `previous ${hex.encode(key.#seed)}\n`).join("");
      await file.writeFile(`${KEY_HEAD}\n${hex.encode(this.#seed)}\n${account}${previous}`);
      await file.sync();
    });
    if (IS_POSIX) await withFile(process.getBuiltinModule("path").dirname(path), "r", (directory) => directory.sync());
  }

  /** Returns the signature of a message. */
  sign(message: Uint8Array): Uint8Array {
    return ed25519.sign(message, this.#seed);
  }

  /** Returns the member secret of the merchant that has this key. */
  memberSecret(): MemberSecret {
    return new MemberSecret(derive("member secret", (this.previous.at(-1) ?? this).#seed));
  }

  /** Returns the secret that opens the delivery addresses of the shop that this key has opened. */
  addressSecret(): Uint8Array {
    return derive("address secret", this.#seed);
  }

  /** Returns the secret that opens the messages to this key. */
  readerSecret(): Uint8Array {
    return derive("reader key", this.#seed);
  }
}

/** The key of the hash that hides a merchant's member numbers. It cannot sign anything. */
export class MemberSecret {
  readonly #secret: Uint8Array;
  readonly fingerprint: Uint8Array;

  constructor(secret: Uint8Array) {
    this.#secret = secret;
    this.fingerprint = derive("member fingerprint", secret);
  }

  /** Reads a file that `wmall points secret` wrote. */
  static async load(path: string): Promise<MemberSecret> {
    return new MemberSecret((await readSecret(path, MEMBER_HEAD, false))[0]);
  }

  /** Reads the contents of such a file. */
  static parse(file: Uint8Array): MemberSecret {
    return new MemberSecret(parseSecret(file, MEMBER_HEAD, "the member secret")[0]);
  }

  /** Returns the contents of such a file. */
  toFile(): Uint8Array {
    return utf8ToBytes(`${MEMBER_HEAD}\n${hex.encode(this.#secret)}\n`);
  }

  /** Returns what the chain sees of a member number. As in imports, `1001.0`, `'1001` and `="1001"` are all `1001`. */
  member(number: string): Uint8Array {
    return this.exactMember(bareMember(number));
  }

  /** Like `member`, for the text as it is. */
  exactMember(number: string): Uint8Array {
    if (!number) throw new WmallError("usage", "the member number is empty");
    return blake3(utf8ToBytes(number), { key: this.#secret }).slice(0, 16);
  }
}
