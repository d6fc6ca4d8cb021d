// The journeys of a consumer, a merchant, the council and an auditor. tests/tests/chain/explorer.rs runs them.
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { request } from "node:http";
import { User, addressOf, explorer, keyOf, net, run, wmall } from "./driver.mjs";
import { holdWmall } from "./equity.mjs";
import { shopInTheMall } from "./mall.mjs";

const MARKUP = "<img src=x onerror=alert(1)><blink>";
const [tea, noodle] = [addressOf("merchant-1"), addressOf("merchant-2")];
const [shopPath, passphrases] = [`/merchants/${tea}`, { passphrase: "correct horse", again: "correct horse" }];

async function createWallet() {
  const alice = await User.withWallet("--keystore", `${net}/alice.pem`);
  await alice.inspect("welcome");
  await alice.submit("Create wallet", passphrases);
  await alice.inspect("seed phrase");
  const phrase = await alice.page.textContent("#seed_phrase");
  await alice.follow("Continue");
  alice.address = await alice.page.textContent("#address");
  assert.match(readFileSync(`${net}/alice.pem`, "utf8"), /ENCRYPTED PRIVATE KEY/);
  await alice.submit("Lock");
  await alice.submit("Unlock", { passphrase: "wrong horse" });
  await alice.sees("passphrase is wrong");
  await alice.inspect("unlock");
  await alice.submit("Unlock", { passphrase: passphrases.passphrase });

  const restored = await User.withWallet("--keystore", `${net}/restored.pem`);
  const numbered = phrase.toUpperCase().split(" ").map((word, i) => `${i + 1}. ${word}`);
  await restored.submit("Restore wallet", { phrase: numbered.join("\n"), ...passphrases });
  assert.equal(await restored.page.textContent("#address"), alice.address);
  await restored.page.close();
  return alice;
}

async function serveCustomers(shop, alice) {
  await shop.act(shopPath, "Award", { customer: alice.address, amount: "900", reference: MARKUP }, "Award 900 TEA");
  const buffer = Buffer.from("\ufeffreference;member;amount\r\ns1;7;120,50\r\ns2;7;30,00\r\ns3;8;12,00\r\n");
  const file = { name: "till.csv", mimeType: "text/csv", buffer };
  await shop.act(shopPath, "Upload till export", { file }, "Record 3 sales", "imported");
  await shop.inspect("import");
  const refund = { ...file, buffer: Buffer.from("reference,member,amount,refund of\nf1,,-5,unknown\n") };
  await shop.act(shopPath, "Upload till export", { file: refund }, "Record", "imported");
  await shop.sees("the refund changes nothing");
  await shop.act(shopPath, "Refund", { sale: "s2", reference: "r1" }, "Take back the remaining points");
  await shop.act(shopPath, "Offer link", { customer: "7", account: alice.address }, "Offer");
  await shop.act(shopPath, "Set rate", { price: "0.0105" }, "0.0105 POINT");
  await shop.act(shopPath, "Add to deposit", { amount: "5" }, "Pay 5.00 POINT");
  wmall("chain", "key", "new", keyOf("till"));
  await shop.act(`${shopPath}/staff`, "Add staff", { account: addressOf("till"), amount: "100" }, "till staff");
}

// Sends a request to a wallet as another site, or another user of the machine, could.
async function forge(wallet, path, headers) {
  const { port, host } = new URL(wallet.origin);
  const [response] = await once(request({ host: "127.0.0.1", port, path, method: "POST", headers: { host, ...headers } }).end(), "response");
  return response.resume().statusCode;
}

async function spendPoints(alice, shop) {
  await alice.act("/", "Link membership", { asset: "TEA" }, "Link a membership of Tea House");
  await alice.act("/", "Convert", { from: "TEA", to: "NOODLE", amount: "500" }, "Convert 500 TEA", "Converted 500 TEA to 125 NOODLE");
  await alice.act("/", "Convert", { from: "TEA", to: "POINT", amount: "200" }, "Sell 200 TEA");
  await alice.act("/", "Redeem", { asset: "NOODLE", amount: "25" }, "Redeem 25 NOODLE at Noodle Bar");
  await alice.act("/", "Withdraw", { amount: "1" }, "to pay out 1.00 POINT");
  await alice.open("/do/send");
  await alice.submit("Review", { to: tea, asset: "TEA", amount: "9999" });
  await alice.sees("the balance is 320 TEA");
  await alice.inspect("form with an error");

  await shop.open("/do/request_payment");
  await shop.submit("Continue", { asset: "TEA", amount: "20", memo: `=${MARKUP}` });
  await shop.inspect("payment request");
  await alice.open("/do/pay_request");
  await alice.submit("Continue", { request: await shop.page.textContent("#uri") });
  await alice.submit("Review");
  await alice.sees("Send 20 TEA to Tea House", MARKUP);

  const [review, [{ name, value }]] = [new URL(alice.page.url()).pathname, await alice.page.context().cookies()];
  const [cookie, { origin }] = [`${name}=${value}`, alice];
  const rebound = { cookie, host: "shop.example", origin: "http://shop.example" };
  for (const headers of [{ origin }, { cookie }, { cookie, origin: "http://shop.example" }, rebound]) {
    assert.equal(await forge(alice, review, headers), 403);
  }
  await (await User.at(alice.link)).sees("has been used");
  await alice.awaits(review, "Sign and send");

  await alice.confirm();
  const payment = new URL(alice.page.url()).pathname;
  await alice.open("/");
  await alice.review("Send", { to: noodle, asset: "TEA", amount: "1" }, "Send 1 TEA to Noodle Bar");
  const clicks = [1, 2].map(() => forge(alice, new URL(alice.page.url()).pathname, { cookie, origin }));
  assert.deepEqual(await Promise.all([...clicks, alice.confirm().then(() => 303)]), [303, 303, 303]);
  await alice.awaits("/", "Sent 1 TEA");
  await alice.sees("299 TEA", "100 NOODLE");
  assert.equal(await alice.page.getByText("Send 1 TEA").count(), 0);
  await alice.inspect("wallet");
  await alice.follow("All transactions");
  assert.ok(readFileSync(await alice.download("Export CSV"), "utf8").includes(`'=${MARKUP}`));
  assert.match(wmall("chain", "verify", "--proof", await alice.download("File")), /balance/i);
  return payment;
}

