/** The client: the reads of `Reader`, and the calls that send transactions. */

import { x25519 } from "@noble/curves/ed25519.js";
import { blake3 } from "@noble/hashes/blake3.js";
import { bytesToHex, utf8ToBytes } from "@noble/hashes/utils.js";
import type { Bill, Voucher } from "./codes.js";
import type { SealedAddress } from "./delivery.js";
import { priceAction } from "./currencies.js";
import { WmallError } from "./errors.js";
import { RESULT_CODES, RESULT_NAMES } from "./generated.js";
import type { Action, ContractsCall, MallCharges, MallConversion, MallListing, MallStep, MarketSide } from "./generated.js";
import type { BillsBill, PointsCustomer } from "./generated.js";
import { Key, type MemberSecret } from "./keys.js";
import { Network } from "./network.js";
import { Reader, type AssetName } from "./reader.js";
import { encodeAction, type Executed } from "./receipts.js";
import type { Transport } from "./rpc.js";
import { MAX_CONVERSIONS } from "./rules.js";
import { estimate, execute, request, type Signers } from "./sending.js";
import { recordForMember } from "./spellings.js";

export interface ClientOptions {
  /** The access token for validators on other machines. */
  token?: string;
  /** Maximum time to wait for a transaction. The default is a minute. */
  timeoutMs?: number;
  /** Replaces `fetch` and the clock. `Explorer` sets it. */
  transport?: Transport;
}

/** The sale's id, and who gets its points. A till needs the merchant's `secret` for member numbers. */
export type Award = { reference: string } & (
  | { account: string; member?: undefined }
  | { member: string; secret?: MemberSecret; account?: undefined }
);

/** The limits and the extras of an order in the mall. */
export interface PurchaseOptions {
  /** The most units of POINT to pay. */
  maxTotal: bigint;
  minReturnDays?: number;
  /** The points to sell first. */
  convert?: MallConversion[];
  address?: SealedAddress;
  referrer?: string;
  /** The name of a delivery method. By default it is the shop's first. */
  method?: string;
  coupon?: string;
  reference?: string;
}

/** How an amount of POINT is raised. */
export interface Funding {
  /** The points to sell. */
  convert: MallConversion[];
  /** The units of POINT that the account must add. */
  rest: bigint;
}

/** A call of a contract's method. `pay` is all that it can take from the caller. */
export interface ContractCall {
  contract: number;
  method: string;
  args?: string[];
  pay?: { asset: AssetName; units: bigint };
}

function failure(result: number, transaction?: string): WmallError {
  const [code, reason] = RESULT_CODES[result] ?? ["no_effect", `result code ${result}`];
  const [resultName, hint] = RESULT_NAMES[result] ?? ["unknown"];
  return Object.assign(new WmallError(code, reason), { transaction, result, resultName, hint });
}

/** A client of one chain. It holds no connection. Quantities are whole numbers of an asset's smallest unit. */
export class Client extends Reader {
  private readonly timeoutMs: number;

  /** `validators` are RPC addresses. `chainId` is the hash of the genesis, and all that the client trusts. */
  constructor(validators: string[], chainId: string, { token, timeoutMs = 60_000, transport }: ClientOptions = {}) {
    super(new Network(validators, chainId, token, transport));
    this.timeoutMs = timeoutMs;
  }

  /**
   * Executes any module's action at most once, and returns its proven receipt. A sponsor pays the fee.
   *
   * @throws WmallError if the action fails. If the error has `inDoubtUntilMs`, the action may still execute.
   */
  async execute(key: Key, action: Action, signers: Signers = {}): Promise<Executed> {
    const outcome = await execute(this.network, request(key, encodeAction(action), signers), this.timeoutMs);
    if (outcome.result === 0) return outcome;
    throw failure(outcome.result, outcome.id);
  }

  /** Returns the fee that an action would have now, or throws its error. Nothing is signed, and nothing is proven. */
  async simulate(key: Key, action: Action, signers: Signers = {}): Promise<bigint> {
    const wanted = request(key, encodeAction(action), signers);
    const [{ max_fee }, result] = await this.network.inquire((peer) => estimate(peer.current, this.network.chain, wanted));
    if (result !== 0) throw failure(result);
    return max_fee / 2n;
  }

  /** Returns the asset in which fees are paid, or null if the chain has none. It has no proof. */
  async feeAsset(): Promise<number | null> {
    const { fees } = await this.network.inquire((peer) => peer.validator.call("parameters", []));
    return [fees.base, fees.per_byte, fees.per_leaf].some(Number) ? fees.asset : null;
  }

