/** The calls of a shop's till. Each takes the shop's own reference, and counts once however often it is repeated. */

import { bytesToHex, randomBytes } from "@noble/hashes/utils.js";
import type { Client } from "./client.js";
import { derive, encode } from "./codec.js";
import type { Bill, Voucher } from "./codes.js";
import { costOf, showCoins } from "./currencies.js";
import { WmallError } from "./errors.js";
import type { BillsBill, BillsPayment, PointsCard, PointsChange, PointsProgram } from "./generated.js";
import { Key, type MemberSecret } from "./keys.js";
import type { AssetName } from "./reader.js";
import type { Executed } from "./receipts.js";
import { sleep } from "./rpc.js";
import { AFTER, CREDIT, REDEEMED, movementsOf, receiptOf, recordsOf, takingsOf, tillIdOf } from "./sales.js";
import type { SaleMovement, SaleRecord, SalesReport } from "./sales.js";
import { recordForMember } from "./spellings.js";
import { entriesOf, salesOf, totalsOf, type TillReport, type TillSale } from "./takings.js";

/** How long `awaitPayment` waits after a bill has expired, for a block that is not final yet. */
const GRACE_MS = 30_000;
const MAX_PAGES = 1000;
/** Upper bounds for the transaction that collects a voucher. */
const CLAIM_BYTES = 700;
const CLAIM_ENTRIES = 6;
const MAX_CLAIM_FEE_IN_AWARD_FEES = 8n;
const MAX_REFUNDS_OF_A_REDEMPTION = 100;

/** What a staff key can still move today. */
export interface LimitsLeft {
  /** Units of the shop's points. */
  points: bigint;
  /** The part of `points` that an upload may use. A manager keeps the rest for its tills. */
  sparePoints: bigint;
  /** Units of POINT, for refunds. */
  amount: bigint;
}

const hasReceipt = (reference: string, receipt: string): boolean =>
  [reference, receiptOf(reference)].some((text) => text.toLowerCase() === receipt.toLowerCase());

export class Till {
  /** Needs no connection, for a till that has kept its `program`. */
  constructor(
    readonly chain: Client,
    private readonly key: Key,
    readonly program: PointsProgram,
    private readonly secret: MemberSecret,
  ) {}

  /** `key` belongs to the merchant of `points` or to its till staff, who need the merchant's `secret` for member numbers. */
  static async open(chain: Client, key: Key, points: AssetName, secret = key.memberSecret()): Promise<Till> {
    const program = await chain.tableEntry("points.programs", await chain.merchant(points));
    if (!program) throw new WmallError("not_found", `${points} are not a merchant's points`);
    return new Till(chain, key, program, secret);
  }

  /** Identifies this till in the entries of a report. */
  get id(): string {
    return tillIdOf(this.key.address);
  }

  /** Returns the units of points that an amount earns, if `amountPerPoint` earns one whole point. */
  pointsFor(amount: bigint, amountPerPoint: bigint): bigint {
    return (amount / amountPerPoint) * 10n ** BigInt(this.program.decimals);
  }

  private record(reference: string, change: PointsChange): Promise<Executed> {
    return this.chain.execute(this.key, {
      points: { record: { merchant: this.program.merchant, entries: [{ reference, change }] } },
    });
  }

  /**
   * Asks for units of POINT, or with `inPoints` of the shop's points. Nothing is sent; show the bill's `codeLink`. The
   * bill gets a reference of its own, so tills can have equal receipt numbers. Award the sale's points under that reference.
   */
  newBill(receipt: string, units: bigint, options: { inPoints?: boolean; validForMs?: number } = {}): Bill {
    return this.bill(`${receipt}#${this.id}${bytesToHex(randomBytes(5))}`, units, options);
  }

  /**
   * Like `newBill`, for an amount in the shop's currency. A foreign currency is converted to POINT at the current
   * exchange rate, and the bill's reference states the amount. Refunds return the POINT that was paid.
   */
  async newBillInShopCurrency(receipt: string, amount: bigint, options: { validForMs?: number } = {}): Promise<Bill> {
    const listed = await this.chain.shopCurrency(this.program.merchant);
    if (!listed) return this.newBill(receipt, amount, options);

    const stated = `${receipt}[${listed.currency.code} ${showCoins(amount, listed.currency.decimals)}]`;
    return this.newBill(stated, costOf(amount, listed, this.chain.now()), options);
  }