async function govern(shop) {
  const [first, second, arbiter] = await Promise.all(["operator", "councillor", "arbiter"].map((name) => User.withWallet("--key", keyOf(name))));
  const member = { account: addressOf("till"), name: MARKUP, role: "broker" };
  await first.act("/council", "Admit member", member, `Admit ${MARKUP} as broker`, "signed");
  await first.inspect("signed decision");
  await second.act("/council", "Review decision", { file: await first.download("Decision file") }, `Admit ${MARKUP}`);
  await first.awaits("/council", MARKUP);
  await first.review("List in basket", { asset: "TEA", amount: "100", haircut: "20" }, "a haircut of 20%");
  await first.open("/council");
  await first.review("Set parameter", { name: "exchange.fee_bps", value: "25" }, "exchange.fee_bps to 25");

  // The page has the word "closed" even before its first statement.
  const closed = shop.page.locator("tr", { hasText: "closed" }).getByRole("link").first();
  await shop.awaitsElement(`${shopPath}/statements`, closed);
  const newest = await closed.getAttribute("href");
  await shop.act(newest, "Dispute", { reason: MARKUP }, "Dispute statement");
  await arbiter.awaits("/council", "Statement");
  await arbiter.inspect("council");
  await arbiter.act(newest, "Rule", { reason: "The fee is right." }, "Rule on statement");
  await Promise.all([first, second, arbiter].map(({ page }) => page.close()));
  return newest;
}

async function tryEachRole(alice, payment, statement) {
  const withKey = (name) => User.signedIn((challenge) => wmall("explorer", "sign", "--key", keyOf(name), challenge));
  const holder = await User.signedIn(async (challenge) => {
    await alice.open("/do/sign_in_to_explorer");
    await alice.submit("Continue", { challenge });
    return alice.page.textContent("#response");
  });
  const [visitor, auditor] = [await User.at(explorer), await withKey("operator")];
  const roles = { visitor, holder, staff: await withKey("till"), rival: await withKey("merchant-2"), council: await withKey("councillor"), auditor };
  const [everyone, own] = [Object.keys(roles).join(), `/accounts/${alice.address}`];
  for (const [kind, path, allowed] of [
    ["chain", "/", everyone],
    ["blocks", "/blocks", everyone],
    ["block", "/blocks/1", everyone],
    ["assets", "/assets", everyone],
    ["points", "/assets/TEA", everyone],
    ["POINT", "/assets/POINT", everyone],
    ["members", "/members", everyone],
    ["search", "/search?q=a", everyone],
    ["account", own, "holder"],
    ["transaction", payment, "holder staff"],
    ["merchant", shopPath, "staff"],
    ["staff", `${shopPath}/staff`, "staff"],
    ["statements", `${shopPath}/statements`, "staff"],
    ["statement", statement, "staff"],
    ["rival", `/merchants/${noodle}`, "rival"],
    ["council", "/council", "council"],
    [null, `${own}/history.csv`, "holder"],
    [null, `${own}/proof?asset=TEA`, "holder"],
    [null, `${payment}/proof`, "holder staff"],
    [null, `${statement}/proof`, "staff"],
    [null, `/accounts/${tea}`, "staff"],
  ]) {
    for (const [role, user] of Object.entries(roles)) {
      const expected = role === "auditor" || allowed.includes(role) ? 200 : 403;
      for (const accept of ["text/html", "application/json"]) {
        const response = await user.page.request.get(explorer + path, { headers: { accept } });
        assert.equal(response.status(), expected, `${path} as ${role}`);
      }
    }
    if (kind) await auditor.open(path).then(() => auditor.inspect(kind));
  }
  await visitor.open(own);
  await visitor.inspect("denied");
  const search = async (user, q) => user.submit("Search", { q }).then(() => user.inspect("search"));
  for (const [user, query, text] of [
    [visitor, "1", "Block 1"],
    [visitor, "tea", "Coverage"],
    [visitor, "noodle bar", "NOODLE"],
    [visitor, MARKUP.slice(0, 20) + "?", "Not found"],
    [roles.rival, "s1", "Not found"],
    [roles.staff, "s1", "Recorded 3 till entries"],
    [holder, payment.split("/")[2], MARKUP],
    [auditor, alice.address, "299 TEA"],
  ]) {
    await search(user, query).then(() => user.sees(text));
  }
  await holder.submit("Sign out");
  assert.equal(await holder.open(own), 403);
}

await run(async () => {
  const [alice, shop] = [await createWallet(), await User.withWallet("--key", keyOf("merchant-1"))];
  await serveCustomers(shop, alice);
  const payment = await spendPoints(alice, shop);
  await tryEachRole(alice, payment, await govern(shop));
  await shop.open(shopPath);
  await shop.inspect("merchant console");
  await shopInTheMall(alice, shop, MARKUP);
  await holdWmall(shop, MARKUP);
});