  /** Returns the units of POINT that selling a merchant's points would yield now. The figure has no proof. */
  async worth(merchant: string, units: bigint): Promise<bigint> {
    const quoted = await this.query("exchange", { quote: { from: merchant, to: null, units, at_ms: this.now() } });
    return typeof quoted === "string" && /^\d{1,20}$/.test(quoted) ? BigInt(quoted) : 0n;
  }

  /**
   * Chooses the points that raise `total` units of POINT: those of the merchant `first`, and then the most valuable. It
   * passes over the merchants in `without`, and points that cannot be sold now.
   */
  async funding(key: Key, total: bigint, { first = "", without = [] as string[] } = {}): Promise<Funding> {
    const value = async ({ asset, units }: { asset: number; units: bigint }): Promise<MallConversion[]> => {
      const merchant = units > 0n ? await this.tableEntry("points.merchants", BigInt(asset)) : null;
      return merchant && !without.includes(merchant) ? [{ merchant, units, limit: await this.worth(merchant, units) }] : [];
    };
    const owned = (await Promise.all((await this.balances(key.address)).map(value))).flat().filter(({ limit }) => limit > 0n);
    owned.sort((one, other) => Number(other.merchant === first) - Number(one.merchant === first) || Number(other.limit - one.limit));
    const funding: Funding = { convert: [], rest: total };
    for (const all of owned) {
      const { convert, rest } = funding;
      if (rest === 0n || convert.length === MAX_CONVERSIONS) break;
      const sale = all.limit <= rest ? all : { ...all, units: (rest * all.units + all.limit - 1n) / all.limit, limit: rest };
      try {
        await this.simulate(key, { exchange: { sell: { ...sale, reference: "" } } });
        convert.push(sale);
        funding.rest -= sale.limit;
      } catch (error) {
        if ((error as WmallError).result === undefined) throw error;
      }
    }
    return funding;
  }

  /** Pays a till's bill once, with the key's points and then its POINT. */
  async pay(key: Key, { untilMs, ...bill }: Bill): Promise<Executed> {
    const convert = bill.in_points ? [] : (await this.funding(key, bill.units, { first: bill.merchant })).convert;
    return this.execute(key, { bills: { pay: { bill, convert, until_ms: BigInt(untilMs) } } });
  }

  /**
   * Makes sure that the key cannot pay a bill any more, even with a transaction that is on its way. With `asTill`, nobody
   * can. Returns false if the payment came first. Needs protocol 5.
   */
  async cancelBill(key: Key, { merchant, reference, units, in_points }: BillsBill, { asTill = false } = {}): Promise<boolean> {
    const action = { mall: { cancel_bill: { bill: { merchant, reference, units, in_points }, as_till: asTill } } };
    try {
      await this.execute(key, action);
      return true;
    } catch (error) {
      if ((error as WmallError).resultName === "too_late_to_cancel") return false;
      throw error;
    }
  }

  /** Returns the fee of a transaction of this size that adds these entries to the state. It has no proof. */
  async feeFor(bytes: number, newEntries: number): Promise<{ asset: number; units: bigint }> {
    const { fees } = await this.network.inquire((peer) => peer.validator.call("parameters", []));
    const units = BigInt(fees.base) + BigInt(fees.per_byte) * BigInt(bytes) + BigInt(fees.per_leaf) * BigInt(newEntries);
    return { asset: fees.asset, units };
  }

  /** Collects the points of a voucher, once. The voucher pays for that if it can, so the account may be empty. */
  async collect(key: Key, { merchant, reference: sale, units, seed }: Voucher): Promise<Executed> {
    const voucher = new Key(seed);
    const action = { points: { claim: { merchant, sale, voucher: voucher.address, units } } };

    let signers: Signers = { sponsor: voucher };
    try {
      await this.simulate(key, action, signers);
    } catch (error) {
      if ((await this.feeAsset()) === null) throw error;

      signers = { cosigner: voucher };
      await this.simulate(key, action, signers).catch((own: WmallError) => {
        throw own.result === undefined || own.resultName === "cannot_pay_fee" ? error : own;
      });
    }

    return this.execute(key, action, signers);
  }

  /** Transfers units. With a reference, repeating the call pays only once. */
  async transfer(
    key: Key,
    to: string,
    asset: AssetName,
    units: bigint,
    { memo = "", reference = "" }: { memo?: string; reference?: string } = {},
  ): Promise<Executed> {
    const transfer = { asset: await this.assetId(asset), to, units, note: { memo, reference } };
    return this.execute(key, { payments: { transfer } });
  }

