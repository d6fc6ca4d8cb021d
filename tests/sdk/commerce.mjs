// Answers and completes the order of commerce.py, through the explorer alone.
import assert from "node:assert/strict";
import { Explorer, Key, Mailbox, Shop, openAddress } from "wmall";

async function party(file) {
  const key = await Key.load(file);
  const explorer = new Explorer(process.env.WMALL_MAILBOX, key);
  const chain = await explorer.client(process.env.WMALL_CHAIN);
  return { key, chain, mailbox: new Mailbox(explorer, chain, key) };
}

const { key, chain, mailbox } = await party(process.env.SHOP_KEY);
const buyer = await party(process.env.BUYER_KEY);
const shop = new Shop(chain, key);
await shop.setCoupon({ code: "JS", discount: { amount: 10_000n }, until_ms: 2n ** 48n });
await shop.setServices(["CLASS"]);
await mailbox.send(await mailbox.seal({ order: 1 }, "from JS 好"));
const { letters } = await buyer.mailbox.read({ order: 1 });
assert.deepEqual(letters.map(({ text, isVerified }) => isVerified && text), ["from JS 好", "from Python 好"]);
assert.equal(await openAddress((await chain.mallOrder(1n))[0], await mailbox.address(1), key.addressSecret()), "1 Café Row");
for (const step of ["accept", { ship: { tracking: "" } }]) await chain.updateOrder(key, 1n, step);
await buyer.chain.updateOrder(buyer.key, 1n, "close");
assert.equal(await buyer.mailbox.forgetAddress(1), true);
await assert.rejects(buyer.chain.quoteOrder(key.address, [["MUG", 1]], { coupon: "PY" }), { resultName: "coupon_used" });
assert.equal(await buyer.chain.buy(buyer.key, key.address, [["CLASS", 1]], { maxTotal: 40_000n, coupon: "JS" }), 2n);
assert.equal((await shop.customers())[0].spent, "210000");
