// Points that were earned in CNY pay a bill in SGD, and their holder then votes: `node abroad.mjs WMALL DEVNET-DIRECTORY`.
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { addressOf, keyOf, net, run, wmall } from "./driver.mjs";
import { Phone, origin } from "./phone.mjs";

const YES = "Yes, continue";
const as = (party, ...args) => wmall(...args, "--key", keyOf(party));
const json = (...args) => JSON.parse(wmall(...args, "-o", "json"));
const shop = addressOf("merchant-2");

function decide(...args) {
  wmall(...args, "--out", `${net}/decision`);
  as("operator", "chain", "council", "sign", `${net}/decision`);
  wmall("chain", "submit", `${net}/decision`);
}

/** Repeats a check, because a validator may not have the newest block yet. */
async function eventually(check) {
  for (const until = Date.now() + 120_000; ; await sleep(300)) {
    try {
      return check();
    } catch (error) {
      if (Date.now() > until) throw error;
    }
  }
}

function postRates(yuanPerEuro, daysAgo) {
  const day = new Date(Date.now() - daysAgo * 86_400_000).toISOString().slice(0, 10);
  const cubes = `<Cube currency="CNY" rate="${yuanPerEuro}"/><Cube currency="SGD" rate="1.5"/>`;
  writeFileSync(`${net}/rates.xml`, `<Envelope><Cube><Cube time="${day}">${cubes}</Cube></Cube></Envelope>`);
  for (const reporter of ["merchant-1", "merchant-2", "arbiter"]) as(reporter, "currency", "post", `${net}/rates.xml`);
}

function prepare() {
  decide("chain", "council", "parameters", ...["voting_s=3600", "election_s=3600", "term_s=7200"].flatMap((one) => ["--set", `gov.${one}`]));
  decide("chain", "council", "seats");
  decide("currency", "name", "CNY");
  decide("currency", "list", "SGD");
  decide("currency", "reporters", ...["merchant-1", "merchant-2", "arbiter"].map(addressOf));
  postRates("7.5", 2);
  as("merchant-2", "mall", "open");
}

async function setUpShop(owner, till) {
  await owner.page.goto(`${origin}/app/owner`);
  await owner.approve("Continue");
  await owner.page.goto(`${origin}/app/owner#main-key`);
  await owner.tap("Use this file", { key: keyOf("merchant-2") });
  await owner.tap("Approve the daily key");
  await owner.tap("Currency");
  await owner.tap("Choose currency", { currency: "SGD" });
  await owner.tap(YES);
  await owner.sees("Saved");
  await owner.inspect("owner-currency");
  await owner.tap("Put the main key away");

  await owner.page.reload();
  await owner.approve("Unlock");
  await owner.tab("Goods");
  await owner.tap("Add a product");
  await owner.sees(`${owner.t("Price")} (SGD)`);
  await owner.tap("Save", { name: "Laksa", category: "Soup", price0: "12.5", stock0: "9" });
  await owner.sees("S$12.50");

  await till.page.goto(`${origin}/app/till`);
  await till.approve("Continue");
  as("merchant-2", "member", "staff", "set", await till.code(), "--right", "till", "--daily-limit", "9000", "--daily-refunds", "100");
  await till.page.locator("main button.primary").tap();
}

async function payAbroad(customer, till) {
  await customer.page.goto(`${origin}/app/`);
  await customer.approve("Create my wallet");
  await customer.page.goto(`${origin}/app/#code`);
  customer.address = await customer.page.textContent("code");
  as("merchant-1", "points", "award", "--to", customer.address, "--points", "5000", "--reference", "tea");
  await customer.tab("Wallet");
  await customer.sees("¥50.00");

  // SGD 4.00 cost 20.10 POINT at the ask of 5.025.
  const before = Number(json("chain", "account", shop).holdings.find(({ symbol }) => symbol === "POINT").balance);
  await till.tap("Show code", { amount: "4", reference: "A-1" });
  await till.sees("S$4.00");
  await customer.page.goto(await till.code());
  await customer.sees("¥20.10 (SGD 4.00)");
  await customer.inspect("pay-abroad");
  await customer.tap("Pay");
  await till.sees("Paid");
  await eventually(() => assert.equal(Number(json("chain", "account", shop).holdings.find(({ symbol }) => symbol === "POINT").balance), before + 201_000));

  // Half of the bill is half of the POINT that was paid, although the rate has moved.
  postRates("8", 1);
  await till.tab("Refund");
  await till.type("receipt", "A-1\n");
  await till.tap("Confirm", { paid: "2" });
  await till.sees("Refunded", "S$2.00 (¥10.05)");
  await till.tab("Today");
  await till.sees(`${till.t("Refunded to a wallet")}−S$2.00${till.t("Net")}S$2.00`);
}

async function vote(customer) {
  as("arbiter", "credential", "issuer", "person");
  decide("gov", "consumers", addressOf("arbiter"));
  as("merchant-1", "chain", "transfer", customer.address, "--amount", "900", "--asset", "WMALL");
  decide("gov", "hand-over");
  wmall("chain", "key", "new", `${net}/node.key`);
  wmall("gov", "ready", "--key", `${net}/node.key`, "--member", addressOf("merchant-1"), "--address", "127.0.0.1:1", "--out", `${net}/node`);
  as("merchant-1", "gov", "stand", `${net}/node`);
  as("merchant-1", "gov", "propose", "--title", "Open on <b>Sundays</b>", "--text", "Shops would like to.");

  await customer.tab("Me");
  await customer.tap("Your vote");
  await customer.sees("To vote, show this code to the association's certifier. Each person has one vote.");
  for (const week of [[], ["--next-week"]]) as("arbiter", "credential", "certify", customer.address, "--set", "person=p1", "--plain", ...week);

  await customer.tab("Me");
  await customer.tap("Your vote");
  await customer.tap("Lock WMALL", { total: "900" });
  await customer.tap(YES);
  await customer.sees(`${customer.t("Your weight")}30`);
  await customer.inspect("votes");

  await customer.tap("Open on <b>Sundays</b>");
  await customer.tap("Vote", { choice: "no" });
  await customer.sees("Your vote is counted.");
  await customer.inspect("proposal");
  await eventually(() => assert.equal(json("gov", "proposals")[0].no, 30));

  await customer.page.goto(`${origin}/app/#election`);
  await customer.page.locator("[type=checkbox]").check();
  await customer.tap("Vote");
  await customer.sees("Your vote is counted.");
  await customer.inspect("election");
  await eventually(() => assert.equal(json("gov", "show").election.votes[0][1], 30));
}

await run(async () => {
  prepare();
  const [owner, till, customer] = await Promise.all(["zh-CN", "zh-CN", "en-GB"].map((locale) => Phone.create(locale)));
  await setUpShop(owner, till);
  await payAbroad(customer, till);
  await vote(customer);
});
