/** Reaches the validators through an explorer, as a browser must. The account's key signs in, so it needs no token. */

import { hex } from "@scure/base";
import { Client } from "./client.js";
import { derive, encode } from "./codec.js";
import { WmallError } from "./errors.js";
import type { Key } from "./keys.js";
import type { Transport } from "./rpc.js";

const TIMEOUT_MS = 20_000;
/** The mailbox service takes up to 25 seconds for a call. */
const MAIL_TIMEOUT_MS = 30_000;

/** What an explorer says about itself. */
export interface ExplorerConfig {
  chain: string;
  validators: number;
  /** Whether it serves images and takes delivery addresses. */
  has_store: boolean;
  /** Whether it runs the mailbox service. */
  has_mail?: boolean;
  /** The bucket for the photos and delivery addresses of shops that use the owner's pages. */
  shop_bucket?: string | null;
  time_ms: number;
  nonce: string;
  ticket: string;
}

export async function read<T>(request: Promise<Response>): Promise<T> {
  const body = (await request
    .then((response) => response.json())
    .catch((error: unknown) => {
      throw error instanceof WmallError
        ? error
        : new WmallError("unreachable", `the explorer does not respond: ${String(error)}`);
    })) as T & { error?: { code: string; reason: string; hint?: string } };
  if (body?.error) throw Object.assign(new WmallError(body.error.code, body.error.reason), { hint: body.error.hint });
  return body;
}

/** A session at an explorer, which renews itself. Without a key, it has a visitor's rights. */
export class Explorer implements Transport {
  private readonly origin: string;
  private token?: Promise<string>;
  private clockOffset = 0;

  constructor(
    url: string,
    private readonly key?: Key,
  ) {
    this.origin = new URL(url).origin;
  }

  /** Returns the explorer's time, because a phone's clock may be wrong. */
  now(): number {
    return Date.now() + this.clockOffset;
  }

  async config(): Promise<ExplorerConfig> {
    const config = await read<ExplorerConfig>(fetch(`${this.origin}/app/config`, { signal: AbortSignal.timeout(TIMEOUT_MS) }));
    this.clockOffset = config.time_ms - Date.now();
    return config;
  }

  /** Returns a client that verifies the explorer's responses against `chainId`. With the number of `validators`, it sends nothing yet. */
  async client(chainId: string, { timeoutMs = 60_000, validators = 0 } = {}): Promise<Client> {
    const length = Math.min(validators || (await this.config()).validators, 100);
    return new Client(
      Array.from({ length }, (_, index) => `${this.origin}/app/rpc/${index}`),
      chainId,
      { timeoutMs, transport: this },
    );
  }

  private async signIn(key: Key): Promise<string> {
    const { nonce, ticket } = await this.config();
    const signature = key.sign(
      derive("sign-in", encode(["tuple", ["string", "account"]], [`${this.origin}/login#${nonce}`, key.address])),
    );
    const response = [key.address, ...[key.public, signature.subarray(0, 32), signature.subarray(32)].map(hex.encode)].join(".");
    const request = { method: "POST", body: new URLSearchParams({ ticket, response }), signal: AbortSignal.timeout(TIMEOUT_MS) };
    return (await read<{ token: string }>(fetch(`${this.origin}/app/session`, request))).token;
  }

  async fetch(url: string, request: RequestInit, mayRenew = true): Promise<Response> {
    if (!this.key) return fetch(url, request);
    const token = (this.token ??= this.signIn(this.key));
    const forget = (): void => void (this.token === token && delete this.token);
    token.catch(forget);
    const response = await fetch(url, { ...request, headers: { authorization: `Bearer ${await token}` } });
    if (response.status !== 401 || !mayRenew) return response;
    forget();
    return this.fetch(url, request, false);
  }

  /** Makes a call of the mailbox service. `Mailbox` has a method for each. */
  mail<T>(call: unknown): Promise<T> {
    const request = { method: "POST", body: JSON.stringify(call), signal: AbortSignal.timeout(MAIL_TIMEOUT_MS) };
    return read(this.fetch(`${this.origin}/app/mail`, request));
  }

  /** Returns the ids of the products that are often bought with a product. */
  boughtTogether(product: number): Promise<number[]> {
    return read(fetch(`${this.origin}/app/together/${product}`, { signal: AbortSignal.timeout(TIMEOUT_MS) }));
  }

  /** Stores the `data` of the sealed address that an order cites. With null, deletes it. */
  async storeAddress(order: bigint, data: Uint8Array | null): Promise<void> {
    const request = { method: "POST", body: Uint8Array.from(data ?? []), signal: AbortSignal.timeout(TIMEOUT_MS) };
    await read(this.fetch(`${this.origin}/app/addresses/${order}`, request));
  }
}
