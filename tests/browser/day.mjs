// A new shop applies, sets itself up and gets through a day in browsers: `node day.mjs WMALL DEVNET-DIRECTORY`.
// The owner and one till use Chinese, or English with WMALL_SWAP_LANGUAGES. Only the council and the gateway use commands.
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { User, explorer, keyOf, net, run, wmall } from "./driver.mjs";
import { Firefox } from "./firefox.mjs";
import { Phone, origin } from "./phone.mjs";

const [FIRST, SECOND] = process.env.WMALL_SWAP_LANGUAGES ? ["en-GB", "zh-CN"] : ["zh-CN", "en-GB"];
const SHOP = "Bakery 面包坊";
const YES = "Yes, continue";
const points = (phone, count) => phone.t("{0} {1} points", count, SHOP);
const count = (phone, units) => phone.t("{0} points", units);
const figures = (phone, ...rows) => rows.map(([label, value]) => phone.t(label) + value).join("");

async function manage(owner, screen) {
  await owner.tab("Manage");
  await owner.page.locator(`main a[href="#${screen}"]`).tap();
}

async function apply(owner) {
  await owner.page.goto(`${origin}/app/owner`);
  await owner.inspect("owner-welcome");
  await owner.approve("Continue");
  await owner.tap("Apply as a new shop");
  await owner.sees("I have written them down");
  await owner.inspect("owner-phrase");
  const phrase = (await owner.page.locator("li").allTextContents()).join(FIRST === "zh-CN" ? "" : " ");
  await owner.tap("I have written them down");
  await owner.inspect("owner-apply");
  await owner.tap("Send the application", { name: SHOP, contact: "<blink>shop@example.com", phrase });
  await owner.sees("Waiting for the council");
  await owner.inspect("owner-waiting");

  assert.equal((await fetch(`${explorer}/applications`)).ok, false);
  const council = await User.signedIn((challenge) => wmall("explorer", "sign", "--key", keyOf("operator"), challenge));
  await council.follow("Applications");
  await council.sees(SHOP, "<blink>shop@example.com");
  const address = (await council.page.locator("tbody td").last().textContent()).trim();
  await council.page.close();

  wmall("member", "admit", address, "--name", SHOP, "--role", "merchant", "--deposit", "500", "--out", `${net}/decision`);
  wmall("chain", "council", "sign", "--key", keyOf("operator"), `${net}/decision`);
  wmall("chain", "submit", `${net}/decision`);
  wmall("reserve", "attest", "--key", keyOf("gateway"), address, "--amount", "2000", "--reference", "capital");
  await owner.sees(owner.t("{0} is admitted", SHOP));
  return phrase;
}

async function setUp(owner, phrase) {
  await owner.tap("Continue with the main key");
  await owner.inspect("owner-main-key");
  await owner.tap("Use this phrase", { phrase });
  await owner.sees("2,000.00 POINT");
  await owner.inspect("owner-deposit");
  await owner.tap("Pay the deposit");
  await owner.tap(YES);
  await owner.tap("Create the points", { name: "Buns", symbol: "bun" });
  await owner.tap("Post the rate");
  await owner.tap(YES);
  await owner.sees("Approve the daily key");
  await owner.inspect("owner-limits");
  await owner.tap("Approve the daily key");
  await owner.tap("Online shop");
  await owner.tap("Open the online shop");
  await owner.tap(YES);
  await owner.sees("Saved");
  await owner.inspect("owner-main-tasks");
  await owner.tap("Put the main key away");

  await owner.tap("Set the earning rule");
  await owner.tap("Renew the rate");
  await owner.sees("Saved");
  await owner.inspect("owner-points");
  await manage(owner, "points");
  await owner.tap("Save the rule", { per: "0.10" });
  await owner.sees("Saved");
}

async function approveTill(owner, till) {
  await till.page.goto(`${origin}/app/till`);
  await till.approve("Continue");
  await manage(owner, "tills");
  till.address = await till.code();
  await owner.tap("Approve the till", { account: till.address });
  await owner.sees("Saved");
  await till.tap(till.t("Work for {0}", SHOP));

  await owner.tap("The shop's member secret");
  await owner.inspect("owner-tills");
  await till.tab("Cards");
  await till.scan(owner, () => till.tap("Scan it instead"));
  await till.sees("Look up");
}

/** Awards a cash sale, and returns the link of its voucher. */
async function cashSale(till, amount) {
  await till.tab("Award");
  await till.keypad(amount);
  await till.inspect("till-award-rule");
  await till.tap("Award points");
  const link = await till.code();
  await till.tap("Next customer");
  return link;
}

