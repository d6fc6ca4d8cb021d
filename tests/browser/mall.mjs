// The journey of a shop and a buyer in the mall: a product is listed, bought, shipped, partly returned and rated.
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { User, addressOf, explorer, keyOf, net, wmall } from "./driver.mjs";

const GIF = Buffer.from("R0lGODlhAQABAIAAAE+PYAAAACH5BAAAAAAALAAAAAABAAEAAAICRAEAOw==", "base64");

async function openShop(shop, home, markup) {
  ["addresses", "products"].forEach((bucket) => wmall("bucket", "create", bucket));
  writeFileSync(`${net}/mug.gif`, GIF);
  const image = JSON.parse(wmall("put", `${net}/mug.gif`, "products/mug.gif", "-o", "json")).id;
  await shop.act(home, "Open shop", { address_bucket: "addresses", referral: "5", earn: "2" }, "1,000.00 POINT");
  const rows = `sku;name;category;price;stock;description;image\nMUG;Mug ${markup};Kitchen;2,50;5;Holds ${markup};${image}\nPOT;Teapot;Kitchen;9,00;0;;\n`;
  const file = { name: "catalogue.csv", mimeType: "text/csv", buffer: Buffer.from(rows) };
  await shop.act(`${home}/catalogue`, "Upload catalogue", { file, bucket: "products" }, "2 variants", "imported");
  await shop.act(`${home}/catalogue`, "List product", { sku: "POT", stock: "3", attributes: "material=clay" }, "1 variant", "imported");
  await shop.act(`${home}/ads`, "Bid", { product: "POT", keyword: "mugs", amount: "12" }, "Bid 12.00 WMALL");
}

async function buy(alice, markup) {
  await alice.awaits(`/mall?ref=${addressOf("merchant-2")}`, "Teapot");
  await alice.inspect("storefront");
  await alice.submit("Find products", { words: "mugs" });
  await alice.follow(`Mug ${markup}`);
  await alice.sees(`Holds ${markup}`);
  assert.equal(await alice.page.locator(".photo").evaluate((image) => image.naturalWidth), 1);
  await alice.inspect("product");
  await alice.submit("Add to cart", { quantity: "4" });
  await alice.submit("Change quantity", { quantity: "3" });
  await alice.open("/mall/products/2");
  await alice.submit("Add to wish list");
  await alice.sees("7.50 POINT", "Teapot");
  await alice.inspect("cart");
  wmall("reserve", "attest", alice.address, "--amount", "10", "--reference", "mall", "--key", keyOf("gateway"));
  await alice.act("/cart", "Checkout", { address: `1 High St\n${markup}`, pay_with: "TEA" }, "Order 3 × MUG from Tea House for at most 7.50 POINT, converting");
  await alice.follow("Order 1");
  await alice.sees("placed", "Noodle Bar");
  await alice.open("/cart");
  await alice.sees("Your cart is empty");
}

export async function shopInTheMall(alice, shop, markup) {
  const [home, order] = [`/shops/${addressOf("merchant-1")}`, "/orders/1"];
  const step = async (user, state, ...form) => {
    await user.awaits(order, `State${state}`);
    await user.act(order, ...form);
  };
  await openShop(shop, home, markup);
  await buy(alice, markup);
  await shop.awaits(home, "Order 1");
  await shop.inspect("shop console");
  await step(shop, "placed", "Accept order", {}, "Accept order 1");
  await step(shop, "accepted", "Ship order", { tracking: markup }, "Ship order 1");
  await shop.open(`${order}/address`);
  await shop.sees("1 High St", markup);
  await shop.submit("Delete address");
  await shop.open(`${order}/address`);
  await shop.sees("is deleted");
  await step(alice, "shipped", "Confirm receipt", {}, "the receipt of order 1");
  await step(alice, "received", "Return goods", { line_0: "MUG = 1", reason: markup }, "Return 1 × MUG");
  await step(shop, "returning", "Refund return", {}, "2.50 POINT");
  await step(alice, "received", "Release payment", {}, "5.00 POINT");
  await step(alice, "closed", "Rate product", { stars: "4" }, "Give 4 of 5 stars");
  await alice.open(order);
  await alice.sees("Refunded2.50 POINT", "10 TEA", `Mug ${markup}`);
  await alice.inspect("order");

  await shop.awaits(`${home}/sales?by=both`, "Proceeds4.65 POINT");
  await shop.inspect("sales");
  assert.match(readFileSync(await shop.download("Export CSV"), "utf8"), /,MUG,.*,3,1,7.5000,2.5000/);
  for (const [tab, text] of [["catalogue", "Teapot"], ["ads", "Your bids"], ["reports", "at least 20 buyers"]]) {
    await shop.awaits(`${home}/${tab}`, text);
    await shop.inspect(`shop ${tab}`);
  }
  const visitor = await User.at(explorer);
  await visitor.awaits("/mall?category=kitchen", "4.0 of 5 stars");
  assert.equal(await visitor.open(order), 403);
}
