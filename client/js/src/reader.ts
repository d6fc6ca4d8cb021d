/** Reads balances, assets, tables and histories, and verifies their proofs. */

import { bytesToNumberBE, equalBytes } from "@noble/curves/utils.js";
import { concatBytes, utf8ToBytes } from "@noble/hashes/utils.js";
import { base64, hex } from "@scure/base";
import { parseAccount, parseId } from "./addresses.js";
import { decode, derive, encode } from "./codec.js";
import type { Currency, ForeignCurrency } from "./currencies.js";
import { WmallError, check } from "./errors.js";
import { TABLES, type BillsBill, type BillsPayment, type Checkpoint, type PointsCard, type Tables, type Unsigned } from "./generated.js";
import type { MemberSecret } from "./keys.js";
import { provenPage, provenValue } from "./merkle.js";
import type { Network, Peer } from "./network.js";
import { executed, transactionId, type Executed, type Place } from "./receipts.js";
import { InvalidRequest, QUICK_CALL_MS, sleep } from "./rpc.js";
import { canonicalId } from "./spellings.js";

const PAGE = 100;
const MAX_PARTIAL_PAGES = 100;
const POLL_MS = 500;

/** A score from 0 to 99, with the inputs of its formula. */
export interface CreditRating {
  score: number;
  conduct: { closed: number; lost_disputes: number; unshipped: number };
  covered_periods: number;
  short_periods: number;
}

/** An order has entered a state. */
export interface OrderNotice {
  order: number;
  state: Tables["mall.orders"][1]["state"];
  at_ms: number;
  note: string;
}

/** An account's invitations, its units of WMALL to claim, and its monthly statements. */
export interface Contributor {
  referrer: string | null;
  invited: number;
  claimable: string;
  statements: { month: string; lines: { heading: string; count: number; units: string }[] }[];
}

/** An asset's id or symbol. */
export type AssetName = number | string;

/** An asset. `supply` is in units. */
export interface AssetInfo {
  id: number;
  symbol: string | null;
  name: string;
  decimals: number;
  issuer: string;
  supply: bigint;
}

/** An account's units of one asset, at the checkpoint with this height. */
export interface Balance {
  asset: number;
  units: bigint;
  height: number;
}

/** Up to 100 entries, oldest first, and the `start` of the next page. */
export interface HistoryPage {
  entries: Executed[];
  next: Place;
}

/** Up to 100 entries, newest first. Their places have no position. */
export interface ActivityPage {
  entries: Executed[];
  /** The `before` of the next page, or null on the last one. */
  next: object | null;
  /** The first block that the validator has indexed. */
  firstIndexed: number;
}

export interface HistoryOptions {
  /** The first position to return. The default is the start of the chain. */
  start?: Place;
  /** Lists the account's scheduled actions instead of its transactions. */
  scheduled?: boolean;
  /** With `false`, the entries are one validator's report, without proofs. */
  verify?: boolean;
}

/** Joins the first 16 bytes of each half of a state key. */
export function stateKey(owner: Uint8Array, entry: Uint8Array = new Uint8Array(16)): Uint8Array {
  return concatBytes(owner.subarray(0, 16), entry.subarray(0, 16));
}

function tablePrefix(module: number, name: string): Uint8Array {
  return derive("table", concatBytes(encode("u16", module), utf8ToBytes(name)));
}

/** Returns the proven value at a state key, and the checkpoint that proves it. */
export async function readValue(peer: Peer, key: Uint8Array): Promise<[Uint8Array | null, Checkpoint]> {
  const view = await peer.validator.call("stateProof", [hex.encode(key)]);
  const checkpoint = await peer.checkpoint(view.checkpoint);
  return [provenValue(checkpoint.state, key, base64.decode(view.proof)), checkpoint];
}

function unsignedOf(encoded: string | null): Unsigned | null {
  return encoded ? decode("Transaction", base64.decode(encoded)).unsigned : null;
}

