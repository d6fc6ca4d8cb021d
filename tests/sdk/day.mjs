// A seeded day of two shops whose points have different values, each with two tills and the limits that the owner's pages
// propose. At closing, the tills, the wallets and the statement must equal a cash book. The book is kept in money, from
// the customers' side, and never reads the ledger. WMALL_SEED chooses another day, and WMALL_ROUNDS a longer one.
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { codeLink, parseAmount, parseCode, takingsOf } from "wmall";
import { approveTill, connect, partyKey } from "./parties.mjs";

const { WMALL_SEED = "0", WMALL_ROUNDS = "1", WMALL_CHAIN } = process.env;
const CENT = 100n;
const POINT = 100n * CENT;
const OPENING_POINTS = 3000n;
/** A sale whose refund as points would exceed the proposed limits. */
const LARGE_SALE = 600n * POINT;
const MONEY = ["wallet", "cash", "walletRefunded", "cashRefunded"];
const POINTS = ["awarded", "reversed", "redeemed", "restored", "credited"];

const gateway = await connect(await partyKey("gateway"));
const noTotals = () => Object.fromEntries([...MONEY, ...POINTS].map((kind) => [kind, 0n]));
const scan = (code) => parseCode(codeLink("https://shop.example", WMALL_CHAIN, code), WMALL_CHAIN);
const rejects = (attempt, resultName) => assert.rejects(attempt, { resultName });

/** Checks the sums that a screen would show against lines of the cash book. */
function assertTakings({ money: [sums], points }, expected, what) {
  const { wallet, cash, walletRefunded, cashRefunded } = expected;
  const shown = { ...noTotals(), ...Object.fromEntries(MONEY.map((kind) => [kind, sums?.[kind] ?? 0n])), ...points };
  assert.deepEqual({ ...shown, net: sums?.net ?? 0n }, { ...expected, net: wallet + cash - walletRefunded - cashRefunded }, what);
}

async function openShop(party, symbol) {
  const owner = { ...(await connect(await partyKey(party))), symbol };
  const manager = await connect();
  const limits = { daily_amount: 1000n * POINT, daily_points: 50_000n };
  await owner.chain.execute(owner.key, { members: { appoint_manager: { account: manager.address, ...limits } } });

  const { decimals } = await owner.chain.asset(symbol);
  const { current } = await owner.chain.tableEntry("exchange.rates", owner.address);
  const pointValue = current.price / 10n ** BigInt(4 + decimals);
  const openingBalance = await owner.chain.balance(owner.address, "POINT");
  return { owner, manager, merchant: owner.address, pointValue, openingBalance, book: { tills: new Map(), worth: new Map(), day: noTotals() } };
}

/** One counter, with its own queue of customers. All counters number their receipts from 1. */
class Counter {
  receipts = 0;
  draws = 0;

  static async open(shop, name) {
    const counter = Object.assign(new Counter(), { shop, name, wallet: await connect(), member: `${name}@example.com` });
    await counter.changeShift();
    return counter;
  }

  below(count) {
    return createHash("sha256").update(`${WMALL_SEED} ${this.name} ${this.draws++}`).digest().readUInt32LE() % count;
  }

  changeWorth(customer, amount) {
    const { worth } = this.shop.book;
    worth.set(customer, (worth.get(customer) ?? 0n) + amount);
  }

  /** Writes into the cash book. Cash changes no wallet and no card. */
  note(sale, kind, units, customer = this.wallet.address) {
    const { book, pointValue } = this.shop;
    const sign = ["wallet", "reversed", "redeemed"].includes(kind) ? -1n : 1n;
    if (!kind.startsWith("cash")) this.changeWorth(customer, sign * units * (MONEY.includes(kind) ? 1n : pointValue));

    for (const totals of [sale.book, book.tills.get(this.till.id), book.day]) totals[kind] += units;
  }

  nextSale(total = BigInt(300 + this.below(500)) * CENT) {
    const receipt = String(++this.receipts);
    return { receipt, total, bill: this.till.newBill(receipt, total), points: total / POINT, book: noTotals() };
  }

  pay(bill, chain = this.wallet.chain) {
    return chain.pay(this.wallet.key, scan(bill));
  }