async function charge(till, keys, receipt) {
  await till.tab("Charge");
  await till.keypad(keys);
  await till.inspect("till-keypad");
  await till.type("reference", `${receipt}\n`);
  return till.code();
}

async function atTheCounter(one, two, customer) {
  await customer.page.goto(await cashSale(one, "100"));
  await customer.approve("Collect my points");
  await customer.sees("Collected", points(customer, "1,000"));

  // Both tills have a receipt 0001 for 3.00. One customer pays, and the other gives up without a signal.
  const [paid, abandoned] = [await charge(one, "38⌫", "0001"), await charge(two, "3", "0001")];
  await customer.page.goto(paid);
  await customer.tap("Pay");
  await one.sees("Paid");
  await one.tap("Award points");
  await one.sees("Member number or wallet");
  const payer = await one.page.inputValue("[name=customer]");
  await one.tap("Award points");
  await one.sees("Awarded", points(one, 30));
  await one.tap("Next customer");
  await one.tab("Charge");
  await one.tab("Award");
  await one.tap("Award points", { total: "3", customer: payer, reference: "0001" });
  await one.sees("Already recorded");
  await one.tap("Next customer");
  await one.tap("Award points", { total: "3", customer: two.address });
  await one.sees("This code belongs to a shop or a till, not to a customer. Is it right?");
  await one.tap("No, change it");

  await customer.page.goto(abandoned);
  await customer.page.locator("form button").waitFor();
  await customer.context.setOffline(true);
  await customer.tap("Pay");
  await customer.tap("Cancel and pay another way");
  await customer.inspect("cancelling");
  await customer.context.setOffline(false);
  await customer.sees("Nothing was paid");
  await two.tap("Cancel or split");
  await two.sees("Split or change the amount");
  await two.inspect("till-cancelled");

  // A barcode lands in the amount. The real sale then exceeds the customer's points, and is split.
  await two.tap("Next customer");
  await two.type("amount", "6901234567892\n\n");
  await two.inspect("till-question");
  await two.tap("No, change it");
  await two.type("amount", "20\n");
  await customer.page.goto(await two.code());
  await customer.sees(customer.t("You can pay {0} with points. Ask the cashier to split the sale.", "7.30 POINT"));
  await customer.inspect("pay-part");
  await two.tap("Cancel or split");
  await two.tap("Split or change the amount");
  await two.type("part", "5\n");
  await customer.page.goto(await two.code());
  await customer.tap("Pay");
  await two.sees(two.t("Collect the other {0} in cash or by card.", "15.00 POINT"));
  await two.inspect("till-split");

  // The first sale comes back in two parts, to the other till.
  await two.tab("Refund");
  await two.inspect("till-sales");
  for (const [fields, amount, taken] of [[{ paid: "1" }, "1.00 POINT", 10], [{}, "2.00 POINT", 20]]) {
    await two.type("receipt", "0001\n");
    await two.tap("Confirm", fields);
    await two.sees(two.t("{0} returned to the wallet", amount), points(two, taken));
    await two.inspect("till-refunded");
    await two.tab("Today");
    await two.page.locator(".row", { hasText: two.t("Refunded to a wallet") }).filter({ hasText: `−${amount}` }).filter({ hasText: "· 0001" }).waitFor();
    await two.tab("Refund");
  }
  await two.type("receipt", "0001\n");
  await two.sees(figures(two, ["Refunded to a wallet", "−3.00 POINT"], ["Net", "0.00 POINT"]), "Nothing is left to refund.");

  // A part of the split sale is refunded in cash.
  await two.tab("Refund");
  await two.tap("20.00 POINT");
  await two.sees("Back in cash or by card");
  await two.inspect("till-refund-split");
  await two.tap("Confirm", { paid: "0", cash: "4" });
  await two.sees(two.t("Give back {0} in cash or by card.", "4.00 POINT"));

  // The first till loses its connection, and a new shift unlocks it meanwhile.
  await one.tab("Today");
  await one.tap("End the shift");
  const shift = figures(one, ["Paid by wallet", "3.00 POINT"], ["Paid in cash or by card", "100.00 POINT"], ["Net", "103.00 POINT"], ["Points awarded", count(one, "1,030")]);
  await one.explained(one.page.locator("details", { hasText: shift }).waitFor());
  await one.context.setOffline(true);
  await one.tap("Lock");
  await one.approve("Unlock");
  await one.sees(shift, "No connection. Try again in a moment.");
  await one.inspect("till-day-offline");
  const late = await cashSale(one, "4.55");
  await one.keypad("2");
  await one.type("customer", `${paid}\n`);
  await one.sees("This is not a wallet's address. Scan or copy it again.");
  await one.type("customer", "1,001\n");
  await one.tap(YES);
  await one.sees("Saved on this till. It is sent when the connection returns.");
  await one.inspect("till-queued");
  await customer.page.goto(late);
  await customer.sees("These points cannot be collected yet. Your wallet keeps the code, so try again later.");
  await one.context.setOffline(false);
  await one.sees("Awarded");
  await customer.sees(points(customer, 45));
}

