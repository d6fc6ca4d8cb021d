// Pays and reads the history with a holder's token. The account has received part of one batch.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { env, stdout } from "node:process";
import { Client, Key } from "wmall";

const chain = new Client(env.WMALL_VALIDATORS.split(","), env.WMALL_CHAIN, { token: env.WMALL_TOKEN });
const key = await Key.load(env.WMALL_KEY);
for (let count = 0; count < 2; count++) await chain.transfer(key, key.address, "POINT", 1n, { reference: "node" });
assert.equal(await chain.balance(key.address, "POINT"), 9n);
const [proven] = (await chain.history(key.address)).entries;
const { entries } = await chain.history(key.address, { verify: false });
stdout.write(`${entries.findIndex((entry) => entry.id === proven.id)} partial\n`);
const shop = new Client(env.WMALL_VALIDATORS.split(","), env.WMALL_CHAIN, { token: env.SHOP_TOKEN });
const contract = await shop.deployContract(await Key.load(env.SHOP_KEY), "集点卡", readFileSync(env.STAMP_CARD), ["9", "5", "1"]);
const buy = { contract, method: "buy", pay: { asset: "POINT", units: 9n } };
for (let count = 0; count < 2; count++) assert.equal((await chain.callContract(key, buy, { reference: "card" })).output, "1");
await assert.rejects(chain.queryContract({ contract, method: "buy" }), { resultName: "contract_rejected", message: /too small/ });
assert.equal(await chain.contractValue(contract, `stamps/${key.address}`), "1");
// A fast local clock does not expire a bill.
const now = Date.now();
Date.now = () => now + 3_600_000;
assert.deepEqual([await chain.hasPassed(now - 600_000), await chain.hasPassed(now + 600_000)], [true, false]);
