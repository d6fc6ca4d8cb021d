// A seeded day of a shop with two tills. At closing, the tills, the wallets and the statement must equal a cash book
// that never reads the ledger. WMALL_SEED chooses another day, and WMALL_ROUNDS a longer one.
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { codeLink, parseAmount, parseCode } from "wmall";
import { approveTill, connect, partyKey } from "./parties.mjs";

const { WMALL_SEED = "0", WMALL_ROUNDS = "1", WMALL_CHAIN } = process.env;
/** A point of the tea shop is worth 0.01 POINT, and each whole POINT of a sale earns one. */
const CENT = 100n;
const POINT = 100n * CENT;
const OPENING_POINTS = 20_000n;

const owner = await connect(await partyKey("merchant-1"));
const merchant = owner.address;
const manager = await connect();
await owner.chain.execute(owner.key, { members: { appoint_manager: { account: manager.address, daily_amount: 0n, daily_points: 10_000_000n } } });

const noTotals = () => ({ paid: 0n, awarded: 0n, redeemed: 0n, reversed: 0n, credited: 0n });
const book = { tills: new Map(), points: new Map(), day: noTotals() };
const scan = (code) => parseCode(codeLink("https://shop.example", WMALL_CHAIN, code), WMALL_CHAIN);
const rejects = (attempt, resultName) => assert.rejects(attempt, { resultName });

/** One counter, with its own queue of customers. Both counters number their receipts from 1. */
class Counter {
  receipts = 0;
  draws = 0;
  sales = [];

  static async open(name) {
    const counter = Object.assign(new Counter(), { name, wallet: await connect(), member: `${name}@example.com` });
    await counter.changeShift();
    return counter;
  }

  below(count) {
    return createHash("sha256").update(`${WMALL_SEED} ${this.name} ${this.draws++}`).digest().readUInt32LE() % count;
  }

  /** Writes into the cash book. */
  note(kind, units, customer = this.wallet.address) {
    const change = { paid: -units / CENT, awarded: units, credited: units, redeemed: -units, reversed: -units }[kind];
    book.points.set(customer, (book.points.get(customer) ?? 0n) + change);
    book.tills.get(this.till.id)[kind] += units;
    book.day[kind] += units;
  }

  nextSale() {
    const total = BigInt(300 + this.below(900)) * CENT;
    const receipt = String(++this.receipts);
    return { receipt, total, bill: this.till.newBill(receipt, total), points: total / POINT };
  }

  pay(bill, chain = this.wallet.chain) {
    return chain.pay(this.wallet.key, scan(bill));
  }

  async complete(sale) {
    const { bill, total, points } = sale;
    const { payer } = await this.till.awaitPayment(bill);
    await this.till.award(bill.reference, this.till.pointsFor(total, POINT), { account: payer });

    this.note("paid", bill.units);
    this.note("awarded", points);
    this.sales.push(sale);
  }

  async changeShift() {
    const previous = this.device;
    this.device = await approveTill(manager, owner);
    this.till = this.device.till;
    book.tills.set(this.till.id, noTotals());

    if (previous) {
      await manager.chain.execute(manager.key, { members: { set_till: { merchant, account: previous.address, daily_limit: null } } });
      await rejects(previous.till.award("after hours", 1n, { account: previous.address }), "no_right");
    }
  }

  async voucherSale(units = this.nextSale().points) {
    const voucher = scan(await this.till.voucher(this.nextSale().bill.reference, units));
    await this.wallet.chain.collect(this.wallet.key, voucher);
    assert.ok((await this.wallet.chain.collect(this.wallet.key, voucher)).isRepeat);
    this.note("awarded", units);
  }

  async codeScannedTwice() {
    const sale = this.nextSale();
    await this.pay(sale.bill);
    assert.ok((await this.pay(sale.bill)).isRepeat);
    await this.complete(sale);
  }

  async splitSale() {
    const sale = this.nextSale();
    assert.equal(await this.till.cancel(sale.bill), null);

    sale.bill = this.till.newBill(sale.receipt, BigInt(100 + this.below(150)) * CENT);
    await this.pay(sale.bill);
    await this.complete(sale);
  }

  async mistypedAmount() {
    assert.throws(() => parseAmount("4..50", 4), { code: "usage" });
    const sale = this.nextSale();
    const wrong = this.till.newBill(sale.receipt, sale.total * 2n);
    await this.till.cancel(wrong);
    await rejects(this.pay(wrong), "bill_cancelled");

    await this.pay(sale.bill);
    await this.complete(sale);
  }

  async customerGivesUp() {
    const { bill } = this.nextSale();
    assert.throws(() => parseCode(codeLink("https://shop.example", WMALL_CHAIN, bill).slice(0, -1 - this.below(60)), WMALL_CHAIN));
    assert.ok(await this.wallet.chain.cancelBill(this.wallet.key, scan(bill)));
    await rejects(this.pay(bill), "bill_cancelled");
  }