async function online(owner, voucher) {
  await owner.tab("Goods");
  await owner.tap("Add a product");
  const photos = new URL("../../client/web/explorer/assets/app/icon.png", import.meta.url).pathname;
  await owner.tap("Save", { photos, name: "Rye loaf", category: "Bread", price0: "2", stock0: "9", description: "Baked <b>today</b>" });
  await owner.tap("Rye loaf");
  await owner.sees("Take off sale");
  await owner.inspect("owner-product");
  await owner.tap("Save", { price0: "4" });
  await owner.sees("4.00 POINT", owner.t("{0} available", 9));
  await owner.page.locator("img.photo").evaluate((image) => image.decode());
  await owner.inspect("owner-goods");
  await owner.tap("Search", { q: "tea" });
  await owner.sees("No product matches.");
  await owner.tap("Search", { q: "rye" });
  await owner.sees("Rye loaf");
  await manage(owner, "coupons");
  await owner.tap("Issue the coupon", { code: "NEW", amount: "25" });
  await owner.tap(YES);
  await owner.sees("NEW · −25%");
  await owner.inspect("owner-coupons");

  const buyer = await Firefox.start();
  const passphrase = "我每天早上都喝一杯绿茶";
  await buyer.open(voucher.replace(origin, explorer));
  await buyer.tap("Collect my points", { passphrase });
  await buyer.sees("Collected");
  await buyer.tap("Back to wallet");
  await buyer.sees("This browser may delete your only key");
  await buyer.open(`${explorer}/app/#product?id=1`);
  await buyer.call("/refresh");
  await buyer.tap("Show it");
  await buyer.find('//input[@name="passphrase" and not(@type="password")]');
  await buyer.tap("Unlock", { passphrase });
  await buyer.sees("Baked <b>today</b>");
  await buyer.tap("Write to the shop");
  await buyer.tap("Send message", { text: "Is it sliced?" });
  await buyer.sees("Is it sliced?");

  await owner.tab("Messages");
  await owner.inspect("owner-messages");
  await owner.tap("Is it sliced?");
  await owner.tap("Send message", { text: "If you like." });
  await buyer.sees("If you like.");
  await owner.inspect("owner-thread");

  await buyer.open(`${explorer}/app/#product?id=1`);
  await buyer.sees("Baked <b>today</b>");
  for (const step of ["Add to cart", "Check out", "I have a coupon"]) await buyer.tap(step);
  await buyer.tap("Apply", { coupon: "new" });
  await buyer.sees("−1.00 POINT");
  await buyer.tap("Place order", { address: "1 Lake Road" });
  await buyer.sees("Done");
  await buyer.tap("View order");

  await owner.tab("Orders");
  await owner.inspect("owner-orders");
  await owner.tap("Rye loaf");
  await owner.tap("Accept the order");
  await owner.sees("Mark as shipped", "1 Lake Road");
  await owner.inspect("owner-order");
  await owner.tap("Mark as shipped", { tracking: "SF1" });
  await owner.sees("SF1");
  await owner.tap("Refund without a return");
  await owner.type("amount", "0.5\n");
  await owner.tap(YES);
  await buyer.sees("SF1", "Refunded0.50 POINT");
  await buyer.quit();
}