async function readTransaction(peer: Peer, id: string): Promise<Executed> {
  const view = await peer.validator.call("transaction", [id], 2 * QUICK_CALL_MS);
  if (!view.proof) throw new WmallError("not_found", `transaction ${id} is not final yet`);
  const [{ receipt, header, index }, unsigned] = [await peer.receipt(view.proof, id), unsignedOf(view.transaction)];
  const ownId = unsigned ? transactionId(unsigned) : hex.encode(derive("scheduled", receipt.events[0].data));
  check(ownId === id, "the transaction does not match its receipt");
  return executed(receipt, { height: Number(header.sequence), position: index }, Number(header.time), unsigned);
}

/** Whether the token sees all of an entry. Its own part of a batch has no proof. */
function isWhole(entry: { id: string; transaction: string | null; receipt: string }): boolean {
  if (entry.transaction) return true;
  const [first] = decode("Receipt", base64.decode(entry.receipt)).events;
  return first !== undefined && hex.encode(derive("scheduled", first.data)) === entry.id;
}

async function readHistory(peer: Peer, subject: object, start: Place, verify: boolean): Promise<HistoryPage> {
  let from = { height: start.height, index: start.position };
  let listed;
  for (let pages = 1; ; pages++) {
    const all = (await peer.validator.call("history", [subject, from, PAGE], 2 * QUICK_CALL_MS)).entries.slice(0, PAGE);
    listed = verify ? all.filter(isWhole) : all;
    if (listed.length > 0 || all.length === 0) break;
    if (pages === MAX_PARTIAL_PAGES) {
      throw new WmallError("denied", "the token sees these entries only in part, so they have no proof; pass verify: false");
    }
    const { height, index } = all[all.length - 1].place;
    from = { height, index: index + 1 };
  }
  // The validator's own `next` has no proof, and could move the cursor past future entries.
  const page: HistoryPage = { entries: [], next: start };
  for (const { id, place, time_ms, receipt, transaction } of listed) {
    const reported = { height: place.height, position: place.index };
    const entry = verify
      ? await readTransaction(peer, id)
      : executed(decode("Receipt", base64.decode(receipt)), reported, time_ms, unsignedOf(transaction));
    const { height, position } = entry.place;
    check((height - page.next.height || position - page.next.position) >= 0, "the history repeats a transaction");
    page.entries.push(entry);
    page.next = { height, position: position + 1 };
  }
  return page;
}

/** The reading half of `Client`. */
export class Reader {
  constructor(protected readonly network: Network) {}

  /** The chain id. */
  get chainId(): string {
    return hex.encode(this.network.chain);
  }

  /** Returns the time by which transactions and bills expire, in milliseconds since the Unix epoch. */
  now(): number {
    return this.network.transport.now();
  }

  /** Whether no further block can have a time up to `ms`, as one validator reports it. An idle chain makes no blocks. */
  async hasPassed(ms: number): Promise<boolean> {
    return this.network.inquire(async (peer) => {
      const { height, final_height, stalled_ms, connected, validators } = peer.status;
      const isIdle = height === final_height && !stalled_ms && 3 * connected > 2 * validators;
      if (isIdle && (peer.validator.clockMs || this.now()) > ms + 25_000) return true;
      return (await peer.checkpoint(await peer.validator.call("checkpoint", [null]))).time > ms;
    });
  }

  private async value(key: Uint8Array): Promise<Uint8Array | null> {
    return (await this.network.inquire((peer) => readValue(peer, key)))[0];
  }

  /** Returns a proven entry of a table such as "members.members", or null if it is absent. */
  async tableEntry<Name extends keyof Tables>(table: Name, key: Tables[Name][0]): Promise<Tables[Name][1] | null> {
    if (!Object.hasOwn(TABLES, table)) throw new WmallError("usage", `there is no table "${table}"`);
    const [module, name, keyType, valueType] = TABLES[table];
    const entry = keyType === "position" ? encode("u128", key).reverse() : derive("table entry", encode(keyType, key));
    const owner = concatBytes(tablePrefix(module, name).subarray(0, 8), utf8ToBytes("wm-table"));
    const value = await this.value(stateKey(owner, entry));
    return value && (decode(valueType, value) as Tables[Name][1]);
  }

