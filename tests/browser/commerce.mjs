// A shop sets up promotions in its console, and a customer uses them on a phone: `node commerce.mjs WMALL DEVNET-DIRECTORY`.
import assert from "node:assert/strict";
import { User, addressOf, explorer, keyOf, run, wmall } from "./driver.mjs";
import { Phone, origin } from "./phone.mjs";

const as = (party, ...args) => wmall(...args, "--key", keyOf(party), "-o", "json");
const merchant = addressOf("merchant-1");
const home = `/shops/${merchant}`;
const options = ["--key", keyOf("merchant-1"), "--mailbox", explorer];
const QUESTION = "<blink>几点</blink>可以取？";

async function setUp(shop) {
  const selling = `${home}/selling`;
  await shop.act(`${home}/inventory`, "Set locations", { locations: "西湖店" }, "西湖店");
  await shop.act(`${home}/inventory`, "Record stock", { movement: "move", to: "西湖店", goods: "MUG = 5" }, "Move 5");
  await shop.act(selling, "Set delivery method", { name: "快递", fee: "3" }, "快递");
  await shop.act(selling, "Set delivery method", { name: "自提", is_pickup: "true", location: "西湖店" }, "自提");
  await shop.act(selling, "Set sale price", { sku: "MUG", price: "10", until: "2099-11-11+08:00" }, "10.00 POINT");
  await shop.act(selling, "Issue coupon", { code: "双11", discount: "10%", until: "2099-11-11" }, "10%");
}

async function buy(phone) {
  await phone.page.goto(`${origin}/app/#invite?by=${addressOf("gateway")}`);
  await phone.approve("Create my wallet");
  await phone.tap("Accept the invitation");
  await phone.sees("You have accepted the invitation. It applies from your next order.");
  await phone.tab("Me");
  await phone.tap("Invitations and rewards");
  as("merchant-1", "chain", "transfer", (await phone.code()).split("by=")[1], "--asset", "POINT", "--amount", "50");
  await phone.inspect("rewards");
  await phone.tab("Shops");
  await phone.tap("Mug");
  await phone.sees("10.00 POINT", "12.00 POINT", "Often bought together", "Class");
  await phone.inspect("sale");
  await phone.tap("Add to cart", { quantity: "2" });
  await phone.tap("Check out");
  await phone.sees("23.00 POINT");
  await phone.tap("I have a coupon");
  await phone.tap("Apply", { coupon: "无" });
  await phone.sees("This coupon does not exist, or is not valid now.");
  await phone.tap("Apply", { coupon: "双１１", method: "自提" });
  await phone.sees("18.00 POINT", "Place order");
  await phone.inspect("coupon");
  await phone.tap("Place order");
  await phone.tap("View order");
  await phone.tap("Write to the shop");
  await phone.tap("Send message", { text: QUESTION });
  await phone.sees(QUESTION);
  assert.equal(JSON.parse(wmall("growth", "account", keyOf("gateway"), "-o", "json")).invited, 1);
}

async function dispute(phone) {
  ["accept", "ship"].forEach((step) => as("merchant-1", "order", step, "6"));
  as("arbiter", "message", "register");
  await phone.tab("Me");
  await phone.tap("From shops, and about your orders.");
  await phone.sees("九点以后");
  await phone.inspect("inbox");
  await phone.tap("Being prepared");
  await phone.tap("Report a problem");
  await phone.tap("Ask an arbiter", { reason: "破损" });
  await phone.sees("With an arbiter");
  await phone.tap("Write to the shop");
  await phone.tap("Show these messages to the arbiter", { arbiter: addressOf("arbiter") });
  await phone.sees(phone.t("Messages shown: {0}", 2));
  await phone.inspect("thread");
  assert.equal(JSON.parse(as("arbiter", "message", "ls", "--mailbox", explorer))[1].text, QUESTION);
  as("arbiter", "order", "rule", "6", "--refund", "1", "--reason", "划痕");
}

/** Runs first, because the explorer keeps what it learns at the first view of a product. */
async function recommend(shop) {
  for (const order of ["1", "2", "3", "4", "5"]) {
    const buyer = `buyer-${order}`;
    wmall("chain", "key", "new", keyOf(buyer));
    as("merchant-1", "chain", "transfer", addressOf(buyer), "--asset", "POINT", "--amount", "50");
    as(buyer, "order", "place", "TEA", "MUG", "CLASS");
    ["accept", "ship"].forEach((step) => as("merchant-1", "order", step, order));
    as(buyer, "order", "close", order);
  }
  await shop.awaits("/mall/products/1", "Often bought together");
  await shop.sees("Class");
}

async function readInBothLanguages(shop) {
  const chinese = await User.withWalletIn("zh-CN", ...options);
  const views = ["", "cohorts", "order_funnel", "forecast", "alerts"].map((view) => `/insights?view=${view}`);
  const tabs = ["/selling", "/inventory", "/customers", ...views].map((tab) => home + tab);
  const pages = [...tabs, "/rewards", "/providers", "/messages", "/messages?order=6", `/messages?with=${addressOf("arbiter")}`, "/orders/6", "/mall/products/1"];
  const paths = new Set(pages);
  for (const path of paths) {
    assert.equal(await chinese.open(path), 200, path);
    const labels = await chinese.page.locator("h2, th, dt, nav a, button, label > span, small, .buttons a, .badge, .text").allTextContents();
    assert.deepEqual(labels.filter((text) => /[a-z]/.test(text) && !/\p{Script=Han}/u.test(text)), [], path);
    for (const link of await chinese.page.locator('section a[href^="/do/"]').all()) paths.add(await link.getAttribute("href"));
    if (pages.includes(path)) await shop.open(path).then(() => shop.inspect(path.replace(home, "")));
  }
}

await run(async () => {
  const [shop, phone] = await Promise.all([User.withWallet(...options), Phone.create("zh-CN")]);
  await recommend(shop);
  await setUp(shop);
  await buy(phone);
  await shop.open("/messages?order=6");
  await shop.sees(QUESTION);
  await shop.submit("Send the message", { text: "九点以后" });
  await dispute(phone);
  await shop.act(`${home}/customers`, "Block orders", {}, "Block the orders");
  await readInBothLanguages(shop);
});
