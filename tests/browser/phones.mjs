// A customer and a cashier on phones, in English and in Chinese: `node phones.mjs WMALL DEVNET-DIRECTORY`.
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { mnemonicToEntropy } from "../../client/web/app/node_modules/@scure/bip39/index.js";
import { wordlist as english } from "../../client/web/app/node_modules/@scure/bip39/wordlists/english.js";
import { wordlist as chinese } from "../../client/web/app/node_modules/@scure/bip39/wordlists/simplified-chinese.js";
import { User, addressOf, explorer, keyOf, net, run, wmall } from "./driver.mjs";
import { Phone, origin } from "./phone.mjs";

const as = (party, ...args) => wmall(...args, "--key", keyOf(party));
const owner = (...args) => as("merchant-1", ...args);
const shop = addressOf("merchant-1");
const points = (phone, count) => phone.t("{0} {1} points", count, "Tea House");
const holdings = (account) => Object.fromEntries(JSON.parse(wmall("chain", "account", account, "-o", "json")).holdings.map(({ symbol, balance }) => [symbol, Number(balance)]));

function openShop() {
  ["addresses", "products"].forEach((bucket) => wmall("bucket", "create", bucket));
  owner("mall", "open", "--address-bucket", "addresses");
  const stampCard = new URL("../../client/contracts/build/stamp-card.wasm", import.meta.url).pathname;
  owner("contract", "deploy", stampCard, "1", "9", "1", "--name", "Stamps 集点卡");
  owner("points", "secret", "-O", `${net}/member.secret`);
  writeFileSync(`${net}/tea.png`, readFileSync(new URL("../../client/web/explorer/assets/app/icon.png", import.meta.url)));
  const rows = "6901,Green tea 龙井绿茶,Tea,0.50,99,<b>Picked</b> in spring,tea.png\n6902,Green table 绿色茶几,Home,80.00,2,,";
  writeFileSync(`${net}/catalogue.csv`, `sku,name,category,price,stock,description,image\n${rows}`);
  owner("mall", "import", `${net}/catalogue.csv`, "--bucket", "products");
}

async function setUpTill(till) {
  await till.page.goto(`${origin}/app/till`);
  await till.approve("Continue");
  till.address = await till.code();
  await till.inspect("till-setup");
  owner("member", "staff", "set", till.address, "--right", "till", "--daily-limit", "9000", "--daily-refunds", "10");
  await till.tap(till.t("Work for {0}", "Tea House"));
}

async function earn(customer, till) {
  await till.tab("Award");
  await till.inspect("till-award");
  await till.tap("Award points", { amount: "８００", reference: `sale-${till.locale}` });
  // The phone's own camera offers the link.
  customer.taps = 1;
  await customer.page.goto(await till.code());
  await till.inspect("till-voucher");
  await customer.sees("Collect my points");
  await customer.inspect("welcome");
  await customer.approve("Collect my points");
  await customer.sees("Collected", points(customer, 800));
  assert.ok(customer.taps <= 3);
  const loaded = await customer.page.evaluate("performance.getEntries().reduce((sum, entry) => sum + (entry.encodedBodySize ?? 0), 0)");
  assert.ok(loaded > 50_000 && loaded < 200_000, `the first load has ${loaded} bytes`);
  const { installabilityErrors } = await customer.devtools.send("Page.getInstallabilityErrors");
  assert.deepEqual(installabilityErrors.filter(({ errorId }) => errorId !== "in-incognito"), []);
  await customer.inspect("collected");
  await till.tap("Next customer");
  await till.tap("Award points", { amount: "100" });
  const voucher = await till.code();
  await till.page.reload();
  await till.approve("Unlock");
  await till.tap("Finish");
  assert.equal(await till.code(), voucher);
  await customer.scan(till);
  await customer.sees(points(customer, 100));
  await customer.tab("Me");
  await customer.inspect("me");
  await customer.tap("My code");
  customer.address = await customer.page.textContent("code");
  await customer.inspect("my-code");
  as("merchant-2", "points", "award", "--to", customer.address, "--points", "200", "--reference", customer.locale);
  await customer.tab("Wallet");
  await customer.sees("17.00 POINT", "Received");
  await customer.inspect("home");
}