  protected async assetId(asset: AssetName): Promise<number> {
    const id = typeof asset === "string" ? await this.tableEntry("ledger.symbols", asset.trim().toUpperCase()) : asset;
    if (id === null) throw new WmallError("not_found", `no asset has the symbol "${asset}"`);
    return id;
  }

  /** Returns an asset by id or symbol, proven. */
  async asset(asset: AssetName): Promise<AssetInfo> {
    const id = await this.assetId(asset);
    const found = await this.value(stateKey(tablePrefix(0, "assets"), derive("table entry", encode("u32", id))));
    if (!found) throw new WmallError("not_found", `there is no asset ${id}`);
    return { id, symbol: (await this.tableEntry("ledger.asset-terms", id))?.symbol ?? null, ...decode("Asset", found) };
  }

  /** Returns the address of the merchant whose points have this id or symbol, proven. */
  async merchant(points: AssetName): Promise<string> {
    const merchant = await this.tableEntry("points.merchants", BigInt(await this.assetId(points)));
    if (!merchant) throw new WmallError("not_found", `${points} is an asset, but not a merchant's points`);
    return merchant;
  }

  /** Returns an account's units of an asset, proven. */
  async balance(account: string, asset: AssetName): Promise<bigint> {
    const entry = derive("holding", encode("u32", await this.assetId(asset), "asset"));
    const holding = await this.value(stateKey(parseAccount(account), entry));
    return holding ? decode("Holding", holding).balance : 0n;
  }

  /** Returns all balances of an account by asset id, proven to be complete. */
  async balances(account: string): Promise<Balance[]> {
    const [id, found] = [parseAccount(account), [] as Balance[]];
    for (let start: Uint8Array | null = stateKey(id); start; ) {
      const from: Uint8Array = start;
      const { leaves, next, height } = await this.network.inquire(async (peer) => {
        const view = await peer.validator.call("accountPage", [hex.encode(id), hex.encode(from)]);
        const { state, sequence } = await peer.checkpoint(view.checkpoint);
        return { ...provenPage(state, from, base64.decode(view.proof)), height: Number(sequence) };
      });
      for (const [, value] of leaves.filter(([key]) => !equalBytes(key, stateKey(id)))) {
        const { asset, balance } = decode("Holding", value);
        found.push({ asset, units: balance, height });
      }
      start = next;
    }
    return found.sort((one, other) => one.asset - other.asset);
  }

  /**
   * Returns what the chain sees of a member number, after checking that the secret is the current one. An email's letter
   * case and thousands separators are ignored, unless this very spelling already has a card.
   */
  async member(points: AssetName, number: string, secret: MemberSecret): Promise<Uint8Array> {
    const program = await this.tableEntry("points.programs", await this.merchant(points));
    if (!program || !equalBytes(program.fingerprint, secret.fingerprint)) {
      throw new WmallError("usage", `this is not the member secret of ${points}; \`wmall points secret\` saves it`);
    }

    const typed = secret.member(number);
    const canonical = canonicalId(number, secret);
    if (equalBytes(typed, canonical)) return typed;

    const position = await this.positionOf(points, typed);
    const { debt, ...held } = (await this.tableEntry("points.cards", position)) ?? { debt: 0n };
    if (Object.values(held).some(Boolean) || (await this.tableEntry("points.pending-units", position))) return typed;

    // A late refund can put debt on an emptied card. That card must not hide the canonical one.
    return debt && !(await this.tableEntry("points.cards", await this.positionOf(points, canonical))) ? typed : canonical;
  }

  private async cardPosition(points: AssetName, number: string, secret: MemberSecret): Promise<bigint> {
    return this.positionOf(points, await this.member(points, number, secret));
  }

  private async positionOf(points: AssetName, member: Uint8Array): Promise<bigint> {
    const customer = derive("table entry", encode("PointsCustomer", { member }));
    return (BigInt(await this.assetId(points)) << 96n) | bytesToNumberBE(customer.subarray(4, 16));
  }

  /** Returns the units of a member number's awards that are still pending, proven. */
  async pendingPoints(points: AssetName, number: string, secret: MemberSecret): Promise<bigint> {
    return (await this.tableEntry("points.pending-units", await this.cardPosition(points, number, secret))) ?? 0n;
  }

