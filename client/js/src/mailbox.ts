/** End-to-end encrypted messages, kept by an explorer's mailbox service (docs/business/design/messages.md). */

import { ed25519, x25519 } from "@noble/curves/ed25519.js";
import { blake3 } from "@noble/hashes/blake3.js";
import { concatBytes, randomBytes, utf8ToBytes } from "@noble/hashes/utils.js";
import { base64, hex } from "@scure/base";
import { parseAccount, showAccount } from "./addresses.js";
import type { Client } from "./client.js";
import { derive, encode } from "./codec.js";
import type { SealedAddress } from "./delivery.js";
import { WmallError } from "./errors.js";
import type { Explorer } from "./explorer.js";
import { open, seal } from "./hpke.js";
import type { Key } from "./keys.js";
import type { Executed } from "./receipts.js";
import { MAX_MESSAGE_BYTES } from "./rules.js";

const SALT = 16;
const MAX_COPIES = 3;
const MAX_PAGES = 200;

/** The conversation with an account, or that of an order. */
export type Thread = { with: string } | { order: number };
export type Relation = "follow" | "block" | "neutral";

/** A sealed message. Sending the same envelope again stores it once. */
export interface Envelope {
  chain: string;
  from: string;
  to: string;
  author: string;
  order: number;
  sent_ms: number;
  digest: string;
  key: string;
  signature: string;
  copies: string[];
}

export interface Letter {
  id: string;
  from: string;
  to: string;
  /** The sender itself, or the member of its staff that wrote. */
  author: string;
  order: number | null;
  sentMs: number;
  /** Null if it was sealed to a key that the reader does not have. */
  text: string | null;
  /** Whether its key still signs for the sender. If not, the key was replaced, or the message is forged. */
  isVerified: boolean;
}

const addressOf = (id: string): string => showAccount(parseAccount(id));

function idOf({ chain, from, to, author, order, sent_ms, digest, key }: Omit<Envelope, "signature" | "copies">): Uint8Array {
  const fields = [chain, from, to, author, BigInt(order), BigInt(sent_ms), digest, key];
  return derive("message", encode(["tuple", ["id", "account", "account", "account", "u64", "u64", "id", "id"]], fields));
}

function isIn(thread: Thread, { order, from, to }: Envelope): boolean {
  return "order" in thread ? order === thread.order : order === 0 && [from, to].map(addressOf).includes(addressOf(thread.with));
}

/** An account's mailbox. Staff name their `shop`, and read its orders' threads with its `addressSecret`. */
export class Mailbox {
  private readonly account: string;
  private readonly secrets: Uint8Array[];

  /** `explorer` must have the same key. */
  constructor(
    private readonly explorer: Explorer,
    private readonly chain: Client,
    private readonly key: Key,
    { shop = key.address, addressSecret }: { shop?: string; addressSecret?: Uint8Array | Uint8Array[] } = {},
  ) {
    this.account = shop;
    this.secrets = [key, ...key.previous].flatMap((one) => [one.readerSecret(), one.addressSecret()]);
    if (addressSecret) this.secrets.push(...[addressSecret].flat());
  }

  private get publicKey(): Uint8Array {
    return x25519.getPublicKey(this.key.readerSecret());
  }

  /** Whether others can seal messages to this key. */
  async isRegistered(): Promise<boolean> {
    const known = await this.chain.tableEntry("private.readers", this.key.address);
    return known !== null && hex.encode(known) === hex.encode(this.publicKey);
  }

  /** Turns messages on, by publishing the reader key. */
  register(): Promise<Executed> {
    return this.chain.execute(this.key, { private: { register: { key: this.publicKey } } });
  }

  private async reader(account: string): Promise<Uint8Array> {
    const key = await this.chain.tableEntry("private.readers", account);
    if (!key) throw new WmallError("no_reader_key", "the recipient has not turned messages on");
    return key;
  }

  /** Returns the parties of a new message, and the proven keys of its other readers. */
  private async route(thread: Thread): Promise<{ from: string; to: string; order: number; readers: Uint8Array[] }> {
    if ("with" in thread) {
      const readers = [await this.reader(thread.with)];
      // A shop's managers read with its address secret.
      for (const party of [thread.with, this.account].filter((one) => one !== this.key.address)) {
        const key = (await this.chain.tableEntry("mall.shops", party))?.terms.address_key;
        if (key?.some(Boolean)) readers.push(key);
      }
      return { from: this.account, to: thread.with, order: 0, readers };
    }

    const [{ buyer, merchant }] = await this.chain.mallOrder(BigInt(thread.order));
    const readers = [(await this.chain.shop(merchant)).terms.address_key].filter((key) => key.some(Boolean));
    const [from, to] = buyer === this.key.address ? [buyer, merchant] : [merchant, buyer];
    const others = readers.length === 0 ? [merchant, buyer] : [buyer];
    for (const other of others) if (other !== this.key.address) readers.push(await this.reader(other));
    return { from, to, order: thread.order, readers };
  }