  async cancellationRacesPayment() {
    const sale = this.nextSale();
    const cancelled = new Promise((resolve) => setTimeout(resolve, this.below(600))).then(() => this.till.cancel(sale.bill));
    const [outcome, payment] = await Promise.all([this.pay(sale.bill).then(() => "paid", (error) => error.resultName), cancelled]);

    assert.equal(outcome, payment ? "paid" : "bill_cancelled");
    if (payment) await this.complete(sale);
  }

  async walletLosesConnection() {
    const sale = this.nextSale();
    this.wallet.link.state = "failing";
    await assert.rejects(this.pay(sale.bill, this.wallet.impatient));
    this.wallet.link.state = "up";

    if (await this.till.cancel(sale.bill)) await this.complete(sale);
  }

  async tillLosesConnection() {
    const queued = [this.nextSale(), this.nextSale()];
    const award = (till, { bill, points }) => till.award(bill.reference, points, { member: this.below(2) ? this.member : this.member.toUpperCase() });
    this.device.link.state = "failing";
    for (const sale of queued) await assert.rejects(award(this.device.impatientTill, sale));

    this.device.link.state = "up";
    for (const sale of queued) {
      await award(this.till, sale);
      this.note("awarded", sale.points, this.member);
    }

    await this.till.redeem(this.nextSale().bill.reference, 2n, this.member);
    this.note("redeemed", 2n, this.member);
  }

  async wrongCardScanned() {
    const { bill, points } = this.nextSale();
    const barcode = `690000000000${this.name}`;
    await this.till.award(bill.reference, points, { member: barcode });
    await this.till.refund(`${bill.reference}#undone`, bill.reference);

    this.note("awarded", points, barcode);
    this.note("reversed", points, barcode);
  }

  async refund() {
    await this.codeScannedTwice();
    const [{ receipt, bill, points }] = this.sales.splice(this.below(this.sales.length), 1);
    const found = (await this.till.findSales(receipt, 0)).find(({ reference }) => reference === bill.reference);
    const part = this.below(2) ? bill.units : 50n * CENT;

    for (let presses = 0; presses < 2; presses++) {
      await this.till.refundPayment(found.bill, part);
      await this.till.refund(`${found.reference}#refund`, found.reference, found.awarded);
    }
    this.note("credited", part / CENT);
    this.note("reversed", points);
  }

  async serve() {
    const kinds = ["voucherSale", "splitSale", "mistypedAmount", "customerGivesUp", "cancellationRacesPayment", "walletLosesConnection", "tillLosesConnection", "wrongCardScanned", "refund", "changeShift"];
    while (kinds.length > 0) await this[kinds.splice(this.below(kinds.length), 1)[0]]();
  }
}

const openingBalance = await owner.chain.balance(merchant, "POINT");
const counters = await Promise.all(["a", "b"].map(Counter.open));
for (let round = 0; round < Number(WMALL_ROUNDS); round++) {
  await Promise.all(counters.map((counter) => counter.voucherSale(OPENING_POINTS)));

  // Equal receipts at both tills are still two bills.
  const [first, second] = counters.map(({ till }) => till.newBill("0001", 3n * POINT));
  await counters[0].pay(first);
  assert.equal(await counters[1].till.cancel(second), null);
  counters[0].note("paid", 3n * POINT);

  await Promise.all(counters.map((counter) => counter.serve()));
}

// A last transaction of each reader makes its client wait for validators that have the whole day.
const [{ till }] = counters;
await till.cancel(till.newBill("closing", 1n));
const report = await till.closeDay(0);
assert.deepEqual(report.totals, book.day);
for (const [id, expected] of book.tills) {
  const totals = noTotals();
  report.entries.filter((entry) => entry.till === id).forEach(({ kind, units }) => (totals[kind] += units));
  assert.deepEqual(totals, expected, `till ${id}`);
}

for (const [customer, expected] of book.points) {
  const wallet = counters.find((counter) => counter.wallet.address === customer)?.wallet;
  await wallet?.chain.cancelBill(wallet.key, till.newBill("closing", 1n));
  assert.equal(wallet ? await wallet.chain.balance(customer, "TEA") : (await till.lookUp(customer)).balance, expected, customer);
}

const { paid, awarded, credited, redeemed, reversed } = book.day;
const { open } = await till.chain.query("settlement", { deposit: merchant });
const points = await till.chain.query("settlement", { liability: { merchant, at_ms: Date.now() } });
assert.equal(await till.chain.balance(merchant, "POINT"), openingBalance + paid);
assert.equal(BigInt(open.lines.find(({ kind }) => kind === "points_sold").units), paid);
assert.deepEqual(
  [points.awarded, points.redeemed, points.reversed, points.sold, points.closing].map(BigInt),
  [awarded + credited, redeemed, reversed, paid / CENT, [...book.points.values()].reduce((sum, units) => sum + units)],
);