  /** Returns the payment of a bill once it is proven final. `party` is the merchant or the payer. Null has no proof. */
  async billPayment({ merchant, reference, units, in_points }: BillsBill, party = merchant): Promise<BillsPayment | null> {
    const bill = { merchant, reference, units, in_points };
    return (await this.query("bills", { payment: { bill, party } })) ? this.tableEntry("bills.payments", bill) : null;
  }

  /** Returns an account's newest transactions and scheduled actions, as one validator reports them. */
  async activity(account: string, before: object | null = null, limit = PAGE): Promise<ActivityPage> {
    const feed = { account: hex.encode(parseAccount(account)) };
    return this.network.inquire(async ({ current }) => {
      const page = await current.call("activity", [feed, { before }, limit], 2 * QUICK_CALL_MS);
      const entries = page.entries.map(({ height, time_ms, receipt, transaction }) =>
        executed(decode("Receipt", base64.decode(receipt)), { height, position: 0 }, time_ms, unsignedOf(transaction)),
      );
      return { entries, next: page.next, firstIndexed: page.first_indexed };
    });
  }

  /** Returns the balance, debt and link of a member number, proven. */
  async card(points: AssetName, number: string, secret: MemberSecret): Promise<PointsCard> {
    const card = await this.tableEntry("points.cards", await this.cardPosition(points, number, secret));
    return card ?? { balance: 0n, debt: 0n, account: null, forwarded: 0n, offered: null };
  }

  /** Returns a module's parameter, such as "reserve.withdrawal_fee_bps". It has no proof. */
  async parameter(name: string): Promise<bigint> {
    const found = (await this.network.inquire((peer) => peer.validator.call("moduleParameters", []))).find((one) => one.name === name);
    if (!found) throw new WmallError("not_found", `there is no parameter "${name}"`);
    return BigInt(found.value);
  }

  /** Runs a module's query at one validator. The response is JSON, and has no proof. */
  async query(module: string, query: unknown): Promise<unknown> {
    return this.network.inquire((peer) => peer.current.call("query", [module, query]));
  }

  /** Like `query`, but returns null if the validators do not know the query, as those of an older release. */
  async queryIfKnown(module: string, query: unknown): Promise<unknown> {
    return this.query(module, query).catch((error: unknown) => {
      if (error instanceof InvalidRequest) return null;
      throw error;
    });
  }

  /** Returns the ids of this chain and of the chains that it has succeeded. The latter have no proof. */
  async lineage(): Promise<string[]> {
    const predecessors = (await this.queryIfKnown("members", "predecessors")) as string[] | null;
    return [this.chainId, ...(predecessors ?? [])];
  }

  /** Returns the units that a conversion would yield now. The figure has no proof. */
  async quote(sell: AssetName, buy: AssetName, units: bigint): Promise<bigint> {
    const [from, to] = [await this.merchant(sell), await this.merchant(buy)];
    const quoted = await this.query("exchange", { quote: { from, to, units, at_ms: this.now() } });
    if (typeof quoted === "string" && /^\d{1,20}$/.test(quoted)) return BigInt(quoted);
    throw new WmallError("not_found", "there is no quote: a merchant has no rate, or the quantity is too large");
  }

  /** Returns the protocol version in force, as one validator reports it. */
  async protocol(): Promise<number> {
    return this.network.inquire(async ({ status }) => status.protocol?.current ?? 1);
  }

  /** Reads a table of protocol 5. Validators of an older release refuse to prove it to most tokens. */
  private async currencyEntry<Name extends keyof Tables>(table: Name, key: Tables[Name][0]): Promise<Tables[Name][1] | null> {
    return this.tableEntry(table, key).catch(async (error: WmallError) => {
      if (error.code !== "denied" || (await this.protocol()) >= 5) throw error;
      return null;
    });
  }

  /** Returns the currency of which one POINT is one unit, proven. Null until a decision names it. */
  async pointCurrency(): Promise<Currency | null> {
    return this.currencyEntry("currencies.point-currency", null);
  }