// The validator that takes the payment is killed, the phone loses its connection, and the page is reloaded.
async function payThroughFailures(customer, till) {
  const before = holdings(shop).POINT;
  await till.tab("Charge");
  await till.inspect("till-charge");
  await till.tap("Show code", { amount: "14", reference: `bill-${till.locale}` });
  const code = await till.code();
  await till.inspect("till-bill");
  await customer.scan(till);
  await customer.sees("14.00 POINT", customer.t("{0} of your {1} points", 125, 200));
  await customer.inspect("pay");
  let killed;
  const interrupted = new Promise((resolve) => customer.context.route("**/app/rpc/*", async (route) => {
    const request = route.request();
    if (!killed && request.postData().includes("chain_submit")) {
      killed = `validator-${Number(request.url().at(-1)) + 1}`;
      await route.fetch({ url: request.url().replace(origin, explorer) });
      wmall("devnet", "kill", killed, "--dir", net);
      resolve();
    }
    await (killed ? route.abort() : route.continue());
  }));
  await customer.tap("Pay");
  await interrupted;
  await customer.inspect("waiting");
  await customer.context.setOffline(true);
  await customer.context.unrouteAll({ behavior: "ignoreErrors" });
  await customer.page.reload();
  await customer.sees("Welcome back");
  await customer.inspect("locked");
  await customer.approve("Unlock");
  await customer.sees("Waiting for confirmation", "14.00 POINT");
  await customer.context.setOffline(false);
  await customer.sees("Done");
  await till.sees("Paid");
  await till.inspect("till-paid");
  await customer.page.goto(code);
  await customer.sees("You have already paid this");
  await customer.tab("Wallet");
  await customer.sees("3.00 POINT");
  await customer.tap(customer.t("Paid at {0}", "Tea House"));
  await customer.sees("Verified on this device");
  await customer.inspect("receipt");
  assert.deepEqual([holdings(shop).POINT - before, holdings(till.address)], [140_000, {}]);
  wmall("devnet", "start", killed, "--dir", net);
}

async function serveMembers(customer, till) {
  await till.tab("Today");
  await till.tap(`bill-${till.locale}`);
  await till.sees("Back to the wallet");
  await till.inspect("till-refund");
  await till.tap("Confirm");
  await till.sees("This exceeds today's limit for refunds. The owner can refund it, or raise the limit.");
  await till.tap("Confirm", { paid: "4" });
  await till.sees("Refunded", "4.00 POINT");
  owner("points", "award", "--to", customer.address, "--points", "400", "--reference", `bonus-${till.locale}`);
  await till.page.goto(`${origin}/app/till#refund`);
  await till.inspect("till-refund-by-hand");
  await till.tap("Confirm", { sale: `sale-${till.locale}`, amount: "50" });
  await till.sees("Taken back");
  await till.tab("Charge");
  await till.tap("Show code", { amount: "3", reference: `bill-${till.locale}` });
  await till.tap("No, change it");
  await till.tap("Show code", { amount: "30", kind: "points", reference: `gift-${till.locale}` });
  await customer.scan(till);
  await customer.tap("Pay");
  await till.sees("Paid", points(till, 30));
  await till.tab("Cards");
  await till.tap("Continue", { secret: `${net}/member.secret` });
  await till.tap("Look up", { member: `金卡-${till.locale}` });
  await till.tap("Award points");
  await till.sees("Member number or wallet");
  await till.tap("Award points", { amount: "100" });
  await till.tap("Yes, continue");
  await till.sees("Awarded");
  await till.page.goBack();
  await till.tap("Redeem", { amount: "101" });
  await till.sees("There are not enough points.");
  await till.inspect("till-member");
  await till.tap("Redeem", { amount: "20" });
  await till.sees("Redeemed", "80");
  await till.tap("Link to a wallet");
  await till.tap("Offer the link", { account: customer.address });
  await till.sees("The customer now confirms in the wallet.");
  await customer.tab("Me");
  await customer.tap("Link a member card");
  await customer.tap("Confirm", { merchant: shop });
  await customer.sees("Your points are worth", "11.00 POINT");
}