  /** Awards points for a sale, once, to an account or a member number. `key` belongs to the merchant or its till. */
  async award(key: Key, points: AssetName, units: bigint, to: Award): Promise<Executed> {
    if ((to.account === undefined) === (to.member === undefined)) {
      throw new WmallError("usage", "pass either `account` or `member`");
    }

    const merchant = await this.merchant(points);
    const record = (customer: PointsCustomer): Promise<Executed> => {
      const entries = [{ reference: to.reference, change: { award: { customer, units } } }];
      return this.execute(key, { points: { record: { merchant, entries } } });
    };
    if (to.member === undefined) return record({ account: to.account });

    const secret = to.secret ?? key.memberSecret();
    return recordForMember(await this.member(points, to.member, secret), to.member, secret, (member) => record({ member }));
  }

  /** Converts units of one merchant's points to `atLeast` units of another's, or fails with `slippage`. */
  async convert(
    key: Key,
    sell: AssetName,
    buy: AssetName,
    units: bigint,
    { atLeast, reference = "" }: { atLeast: bigint; reference?: string },
  ): Promise<Executed> {
    const [from, to] = [await this.merchant(sell), await this.merchant(buy)];
    return this.execute(key, { exchange: { convert: { from, to, units, limit: atLeast, reference } } });
  }

  /** Pays the dividends that the key's WMALL has earned. */
  async claimDividends(key: Key): Promise<Executed> {
    return this.execute(key, { equity: "claim" });
  }

  /** Places a limit order. `price` is in 0.00000001 POINT for one whole WMALL or point. */
  async placeOrder(
    key: Key,
    side: MarketSide,
    asset: AssetName,
    units: bigint,
    { price, validForMs = 86_400_000n, reference = "" }: { price: bigint; validForMs?: bigint; reference?: string },
  ): Promise<Executed> {
    const terms = { asset: await this.assetId(asset), side, units, price, commission: null };
    return this.execute(key, { market: { place: { terms, valid_for_ms: validForMs, reference } } });
  }

  /** Cancels what is left of an order. The query `orders` of `market` lists an account's orders. */
  async cancelOrder(key: Key, order: bigint): Promise<Executed> {
    return this.execute(key, { market: { cancel: { order } } });
  }

  /** Votes on a proposal, in place of an earlier vote. */
  async vote(key: Key, proposal: bigint, { approves }: { approves: boolean }): Promise<Executed> {
    return this.execute(key, { gov: { vote: { proposal, approves } } });
  }

  /** Opens the merchant's shop and pays its stake, or replaces its terms. `earn` is in units of points per POINT. */
  async openShop(
    key: Key,
    { addressBucket = "", referralBps = 0, earn = 0n }: { addressBucket?: string; referralBps?: number; earn?: bigint } = {},
  ): Promise<Executed> {
    const address_key = x25519.getPublicKey(key.addressSecret());
    return this.execute(key, { mall: { open: { address_key, address_bucket: addressBucket, referral_bps: referralBps, earn } } });
  }

  /**
   * Adds or changes up to 64 products. Finance staff must name the `merchant`. A shop with a foreign currency needs its
   * code as `currency`, in which the prices then are.
   */
  async listProducts(
    key: Key,
    products: MallListing[],
    { merchant = key.address, currency = null }: { merchant?: string; currency?: string | null } = {},
  ): Promise<Executed> {
    return this.execute(key, priceAction(merchant, currency, { products }));
  }

  /** Returns what an order would cost now, or throws the error of its method or coupon. The figures have no proof. */
  async quoteOrder(merchant: string, lines: [string, number][], { method = "", coupon = "" } = {}): Promise<MallCharges & { total: bigint }> {
    const wanted = lines.map(([sku, quantity]) => ({ sku, quantity }));
    const response = await this.query("mall", { quote: { merchant, lines: wanted, choices: { method, coupon }, at_ms: this.now() } });
    const { charges, rejected } = response as { charges: MallCharges; rejected?: { code: number } };
    if (rejected) throw failure(rejected.code);
    const [goods, discount, delivery_fee] = [charges.goods, charges.discount, charges.delivery_fee].map(BigInt);
    return { ...charges, goods, discount, delivery_fee, total: goods - discount + delivery_fee };
  }

  /** Makes the sender of an invitation the referrer of all the key's orders, for good. */
  async acceptInvitation(key: Key, referrer: string): Promise<Executed> {
    return this.execute(key, { growth: { accept: { referrer } } });
  }

