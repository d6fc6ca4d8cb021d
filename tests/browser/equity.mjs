// The journey of a member that trades WMALL, and takes part in the association. It ends the council's powers.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { User, addressOf, explorer, keyOf, net, wmall } from "./driver.mjs";

function decide(...command) {
  wmall(...command, "--out", `${net}/decision`);
  ["operator", "councillor"].forEach((name) => wmall("chain", "council", "sign", "--key", keyOf(name), `${net}/decision`));
  wmall("chain", "submit", `${net}/decision`);
}

async function trade(shop) {
  const market = "/market/WMALL";
  await shop.act(market, "Sell", { amount: "100", price: "0.5" }, "Offer to sell 100");
  wmall("market", "buy", "WMALL", "--amount", "20", "--price", "0.6", "--key", keyOf("merchant-2"));
  await shop.awaits(market, "Last price0.5");
  await shop.act(market, "Buy", { amount: "10", price: "0.4" }, "Offer to buy 10");
  await shop.awaits(market, "0.4");
  await shop.inspect("order book");
  await shop.page.getByRole("link", { name: /^Cancel Order/ }).first().click();
  await shop.submit("Review");
  await shop.confirm();
  const hasAccrued = () => Number(JSON.parse(wmall("equity", "earnings", keyOf("merchant-1"), "-o", "json")).dividends) > 1000;
  await shop.until(hasAccrued);
  await shop.act("/equity", "Claim dividends", {}, "Claim dividends");
}

async function govern(shop, markup) {
  decide("gov", "hand-over");
  const node = ["--key", `${net}/nodes/validator-1/validator.key`, "--address", "127.0.0.1:1"];
  wmall("gov", "ready", ...node, "--member", addressOf("merchant-1"), "--out", `${net}/statement`);
  const file = { name: "statement", mimeType: "application/octet-stream", buffer: readFileSync(`${net}/statement`) };
  await shop.awaits("/association", "Stand for election");
  await shop.act("/association", "Stand for election", { file }, "Stand for election with");
  await shop.act("/association", "Lock WMALL", { amount: "250000" }, "Set the locked amount");
  await shop.act("/association", "Elect", { c1: addressOf("merchant-1") }, "Vote for Tea House");
  await shop.act("/proposals", "Propose", { title: markup, text: `One\n${markup}` }, markup);
  await shop.act("/proposals/1", "Vote", { choice: "true" }, "Vote for proposal 1");
  await shop.open("/proposals/1");
  await shop.sees("500", markup);
  await shop.inspect("proposal");
  assert.match(wmall("chain", "verify", "--proof", await shop.download("Proof file")), /proposal/i);
}

export async function holdWmall(shop, markup) {
  await trade(shop);
  await govern(shop, markup);
  const visitor = await User.at(explorer);
  for (const [path, text] of [["/equity", "Financing"], ["/market", "WMALL"], ["/association", "Tea House"], ["/proposals", markup]]) {
    await visitor.awaits(path, text);
    await visitor.inspect(path.slice(1));
  }
}