  /** Returns the foreign currency of a merchant's prices and tills, proven. Null means POINT. */
  async shopCurrency(merchant: string): Promise<ForeignCurrency | null> {
    const code = await this.currencyEntry("mall.currencies", merchant);
    return code ? this.tableEntry("currencies.foreign", code) : null;
  }

  /** Returns the foreign currency in which a gateway pays withdrawals, proven. Null means that of POINT. */
  async gatewayCurrency(gateway: string): Promise<ForeignCurrency | null> {
    const member = await this.tableEntry("members.members", gateway);
    const funds = member && (await this.currencyEntry("reserve.funds", BigInt(member.id)));
    return funds ? this.tableEntry("currencies.foreign", funds.currency) : null;
  }

  /** Returns the shop of the merchant with this address, proven. */
  async shop(merchant: string): Promise<Tables["mall.shops"][1]> {
    const shop = await this.tableEntry("mall.shops", merchant);
    if (!shop) throw new WmallError("not_found", `${merchant} has no shop`);
    return shop;
  }

  /**
   * Returns a shop's delivery methods, locations and conditions, proven. The fees of a shop with a foreign currency are
   * converted at the rate of the policy's last change, unless `inShopCurrency` is set.
   */
  async shopPolicy(merchant: string, { inShopCurrency = false } = {}): Promise<Tables["mall.policies"][1]> {
    const isForeign = inShopCurrency && (await this.shopCurrency(merchant));
    const policy = await this.tableEntry(isForeign ? "mall.foreign-policies" : "mall.policies", merchant);
    return policy ?? { methods: [], locations: [], verification: null, second_level_bps: 0 };
  }

  /** Returns an account's rating as a shop, or as a buyer. It has no proof. */
  async creditRating(account: string, role: "shop" | "buyer"): Promise<CreditRating> {
    return (await this.query("mall", { [`${role}_rating`]: account })) as CreditRating;
  }

  /** Returns up to 256 changes of an account's orders since a time, newest first. They have no proof. */
  async orderNotices(account: string, sinceMs: number): Promise<OrderNotice[]> {
    return (await this.query("mall", { notices: { account, since_ms: sinceMs } })) as OrderNotice[];
  }

  /** Returns an account's invitations, rewards and statements. They have no proof. */
  async contributor(account: string): Promise<Contributor> {
    return (await this.query("growth", { account })) as Contributor;
  }

  /** Returns a page of products as JSON, with `offers` and the `next` value for `from`. It has no proof. */
  async search(text = "", filter: { category?: string; merchant?: string; from?: number } = {}): Promise<unknown> {
    return this.query("mall", { search: { text, ...filter, at_ms: this.now() } });
  }

  /** Returns an order of the mall and its lines, proven. */
  async mallOrder(number: bigint): Promise<[Tables["mall.orders"][1], Tables["mall.lines"][1]]> {
    const [order, lines] = [await this.tableEntry("mall.orders", number), await this.tableEntry("mall.lines", number)];
    if (!order || !lines) throw new WmallError("not_found", `there is no order ${number}`);
    return [order, lines];
  }

  /** Returns a final transaction, proven. Throws `not_found` if it is unknown or not final yet. */
  async transaction(id: string): Promise<Executed> {
    return this.network.inquire((peer) => readTransaction(peer, hex.encode(parseId(id))));
  }

  /** Returns a page of an account's transactions, each proven. A validator can omit entries. */
  async history(account: string, options: HistoryOptions = {}): Promise<HistoryPage> {
    const { start = { height: 0, position: 0 }, scheduled = false, verify = true } = options;
    const subject = { [scheduled ? "scheduled" : "account"]: hex.encode(parseAccount(account)) };
    return this.network.inquire((peer) => readHistory(peer, subject, start, verify));
  }

  /** Yields the entries of `history`, and then new ones as they become final, until `signal` aborts. */
  async *subscribe(account: string, options: HistoryOptions & { signal?: AbortSignal } = {}): AsyncGenerator<Executed> {
    for (let { start } = options; !options.signal?.aborted; ) {
      const { entries, next } = await this.history(account, { ...options, start });
      yield* entries;
      start = next;
      if (entries.length === 0) await sleep(POLL_MS);
    }
  }
}
