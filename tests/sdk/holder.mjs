// Pays and reads the history with a holder's token. The account has received part of one batch.
import assert from "node:assert/strict";
import { env, stdout } from "node:process";
import { Client, Key } from "wmall";

const chain = new Client(env.WMALL_VALIDATORS.split(","), env.WMALL_CHAIN, { token: env.WMALL_TOKEN });
const key = await Key.load(env.WMALL_KEY);
for (let count = 0; count < 2; count++) await chain.transfer(key, key.address, "POINT", 1n, { reference: "node" });
assert.equal(await chain.balance(key.address, "POINT"), 9n);
const [proven] = (await chain.history(key.address)).entries;
const { entries } = await chain.history(key.address, { verify: false });
stdout.write(`${entries.findIndex((entry) => entry.id === proven.id)} partial\n`);
// A fast local clock does not expire a bill.
const now = Date.now();
Date.now = () => now + 3_600_000;
assert.deepEqual([await chain.hasPassed(now - 600_000), await chain.hasPassed(now + 600_000)], [true, false]);
