// An application written against the TypeScript SDK of 20841479. It must keep working unchanged.
//
// `program NAME` runs after `program.sh` with the same name, which has named the currency of POINT.
import assert from "node:assert/strict";
import { Client, Key, Till } from "wmall";

const { WMALL_VALIDATORS = "", WMALL_CHAIN = "", WMALL_KEY = "" } = process.env;
const chain = new Client(WMALL_VALIDATORS.split(","), WMALL_CHAIN);
const merchant = await Key.load(WMALL_KEY);
const buyer = Key.generate();
await chain.transfer(merchant, buyer.address, "POINT", 100_000n);
assert.equal((await chain.pointCurrency())?.code, "CNY");

const till = await Till.open(chain, merchant, "TEA");
const cancelled = await till.newBillInShopCurrency(process.argv[2], 30_000n);
assert.equal(await till.cancel(cancelled), null);
await assert.rejects(chain.pay(buyer, cancelled));

const paid = till.newBill(process.argv[2], 30_000n);
await chain.pay(buyer, paid);
assert.equal((await till.cancel(paid))?.payer, buyer.address);
assert.equal(await chain.balance(buyer.address, "POINT"), 70_000n);
