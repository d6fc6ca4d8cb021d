// An application written against the TypeScript SDK of 929e7272. It must keep working unchanged.
//
// `program NAME` runs after `program.sh` with the same name, which has listed the product.
import assert from "node:assert/strict";
import { Client, Key, WmallError, parseAmount, showAmount } from "wmall";

const { WMALL_VALIDATORS = "", WMALL_CHAIN = "", WMALL_KEY = "" } = process.env;
const chain = new Client(WMALL_VALIDATORS.split(","), WMALL_CHAIN);
const shop = await Key.load(WMALL_KEY);
const customer = Key.generate();

await chain.award(shop, "TEA", 2000n, { account: customer.address, reference: customer.address });
await chain.convert(customer, "TEA", "NOODLE", 400n, { atLeast: await chain.quote("TEA", "NOODLE", 400n) });
const paid = await chain.transfer(customer, shop.address, "TEA", 100n, { memo: "茶", reference: "lunch" });
assert.notEqual(paid.events.length, 0);
assert.deepEqual((await chain.transaction(paid.id)).events, paid.events);
assert.equal(await chain.balance(customer.address, "TEA"), 1500n);
assert.ok((await chain.balances(customer.address)).length >= 2);
await assert.rejects(
  chain.transfer(customer, shop.address, "TEA", 5000n),
  (error) => error instanceof WmallError && error.code === "no_effect",
);

const { decimals } = await chain.asset("POINT");
const price = parseAmount("4.50", decimals);
await chain.transfer(shop, customer.address, "POINT", price);
const placed = await chain.buy(customer, shop.address, [[process.argv[2], 1]], { maxTotal: price });
const [order, lines] = await chain.mallOrder(placed);
assert.equal(order.buyer, customer.address);
assert.equal(Number(showAmount(lines[0].price, decimals)), 4.5);
assert.ok((await chain.history(shop.address)).entries.length > 5);