async function move(customer, friend) {
  await friend.page.goto(`${origin}/app/#code`);
  await friend.approve("Create my wallet");
  friend.address = await friend.page.textContent("code");
  await customer.scan(friend);
  for (const [form, fields, amount] of [
    ["Give", { asset: { index: 1 }, amount: "25" }, points(customer, 25)],
    ["Convert", { asset: { index: 1 }, amount: "200" }, "2.00 POINT"],
    ["Withdraw", { amount: "5,00", reference: "payout" }, "5.00 POINT"],
  ]) {
    if (form !== "Give") await customer.tap(form);
    await customer.sees(form === "Withdraw" ? "Provider" : "Amount");
    await customer.inspect(form);
    await customer.tap("Continue", fields);
    await customer.tap("Confirm");
    await customer.sees("Done", amount);
    await customer.tap("Back to wallet");
  }
  await friend.tab("Wallet");
  await friend.sees("0.25 POINT");
}

async function collectStamp(customer) {
  await customer.page.goto(`${origin}/app/#contract?id=1&method=buy&amount=`);
  await customer.tap("Continue", { amount: "0.01" });
  await customer.sees("Tea House · Stamps 集点卡", `${customer.t("Expected result")}1`);
  await customer.inspect("contract");
  await customer.tap("Pay");
  await customer.sees("Done");
}

async function buyAndReturn(customer) {
  await customer.tab("Shops");
  await customer.sees("绿色茶几");
  await customer.inspect("storefront");
  await customer.tap("Search", { q: customer.locale === "zh-CN" ? "绿茶" : "ＴＥＡ" });
  await customer.page.getByText("绿色茶几").waitFor({ state: "detached" });
  await customer.sees("Green tea");
  assert.equal(await customer.page.locator(".tiles a").count(), 1);
  await customer.tap("Green tea");
  await customer.sees("<b>Picked</b>");
  await customer.inspect("product");
  await customer.tap("Add to cart", { quantity: "4" });
  await customer.sees(`${customer.t("Before delivery and coupons")}2.00 POINT`);
  await customer.inspect("cart");
  await customer.tap("Check out");
  await customer.sees("Noodle Bar", "Place order", "× 4");
  await customer.inspect("checkout");
  await customer.tap("Place order", { address: "西湖区 1 号" });
  await customer.sees("Done");
  await customer.tap("View order");
  await customer.sees("Waiting for the shop", "Green tea");
  const order = customer.page.url().split("=")[1];
  assert.match(owner("order", "address", order), /西湖区 1 号/);
  ["accept", "ship"].forEach((step) => owner("order", step, order));
  await customer.tap("It has arrived");
  await customer.tap("Return items");
  await customer.page.getByLabel(customer.t("One more")).tap();
  await customer.sees(`${customer.t("Refund once they arrive")}0.50 POINT`);
  await customer.inspect("return");
  await customer.tap("Confirm");
  await customer.sees("Return under way");
  owner("order", "refund", order);
  await customer.sees(`${customer.t("Refunded")}0.50 POINT`);
  await customer.page.locator("img.photo").evaluate((image) => image.decode());
  await customer.inspect("order");
  await customer.tap("Delete my address");
  await customer.sees("Your address is deleted.");
  await customer.tab("Orders");
  await customer.sees("Green tea");
  await customer.inspect("orders");
}

async function startOver(phone) {
  await phone.tab("Me");
  await phone.tap("Start over on this device");
  await phone.page.check("[type=checkbox]");
  await phone.tap("Delete the key");
  await phone.tap("I already have a wallet");
}

async function recover(customer, friend) {
  await customer.tab("Me");
  await customer.tap("Recovery phrase");
  await customer.approve("Unlock");
  await customer.sees("I have written them down");
  await customer.inspect("phrase");
  const words = await customer.page.locator("li").allTextContents();
  if (customer.hasPasskey) {
    await startOver(customer);
    await customer.tap("Use my passkey");
    await customer.tap("My code");
    await customer.sees(customer.address);
  }
  await startOver(customer);
  await customer.inspect("restore");
  await customer.tap("Use this phrase", { phrase: words.map((word, index) => `${index + 1}. ${word.toUpperCase()}`).join("\n") });
  await customer.approve("Restore wallet");
  await customer.tap("Guardians");
  await customer.tap("Add guardian", { account: friend.address });
  await customer.sees("Remove");
  await customer.inspect("guardians");
  // The wallet offers no waiting period that a test could sit out.
  const file = `${net}/${customer.locale}.key`;
  const wordlist = customer.locale === "zh-CN" ? chinese : english;
  writeFileSync(file, `wmall ed25519 secret key v1\n${Buffer.from(mnemonicToEntropy(words.join(" "), wordlist)).toString("hex")}\n`, { mode: 0o600 });
  wmall("chain", "recovery", "guardians", friend.address, "--delay", "1s", "--key", file);
  await friend.tab("Me");
  await friend.tap("Guardians");
  await friend.sees(customer.address);
  await startOver(customer);
  await customer.tap("Ask my guardians", { account: customer.address });
  await customer.approve("Restore wallet");
  await friend.scan(customer);
  await customer.inspect("recovering");
  await friend.tap("The owner is here with me");
  await customer.tab("Wallet");
  await customer.sees("Noodle Bar");
}