  async complete(sale) {
    const { bill, points } = sale;
    const { payer } = await this.till.awaitPayment(bill);
    await this.till.award(bill.reference, points, { account: payer });

    this.note(sale, "wallet", bill.units);
    this.note(sale, "awarded", points);
    return sale;
  }

  /** Reads a sale's record, as the refund screen does, and compares it with the book. */
  async checkedRecord({ receipt, bill, book }) {
    const record = (await this.till.findRecords(receipt, 0)).find(({ reference }) => reference === bill.reference);
    assertTakings(record, book, bill.reference);
    return record;
  }

  async changeShift() {
    const { manager, owner, merchant, book } = this.shop;
    const previous = this.device;
    this.device = await approveTill(manager, owner);
    this.till = this.device.till;
    book.tills.set(this.till.id, noTotals());

    if (previous) {
      await manager.chain.execute(manager.key, { members: { set_till: { merchant, account: previous.address, daily_limit: null } } });
      await rejects(previous.till.award("after hours", 1n, { account: previous.address }), "no_right");
    }
  }

  async voucherSale(units) {
    const sale = this.nextSale();
    const voucher = scan(await this.till.voucher(sale.bill.reference, units ?? sale.points));
    await this.wallet.chain.collect(this.wallet.key, voucher);
    assert.ok((await this.wallet.chain.collect(this.wallet.key, voucher)).isRepeat);
    this.note(sale, "awarded", voucher.units);
  }

  async codeScannedTwice(total) {
    const sale = this.nextSale(total);
    await this.pay(sale.bill);
    assert.ok((await this.pay(sale.bill)).isRepeat);
    return this.complete(sale);
  }

  async splitSale() {
    const sale = this.nextSale();
    assert.equal(await this.till.cancel(sale.bill), null);

    sale.bill = this.till.newBill(sale.receipt, BigInt(100 + this.below(150)) * CENT);
    await this.pay(sale.bill);
    await this.complete(sale);

    const { reference, units } = sale.bill;
    await this.till.noteCash(`cash:${reference}`, reference, sale.total - units);
    await this.till.noteCash(`back:${reference}`, reference, 20n * CENT, { isRefund: true });
    this.note(sale, "cash", sale.total - units);
    this.note(sale, "cashRefunded", 20n * CENT);
    assert.equal((await this.checkedRecord(sale)).money[0].total, sale.total);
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
      this.note(sale, "awarded", sale.points, this.member);
    }

    // The member spends five points, and gets three of them back in two parts.
    const sale = this.nextSale();
    const { reference } = sale.bill;
    await this.till.redeem(reference, 5n, this.member);
    for (const units of [1n, 2n]) await this.till.refundRedemption(reference, { units, after: await this.till.restoredPoints(reference) });
    await assert.rejects(this.till.refundRedemption(reference, { units: 3n, after: 3n }), { code: "usage" });
    this.note(sale, "redeemed", 5n, this.member);
    this.note(sale, "restored", 3n, this.member);
    await this.checkedRecord(sale);
  }

  async wrongCardScanned() {
    const sale = this.nextSale();
    const { bill, points } = sale;
    const barcode = `690000000000${this.name}`;
    await this.till.award(bill.reference, points, { member: barcode });
    await this.till.refund(`${bill.reference}#undone`, bill.reference);

    this.note(sale, "awarded", points, barcode);
    this.note(sale, "reversed", points, barcode);
  }

  /** The goods come back in two parts. The connection fails during the first, and the cashier presses the button again. */
  async refund(total) {
    const sale = await this.codeScannedTwice(total);
    const { bill, reference } = await this.checkedRecord(sale);
    const part = BigInt(1 + this.below(200)) * CENT;

    this.device.link.state = "failing";
    await assert.rejects(this.device.impatientTill.refundBill(`${reference}#1`, bill, part));
    this.device.link.state = "up";
    await this.till.refundBill(`${reference}#1`, bill, part);
    assert.equal(await this.till.refundedOf(bill), part);

    await rejects(this.till.refundBill(`${reference}#2`, bill, bill.units), "above_payment");
    await this.till.refundBill(`${reference}#2`, bill);
    await this.till.refund(`${reference}#points`, reference);
    this.note(sale, "walletRefunded", bill.units);
    this.note(sale, "reversed", sale.points);
    assert.equal((await this.checkedRecord(sale)).money[0].net, 0n);
  }

  /** A till of release 0.4.0 refunds a part as points. The rest is still due in money. */
  async refundBegunByOlderTill() {
    const sale = await this.codeScannedTwice();
    const points = 5n;
    await this.till.refundPayment(sale.bill, points * this.shop.pointValue);
    assert.equal(await this.till.refundPayment(sale.bill), null);
    await this.till.refundBill(`${sale.bill.reference}#rest`, sale.bill);

    this.note(sale, "credited", points);
    this.note(sale, "walletRefunded", sale.bill.units - points * this.shop.pointValue);
  }

  async serve() {
    const kinds = ["voucherSale", "splitSale", "mistypedAmount", "customerGivesUp", "cancellationRacesPayment", "walletLosesConnection", "tillLosesConnection", "wrongCardScanned", "refund", "refundBegunByOlderTill", "changeShift"];
    while (kinds.length > 0) await this[kinds.splice(this.below(kinds.length), 1)[0]]();
  }

  async payIn(units) {
    await gateway.chain.execute(gateway.key, { reserve: { attest: { to: this.wallet.address, units, reference: `${this.name} ${this.receipts}` } } });
    this.changeWorth(this.wallet.address, units);

    // The wallet's next read waits for validators that have the money.
    await this.wallet.chain.cancelBill(this.wallet.key, this.till.newBill("opening", 1n));
  }
}