  /** Pays the WMALL that the key's account has earned from fees. */
  async claimWmall(key: Key): Promise<Executed> {
    return this.execute(key, { growth: "claim" });
  }

  /** Orders quantities of SKUs, and returns the order's number. With a reference, a retry returns the same one. */
  async buy(key: Key, merchant: string, lines: [string, number][], options: PurchaseOptions): Promise<bigint> {
    const { maxTotal, minReturnDays = 0, convert = [], address, referrer = null, reference = "" } = options;
    const goods = lines.map(([sku, quantity]) => ({ sku, quantity }));
    const limits = { max_total: maxTotal, min_return_days: minReturnDays };
    const place = { merchant, lines: goods, ...limits, convert, address: address?.digest ?? null, referrer, reference };
    const { method = "", coupon = "" } = options;
    const mall = method || coupon ? { checkout: { purchase: place, choices: { method, coupon } } } : { place };
    for (const event of (await this.executeOnce(key, { mall })).events) {
      if ("mall" in event) return event.mall.order.order;
    }
    throw new WmallError("not_found", "the receipt names no order");
  }

  /** Takes a step for an order of the mall, such as `"accept"` or `{ ship: { tracking: "" } }`. */
  async updateOrder(key: Key, order: bigint, step: MallStep): Promise<Executed> {
    return this.execute(key, { mall: { update: { order, step } } });
  }

  /** Bids units of WMALL to advertise a product code in the next period, with a keyword or else a banner. */
  async bid(
    key: Key,
    product: string,
    units: bigint,
    { keyword, merchant = key.address }: { keyword?: string; merchant?: string } = {},
  ): Promise<Executed> {
    return this.execute(key, { mall: { bid: { merchant, target: keyword === undefined ? "banner" : { keyword }, product, units } } });
  }

  /** Like `execute`, but returns the first receipt if the reference was used before. */
  private async executeOnce(key: Key, action: Action): Promise<Executed> {
    const done = await this.execute(key, action);
    for (const event of done.events) {
      if ("payments" in event && "repeated" in event.payments) return this.transaction(event.payments.repeated.transaction);
    }
    return done;
  }

  /** Deploys a WebAssembly module as a member, and returns the contract's id. Its method `init` gets the arguments. */
  async deployContract(key: Key, name: string, code: Uint8Array, args: string[] = []): Promise<number> {
    for (const event of (await this.execute(key, { contracts: { deploy: { name, code, arguments: args } } })).events) {
      if ("contracts" in event && "deployed" in event.contracts) return event.contracts.deployed.contract;
    }
    throw new WmallError("not_found", "the receipt names no contract");
  }

  private async encodeCall({ contract, method, args = [], pay }: ContractCall): Promise<ContractsCall> {
    return { contract, method, arguments: args, funds: pay ? { asset: await this.assetId(pay.asset), units: pay.units } : null };
  }

  /** Runs a method without any effect, and returns its output and a limit for sending it. The result has no proof. */
  async queryContract(call: ContractCall, caller?: string): Promise<{ output: string; limit: bigint }> {
    const response = await this.query("contracts", { try: { call: await this.encodeCall(call), caller, at_ms: this.now() } });
    const { code, reason, output, limit } = response as { code: number; reason: string; output: string; limit: number };
    if (code !== 0) throw Object.assign(failure(code), { message: reason });
    return { output, limit: BigInt(limit) };
  }

  /** Calls a method, and returns its proven output. With a reference, a retry returns the first one. */
  async callContract(key: Key, call: ContractCall, { reference = "", limit = 0n } = {}): Promise<Executed & { output: string }> {
    // A retry does not run the contract, so it needs no work.
    if (reference && (await this.query("payments", { reference: { sender: key.address, reference } }))) limit = 0n;
    else limit ||= (await this.queryContract(call, key.address)).limit;
    const done = await this.executeOnce(key, { contracts: { call: { call: await this.encodeCall(call), limit, reference } } });
    for (const event of done.events) {
      if ("contracts" in event && "returned" in event.contracts) return { ...done, output: event.contracts.returned.output };
    }
    throw new WmallError("not_found", "the receipt has no output");
  }

  /** Returns the proven value of a contract's key. Only an auditor's token can prove that it is absent. */
  async contractValue(contract: number, key: string): Promise<string | null> {
    const position = BigInt(`0x${contract.toString(16)}${bytesToHex(blake3(utf8ToBytes(key)).subarray(20))}`);
    const slot = await this.tableEntry("contracts.slots", position);
    return slot?.key === key ? slot.value : null;
  }
}
