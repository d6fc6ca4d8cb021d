// An application written against the TypeScript SDK of 90a1761a. It must keep working unchanged.
//
// `program NAME` runs after `program.sh` with the same name, which has listed the product and deployed a stamp card.
import assert from "node:assert/strict";
import { Client, Explorer, Key, Mailbox, Shop } from "wmall";

const { WMALL_VALIDATORS = "", WMALL_CHAIN = "", WMALL_KEY = "", WMALL_MAILBOX = "" } = process.env;
const product = process.argv[2];
const chain = new Client(WMALL_VALIDATORS.split(","), WMALL_CHAIN);
const merchant = await Key.load(WMALL_KEY);
const buyer = Key.generate();
await chain.transfer(merchant, buyer.address, "POINT", 100_000n);

const coupon = `JS${product.toUpperCase()}`;
await new Shop(chain, merchant).setCoupon({ code: coupon, discount: { amount: 10_000n }, until_ms: 2n ** 48n });
const order = Number(await chain.buy(buyer, merchant.address, [[product, 1]], { maxTotal: 35_000n, coupon }));
assert.equal(await chain.balance(buyer.address, "POINT"), 65_000n);

const mailboxOf = (key: Key): Mailbox => new Mailbox(new Explorer(WMALL_MAILBOX, key), chain, key);
const mailbox = mailboxOf(buyer);
await mailbox.register();
await mailbox.send(await mailbox.seal({ order }, "from TypeScript 好"));
const { letters } = await mailboxOf(merchant).read({ order });
assert.deepEqual(letters.map(({ text, isVerified }) => isVerified && text), ["from TypeScript 好"]);

const buy = { contract: 1, method: "buy", pay: { asset: "POINT", units: 9n } };
assert.equal((await chain.callContract(buyer, buy, { reference: "stamp" })).output, "1");
assert.equal(await chain.contractValue(1, `stamps/${buyer.address}`), "1");