async function closeTheBooks({ owner, merchant, pointValue, openingBalance, book }, counters) {
  // A last transaction of each reader makes its client wait for validators that have the whole day.
  const [{ till }] = counters;
  await till.cancel(till.newBill("closing", 1n));
  const report = await till.readSales(0);
  assertTakings(report, book.day, "the day");
  for (const [id, expected] of book.tills) assertTakings(takingsOf(report.movements.filter((one) => one.till === id)), expected, `till ${id}`);

  const { wallet: paid, walletRefunded, awarded, reversed, redeemed, restored, credited } = book.day;
  assert.deepEqual((await till.closeDay(0)).totals, { paid, awarded, redeemed, reversed, credited: credited + restored });

  let held = 0n;
  for (const [customer, expected] of book.worth) {
    const wallet = counters.find((counter) => counter.wallet.address === customer)?.wallet;
    await wallet?.chain.cancelBill(wallet.key, till.newBill("closing", 1n));
    const points = wallet ? await wallet.chain.balance(customer, owner.symbol) : (await till.lookUp(customer)).balance;
    assert.equal(points * pointValue + ((await wallet?.chain.balance(customer, "POINT")) ?? 0n), expected, customer);
    held += points;
  }

  const statement = await till.chain.query("settlement", { liability: { merchant, at_ms: Date.now() } });
  assert.equal(await till.chain.balance(merchant, "POINT"), openingBalance + paid - walletRefunded);
  assert.deepEqual([statement.awarded, statement.redeemed, statement.reversed, statement.closing].map(BigInt), [awarded + credited + restored, redeemed, reversed, held]);
}

async function runDay(shop, names) {
  const counters = await Promise.all(names.map((name) => Counter.open(shop, name)));
  await counters[0].payIn(LARGE_SALE);
  await counters[0].refund(LARGE_SALE);
  assert.equal((await counters[1].till.limitsLeft()).amount, 1000n * POINT - LARGE_SALE);

  for (let round = 0; round < Number(WMALL_ROUNDS); round++) {
    await Promise.all(counters.map((counter) => (round === 0 ? counter.voucherSale(OPENING_POINTS) : undefined)));
    await Promise.all(counters.map((counter) => counter.payIn(100n * POINT)));

    // Equal receipts at both tills are still two bills.
    const [first, second] = counters.map(({ till }) => till.newBill("0001", 3n * POINT));
    await counters[0].pay(first);
    assert.equal(await counters[1].till.cancel(second), null);
    counters[0].note({ book: noTotals() }, "wallet", 3n * POINT);

    await Promise.all(counters.map((counter) => counter.serve()));
  }
  await closeTheBooks(shop, counters);
}

const shops = await Promise.all([openShop("merchant-1", "TEA"), openShop("merchant-2", "NOODLE")]);
assert.notEqual(shops[0].pointValue, shops[1].pointValue);
await Promise.all([runDay(shops[0], ["a", "b"]), runDay(shops[1], ["c", "d"])]);