async function uploadSales(owner) {
  const file = `${net}/bill.csv`;
  const upload = async (rows) => {
    writeFileSync(file, `商户订单号,用户标识,交易状态,退款状态,应结订单金额,商户退款单号,退款金额\n${rows}\n总交易单数,应结订单总金额\n2,9.00`);
    await manage(owner, "upload");
    await owner.tap("Check the file", { file });
  };

  await upload("P1,1001,SUCCESS,,9..0,0,0");
  await owner.sees("9..0");
  assert.equal(/is not a number/.test(await owner.page.textContent("[role=alert]")), FIRST === "en-GB");
  await owner.inspect("owner-upload");

  for (const counts of [[2, 0], [0, 2]]) {
    await upload("P1,1001,SUCCESS,,9.00,0,0\nP1,1001,REFUND,SUCCESS,0,R1,4.00");
    await owner.sees(figures(owner, ["Points awarded", count(owner, 90)], ["Points taken back", count(owner, 40)]));
    await owner.inspect("owner-review");
    await owner.tap("Record these sales");
    await owner.sees(owner.t("New entries: {0}. Already recorded: {1}.", ...counts));
  }

  // A large sale would use the tills' share of the limit, and one receipt conflicts with the ledger.
  await upload("P1,1001,SUCCESS,,8.00,0,0\nP2,,SUCCESS,,1.00,0,0\nP3,1002,SUCCESS,,4000.00,0,0");
  await owner.sees(figures(owner, ["Skipped: without a member", 1]), owner.t("Receipts that were recorded before with other points: {0}, such as {1}. They stay as they are.", 1, "P1"));
  await owner.inspect("owner-review-limit");
  await owner.tap("Record the sales that fit");
  await owner.sees(owner.t("Sales that were not recorded: {0}", 1), owner.t("Sales left for another day: {0}. Upload the file again then.", 1));
}

async function closeTheDay(owner, till, customer) {
  // Wallets paid 3 and 5 POINT, and the cash was 100, 50, 15, 4.55 and 2. The awards were 1,000, 30, 45, 20, 500 and 90 points.
  const takings = [["Paid by wallet", "8.00"], ["Paid in cash or by card", "171.55"], ["Refunded to a wallet", "−3.00"], ["Refunded in cash or by card", "−4.00"], ["Net", "172.55"]];
  const book = (phone) => figures(phone, ...takings.map(([label, amount]) => [label, `${amount} POINT`]), ["Points awarded", count(phone, "1,685")], ["Points taken back", count(phone, 70)]);
  for (const phone of [till, owner]) {
    await phone.tab("Today");
    await phone.sees(book(phone));
  }
  await owner.sees("2.50 POINT");
  await owner.inspect("owner-today");
  await owner.tab("Manage");
  await owner.inspect("owner-manage");
  await manage(owner, "statements");
  await owner.sees(book(owner), "−11.00 POINT", figures(owner, ["Held by customers", 245 + 200 + 70]));
  await owner.inspect("owner-statement");

  await till.tab("Cards");
  await till.type("member", "1001\n");
  await till.sees(`${till.t("Member {0}", 1001)}70`);
  await customer.tab("Wallet");
  await customer.sees("5.45 POINT");
  await customer.inspect("home-eviction");
}

/** Both tills redeem from one card under the same receipt number. */
async function redeemAtBothTills(tills) {
  for (const [index, till] of tills.entries()) {
    await till.tab("Today");
    await till.tab("Cards");
    await till.type("member", "1001\n");
    await till.keypad("10");
    await till.type("reference", "0003\n");
    await till.sees("Redeemed", `${till.t("Member {0}", 1001)}${60 - 10 * index}`);
    await till.inspect("till-redeemed");
  }
}

async function removeTill(owner, till) {
  await charge(till, "1", "0002");
  await manage(owner, "tills");
  for (const step of [owner.t("Till {0}", till.address.slice(-4)), "Remove", YES]) await owner.tap(step);
  await till.sees("This till was removed. If a customer has just paid, the owner sees it under Today.");
}

async function inOlderBrowser() {
  const old = await Phone.create("en-GB");
  old.page.removeAllListeners("pageerror");
  await old.page.addInitScript("delete Object.hasOwn");
  await old.page.goto(`${origin}/app/`);
  await old.sees("Firefox 115");
  await old.context.close();
}

await run(async () => {
  await inOlderBrowser();
  const [owner, one, two, customer] = await Promise.all([FIRST, FIRST, SECOND, SECOND].map((locale) => Phone.create(locale)));
  await setUp(owner, await apply(owner));
  for (const till of [one, two]) await approveTill(owner, till);

  const voucher = await cashSale(two, "50");
  await Promise.all([atTheCounter(one, two, customer), online(owner, voucher).then(() => uploadSales(owner))]);
  await closeTheDay(owner, one, customer);
  await redeemAtBothTills([one, two]);
  await removeTill(owner, two);
});