  /** Cancels a bill, and returns null. If a payment came first, returns that instead. Needs protocol 5. */
  async cancel(bill: Bill): Promise<BillsPayment | null> {
    return (await this.chain.cancelBill(this.key, bill, { asTill: true })) ? null : this.awaitPayment(bill);
  }

  /** Like `newBill`, for a reference that is unique among all tills of the shop. */
  bill(reference: string, units: bigint, { inPoints = false, validForMs = 300_000 } = {}): Bill {
    return { merchant: this.program.merchant, reference, units, in_points: inPoints, untilMs: this.chain.now() + validForMs };
  }

  /** Returns the payment once it is proven final, or null once the bill has expired. Throws if neither is known by then. */
  async awaitPayment(bill: Bill, signal?: AbortSignal): Promise<BillsPayment | null> {
    for (; ; await sleep(500)) {
      signal?.throwIfAborted();
      const isOver = this.chain.now() > bill.untilMs + GRACE_MS;
      try {
        if (isOver && !(await this.chain.hasPassed(bill.untilMs)))
          throw new WmallError("timeout", "the chain has stalled, or this clock is fast");
        const payment = await this.chain.billPayment(bill);
        if (payment || isOver) return payment;
      } catch (error) {
        if (isOver || ["denied", "usage", "bad_config"].includes((error as WmallError).code)) throw error;
      }
    }
  }

  /** Returns a member number's card and its pending awards, proven. */
  async lookUp(member: string): Promise<PointsCard & { pending: bigint }> {
    const args = [this.program.asset, member, this.secret] as const;
    return { ...(await this.chain.card(...args)), pending: await this.chain.pendingPoints(...args) };
  }

  /** Awards points to a member number or to a wallet. */
  async award(reference: string, units: bigint, to: { member: string } | { account: string }): Promise<Executed> {
    return this.chain.award(this.key, this.program.asset, units, {
      reference,
      ...("member" in to ? { ...to, secret: this.secret } : to),
    });
  }

  /** Awards points to whoever first scans the voucher's `codeLink`. The same key and reference give the same voucher. */
  async voucher(reference: string, units: bigint): Promise<Voucher> {
    const voucher = this.voucherCode(reference, units);
    const account = new Key(voucher.seed).address;

    const award = await this.record(reference, { award: { customer: { account }, units } });
    await this.prepayClaim(account, award).catch((error: WmallError) => {
      // If the till cannot pay, the voucher is still valid, and its collector pays the fee.
      if (error.result === undefined && error.code !== "refused") throw error;
    });
    return voucher;
  }

  /** Returns the voucher that `voucher` will record, so that a till can print it without a connection. */
  voucherCode(reference: string, units: bigint): Voucher {
    const { merchant } = this.program;
    const sale = encode(["tuple", ["id", "account", "string"]], [this.chain.chainId, merchant, reference]);
    return { merchant, reference, units, seed: derive("voucher seed", this.key.sign(derive("voucher", sale))) };
  }

  /** On a chain with fees, gives a voucher the fee for collecting it, once. */
  private async prepayClaim(voucher: string, award: Executed): Promise<void> {
    const [paid] = award.events.flatMap((event) => ("ledger" in event && "fee" in event.ledger ? [event.ledger.fee] : []));
    const reference = `fee:${voucher}`;
    if (!paid || (await this.chain.query("payments", { reference: { sender: this.key.address, reference } }))) return;

    // The estimate has no proof, so the award's proven fee sets the asset and bounds the amount.
    const estimate = (await this.chain.feeFor(CLAIM_BYTES, CLAIM_ENTRIES)).units;
    const limit = MAX_CLAIM_FEE_IN_AWARD_FEES * paid.units;
    const units = estimate < limit ? estimate : limit;

    // Twice the fee also covers the charge for the claim's work, or a rise in fees.
    if (units > 0n) await this.chain.transfer(this.key, voucher, paid.asset, 2n * units, { reference });
  }