  /** Seals a text of 1 to 4,096 bytes. Send it within ten minutes. */
  async seal(thread: Thread, text: string): Promise<Envelope> {
    const plain = utf8ToBytes(text.trim().replaceAll("\r\n", "\n"));
    if (plain.length < 1 || plain.length > MAX_MESSAGE_BYTES) throw new WmallError("invalid", `a message has 1 to ${MAX_MESSAGE_BYTES} bytes`);
    const salted = concatBytes(randomBytes(SALT), plain);
    const { readers, ...parties } = await this.route(thread);
    const header = {
      ...parties,
      chain: this.chain.chainId,
      author: this.key.address,
      sent_ms: (await this.explorer.config()).time_ms,
      digest: hex.encode(blake3(salted)),
      key: hex.encode(this.key.public),
    };
    const id = idOf(header);
    // A manager that writes to another shop has no room for its own copy, and reads that of its shop.
    const copies = await Promise.all([this.publicKey, ...readers].slice(-MAX_COPIES).map((reader) => seal(reader, id, salted)));
    return { ...header, signature: base64.encode(this.key.sign(id)), copies: copies.map(base64.encode) };
  }

  /** Stores a message durably for both parties. */
  async send(envelope: Envelope): Promise<void> {
    await this.explorer.mail({ send: envelope });
  }

  private async page(thread: Thread | null, after: string | null): Promise<{ envelopes: Envelope[]; next: string | null }> {
    const page = await this.explorer.mail<{ envelopes: Envelope[]; next: string | null }>({ list: { account: this.account, thread, after } });
    const isSigned = (one: Envelope): boolean => ed25519.verify(base64.decode(one.signature), idOf(one), hex.decode(one.key));
    const isOwn = (one: Envelope): boolean => one.order > 0 || isIn({ with: this.account }, one);
    // The service must not move a message into another thread.
    return { ...page, envelopes: page.envelopes.filter((one) => (!thread || isIn(thread, one)) && isOwn(one) && isSigned(one)) };
  }

  private async salted(envelope: Envelope): Promise<Uint8Array | null> {
    for (const secret of this.secrets) {
      for (const copy of envelope.copies) {
        const salted = await open(secret, idOf(envelope), base64.decode(copy));
        if (salted && hex.encode(blake3(salted)) === envelope.digest) return salted;
      }
    }
    return null;
  }

  /** Whether the key could sign for the sender at the message's time, on this chain or a predecessor. */
  private async wasSigned({ chain, key, sent_ms }: Envelope, account: string, author: string): Promise<boolean> {
    if (!(await this.chain.lineage()).includes(chain)) return false;
    return (await this.chain.queryIfKnown("members", { signed: { account, author, key, at_ms: sent_ms } })) === true;
  }

  /** Returns up to 50 messages of a thread or of all threads, newest first, after the `next` of the previous page. */
  async read(thread: Thread | null = null, after: string | null = null): Promise<{ letters: Letter[]; next: string | null }> {
    const { envelopes, next } = await this.page(thread, after);
    const signers = new Map<string, unknown>();
    // An arbiter can get a message from both parties.
    const letters = new Map<string, Letter>();
    for (const envelope of envelopes) {
      const [from, to, author] = [envelope.from, envelope.to, envelope.author].map(addressOf);
      const signer = from + author + envelope.key;
      if (!signers.has(signer)) signers.set(signer, await this.chain.query("members", { signs: { account: from, author, key: envelope.key } }));
      const id = hex.encode(idOf(envelope));
      const salted = await this.salted(envelope);
      const text = salted ? new TextDecoder().decode(salted.subarray(SALT)) : (letters.get(id)?.text ?? null);
      const isCurrent = signers.get(signer) === true && envelope.chain === this.chain.chainId;
      const isVerified = isCurrent || (await this.wasSigned(envelope, from, author));
      letters.set(id, { id, from, to, author, order: envelope.order || null, sentMs: envelope.sent_ms, text, isVerified });
    }
    return { letters: [...letters.values()], next };
  }

  /** Lets an arbiter read the messages that a disputed order has so far, and returns their number. */
  async disclose(order: number, arbiter: string): Promise<number> {
    const reader = await this.reader(arbiter);
    let count = 0;
    let after: string | null = null;
    for (let pages = 0; pages === 0 || (after !== null && pages < MAX_PAGES); pages++) {
      const { envelopes, next } = await this.page({ order }, after);
      for (const envelope of envelopes) {
        const salted = await this.salted(envelope);
        if (!salted) continue;
        const copies = [base64.encode(await seal(reader, idOf(envelope), salted))];
        await this.explorer.mail({ disclose: { account: this.account, arbiter, envelope: { ...envelope, copies } } });
        count++;
      }
      after = next;
    }
    return count;
  }

  async contacts(): Promise<{ following: string[]; blocked: string[] }> {
    const { following, blocked } = await this.explorer.mail<Record<string, string[]>>("contacts");
    return { following: following.map(addressOf), blocked: blocked.map(addressOf) };
  }

  /** Follows or blocks an account, or stops doing so. */
  async relate(other: string, relation: Relation): Promise<void> {
    await this.explorer.mail({ relate: { other, relation } });
  }

  /** Returns up to 1,000 followers, after an account. */
  async followers(after: string | null = null): Promise<string[]> {
    return (await this.explorer.mail<string[]>({ followers: { after } })).map(addressOf);
  }

  /** Stores a delivery address for a shop. Do this before placing its order. */
  async putAddress(merchant: string, { data }: SealedAddress): Promise<void> {
    await this.explorer.mail({ put_address: { merchant, data: base64.encode(data) } });
  }

  /** Returns the data for `openAddress`, unless it is deleted. */
  async address(order: number): Promise<Uint8Array | null> {
    const data = await this.explorer.mail<string | null>({ address: { order } });
    return data === null ? null : base64.decode(data);
  }

  /** Deletes the address of an order that is shipped or finished. Returns false if it was not stored. */
  forgetAddress(order: number): Promise<boolean> {
    return this.explorer.mail({ forget_address: { order } });
  }
}