async function closeDay(till) {
  await till.tab("Today");
  const totals = [["Paid by wallet", "28.00 POINT"], ["Refunded to a wallet", "−8.00 POINT"], ["Net", "20.00 POINT"]];
  totals.push(...[["Points awarded", "2,800"], ["Points taken back", 100], ["Points redeemed", 100]].map(([label, count]) => [label, till.t("{0} points", count)]));
  const text = totals.map(([label, value]) => till.t(label) + value).join("");
  await till.sees(text, `${till.t("Refunds left today")}6.00 POINT`);
  await till.inspect("till-day");
  await till.tap("End the shift");
  await till.explained(till.page.locator("details", { hasText: `${till.t("Net")}10.00 POINT${till.t("Points awarded")}1,000` }).waitFor());
}

async function readConsoleInChinese() {
  const merchant = await User.withWalletIn("zh-CN", "--key", keyOf("merchant-1"));
  const { page } = merchant;
  const pages = ["/", "/mall", "/contracts", "/contracts/1", "/do/call_contract?contract=1", "/evm", "/do/award", "/do/upload_till_export", ...["", "/staff", "/statements"].map((tab) => `/merchants/${shop}${tab}`)];
  for (const path of [...pages, ...["", "/catalogue", "/orders", "/sales", "/reports"].map((tab) => `/shops/${shop}${tab}`), "/orders/1"]) {
    assert.equal(await merchant.open(path), 200, path);
    const labels = await page.locator("h2, th, dt, nav a, button, label > span, small, .buttons a, .badge, .text, figcaption").allTextContents();
    assert.deepEqual(labels.filter((text) => /[a-z]/.test(text) && !/\p{Script=Han}/u.test(text)), [], path);
    if (process.env.WMALL_SCREENSHOTS) await page.screenshot({ path: `${process.env.WMALL_SCREENSHOTS}/console${path.replaceAll("/", "-")}.png` });
  }
  const [ms, shown] = await page.locator("[data-ms]").first().evaluate((cell) => [Number(cell.dataset.ms), cell.textContent]);
  assert.ok(shown.endsWith(new Date(ms + 8 * 3_600_000).toISOString().slice(11, 19)), shown);
  // Two wallets and two cards have been served. The four vouchers count for their wallets.
  const figures = await page.evaluate((path) => globalThis.fetch(path).then((response) => response.json()), `/merchants/${shop}?format=json`);
  const active = Math.max(...figures.members_by_day.active.map(([, count]) => count));
  assert.ok(active >= 2 && active <= 4, `${active} active members`);
}

await run(async () => {
  openShop();
  const meet = async ([locale, options]) => {
    const [customer, till, friend] = await Promise.all([Phone.create(locale, options), Phone.create(locale), Phone.create(locale)]);
    await setUpTill(till);
    await earn(customer, till);
    return { customer, till, friend };
  };
  const casts = await Promise.all([["en-GB", { hasPasskey: true }], ["zh-CN", { clockOffset: 2 * 86_400_000 }]].map(meet));
  // Only one validator may be down at a time.
  for (const { customer, till } of casts) await payThroughFailures(customer, till);
  await Promise.all(casts.map(async ({ customer, till, friend }) => {
    await serveMembers(customer, till);
    await move(customer, friend);
    await buyAndReturn(customer);
    await collectStamp(customer);
    await recover(customer, friend);
  }));
  await Promise.all([...casts.map(({ till }) => closeDay(till)), readConsoleInChinese()]);
});