  /** Spends points under a member number. A wallet redeems by paying a bill `inPoints`. */
  async redeem(reference: string, units: bigint, member: string): Promise<Executed> {
    const card = await this.chain.member(this.program.asset, member, this.secret);
    return recordForMember(card, member, this.secret, (id) => this.record(reference + REDEEMED, { redeem: { member: id, units } }));
  }

  /** Returns the units of an award that have not been taken back, or null if no award has this reference. */
  async awardLeft(reference: string): Promise<bigint | null> {
    const query = { entry: { merchant: this.program.merchant, reference } };
    const entry = (await this.chain.query("points", query)) as { reversible: string | null } | null;
    return entry?.reversible ? BigInt(entry.reversible) : null;
  }

  private async redemption(receipt: string): Promise<{ member: Uint8Array; units: bigint }> {
    const { merchant } = this.program;
    const reference = receipt + REDEEMED;
    const first = (await this.chain.query("points", { entry: { merchant, reference } })) as { transaction: string } | null;
    const { action, result } = first ? await this.chain.transaction(first.transaction) : {};
    const record = result === 0 && action && "points" in action && "record" in action.points ? action.points.record : null;
    const change = record?.merchant === merchant && record.entries.find((entry) => entry.reference === reference)?.change;
    if (!change || !("redeem" in change)) throw new WmallError("not_found", "no redemption has this reference");
    return change.redeem;
  }

  /** Each refund's reference states what earlier ones gave back, so two tills cannot return the same points. */
  private restorationReference(receipt: string, restored: bigint): string {
    return CREDIT + receipt + (restored > 0n ? AFTER + restored : "") + REDEEMED;
  }

  /** Returns the units that `refundRedemption` has given back under this reference. */
  async restoredPoints(receipt: string): Promise<bigint> {
    let restored = 0n;
    for (let refunds = 0; refunds < MAX_REFUNDS_OF_A_REDEMPTION; refunds++) {
      const units = await this.awardLeft(this.restorationReference(receipt, restored));
      if (!units) break;
      restored += units;
    }
    return restored;
  }

  /**
   * Gives back points that `redeem` has spent under this reference, by default all. For a further part, pass the result
   * of `restoredPoints` as `after`. The same arguments count once.
   */
  async refundRedemption(receipt: string, part: { units?: bigint; after?: bigint } = {}): Promise<Executed> {
    const { member, units: redeemed } = await this.redemption(receipt);
    const { after = 0n, units = redeemed - after } = part;
    if (after + units > redeemed) throw new WmallError("usage", "a refund cannot exceed its redemption");
    return this.record(this.restorationReference(receipt, after), { award: { customer: { member }, units } });
  }

  /** Takes back points that `sale` has awarded, by default all that remain. */
  async refund(reference: string, sale: string, units: bigint | null = null): Promise<Executed> {
    return this.record(reference, { reverse: { sale, units } });
  }

  /**
   * Refunds `units` of a paid bill, by default all that remain, in what was paid. POINT comes from the merchant's account,
   * within this key's daily limit. Each part needs a `reference` of its own. Needs protocol 5, and protocol 6 for a till's POINT.
   */
  async refundBill(reference: string, bill: BillsBill, units: bigint | null = null): Promise<Executed> {
    const refund = { lines: [], units, restock: false, reference };
    return this.chain.execute(this.key, { mall: { refund_bill: { bill: this.identityOf(bill), refund } } });
  }

  private identityOf({ reference, units, in_points }: BillsBill): BillsBill {
    return { merchant: this.program.merchant, reference, units, in_points };
  }

  /** Returns the units that were refunded of a bill, or null unless it is paid. The figure has no proof. */
  async refundedOf(bill: BillsBill): Promise<bigint | null> {
    const refunded = await this.chain.query("bills", { refunded: { bill: this.identityOf(bill), party: this.program.merchant } });
    return typeof refunded === "string" ? BigInt(refunded) : null;
  }

  /**
   * Adds a payment or a refund in cash or by card to the record of `sale`. Nothing moves on the ledger. `currency` is the
   * code of a foreign currency. Needs protocol 6.
   */
  async noteCash(reference: string, sale: string, units: bigint, options: { currency?: string | null; isRefund?: boolean } = {}): Promise<Executed> {
    const { currency = null, isRefund = false } = options;
    const note = { merchant: this.program.merchant, sale, currency, units, is_refund: isRefund, reference };
    return this.chain.execute(this.key, { mall: { note_cash: note } });
  }

  /** Returns what this key can still move today. Null stands for the merchant's own key, or for an older validator. */
  async limitsLeft(): Promise<LimitsLeft | null> {
    const limits_left = { merchant: this.program.merchant, account: this.key.address, at_ms: this.chain.now() };
    const left = (await this.chain.queryIfKnown("members", { limits_left })) as Record<string, string> | null;
    return left && { points: BigInt(left.points), sparePoints: BigInt(left.spare_points), amount: BigInt(left.amount) };
  }

  /**
   * Refunds all or `units` of a paid bill, once, as the shop's points at their current rate. Returns null if the bill was
   * refunded before.
   *
   * @deprecated From protocol 6 on, `refundBill` returns what was paid.
   */
  async refundPayment(bill: BillsBill, units = bill.units): Promise<Executed | null> {
    const { merchant, decimals } = this.program;
    const payment = await this.chain.billPayment({ ...bill, merchant });
    if (!payment) throw new WmallError("not_found", "no bill with this reference and amount has been paid");
    if (units > bill.units) throw new WmallError("usage", "a refund cannot exceed its payment");
    const reference = CREDIT + payment.transaction;
    if (await this.chain.query("points", { entry: { merchant, reference } })) return null;
    if (!bill.in_points) {
      const rate = await this.chain.tableEntry("exchange.rates", merchant);
      if (!rate) throw new WmallError("not_found", "the merchant has not posted a rate");
      const { price } = rate.next && rate.next.from_ms <= this.chain.now() ? rate.next : rate.current;
      units = (units * 10n ** BigInt(decimals + 4)) / price;
    }
    return this.record(reference, { award: { customer: { account: payment.payer }, units } });
  }

  /** Reads what has become final after `sinceMs`, as one validator reports it. Keep `untilMs` for the next day. */
  async readSales(sinceMs: number): Promise<SalesReport> {
    const { merchant } = this.program;
    const movements: SaleMovement[] = [];
    let untilMs = sinceMs;
    let isComplete = false;

    let before = null;
    for (let pages = 0; pages < MAX_PAGES; pages++) {
      const { entries, next, firstIndexed } = await this.chain.activity(merchant, before);
      const recent = entries.filter(({ timeMs }) => timeMs > sinceMs);
      untilMs = Math.max(untilMs, recent[0]?.timeMs ?? 0);
      movements.push(...recent.flatMap((entry) => movementsOf(entry, merchant)));
      isComplete = recent.length < entries.length || (!next && firstIndexed <= 1);
      if (isComplete || !next) break;
      before = next;
    }

    return { ...takingsOf(movements), movements, untilMs, isComplete };
  }

  /** Returns the sales after `sinceMs` with this receipt number or reference, newest first, as one validator reports them. */
  async findRecords(receipt: string, sinceMs: number): Promise<SaleRecord[]> {
    const { movements } = await this.readSales(sinceMs);
    return recordsOf(movements.filter(({ sale }) => hasReceipt(sale, receipt)));
  }

  /** @deprecated `readSales` also has cash, refunds in POINT and the net takings. */
  async closeDay(sinceMs: number): Promise<TillReport> {
    const { movements, untilMs, isComplete } = await this.readSales(sinceMs);
    const entries = entriesOf(movements);
    return { totals: totalsOf(entries), entries, untilMs, isComplete };
  }

  /** @deprecated `findRecords` also has each sale's cash and refunds. */
  async findSales(receipt: string, sinceMs: number): Promise<TillSale[]> {
    const { entries } = await this.closeDay(sinceMs);
    return salesOf(entries.filter(({ reference }) => hasReceipt(reference, receipt)));
  }
}
