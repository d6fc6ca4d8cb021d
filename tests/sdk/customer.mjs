// Types into a till example, whose command is in the arguments, and answers its codes through the explorer.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { Explorer, Key, parseCode } from "wmall";

const [name, ...args] = process.argv.slice(2);
const till = spawn(name, args, { stdio: ["pipe", "pipe", "inherit"] });
process.on("exit", () => till.kill());
const lines = createInterface(till.stdout)[Symbol.asyncIterator]();
const read = async () => (await lines.next()).value;
const type = (line) => till.stdin.write(`${line.replaceAll("#", name)}\n`) && read();
const key = Key.generate();
const chain = await new Explorer(process.env.WMALL_EXPLORER, key).client(process.env.WMALL_CHAIN);

await type("close");
const link = await type("award #&销1 500");
assert.equal(await type("award #&销1 500"), link);
await chain.collect(key, parseCode(link, chain.chainId));
const bill = parseCode(await type("charge #2 1.50"), chain.chainId);
assert.deepEqual([(await chain.pay(key, bill)).isRepeat, (await chain.pay(key, bill)).isRepeat], [false, true]);
assert.equal(await read(), "paid");
for (const [line, expected] of [
  ["cash #2 2", /^noted$/],
  ["repay #r1 #2 1.50 0.40", /^repaid$/],
  ["repay #r1 #2 1.50 0.40", /^repaid$/],
  ["repay #r2 #2 1.50 1.20", /^failed: above_payment/],
  ["repay #r2 #2 1.50", /^repaid$/],
  ["repay #r3 #2 9", /^failed: bill_unpaid/],
  ["award #3 40 '#", /^awarded/],
  ["redeem #3 15 #", /^redeemed/],
  ["member #", /^25$/],
  ["restore #3", /^restored/],
  ["restore #3", /^restored/],
  ["refund #5 #3", /^refunded/],
  ["close", /^POINT total 3.5000, net 2.0000, awarded 540, reversed 40, redeemed 15, restored 15, credited 0$/],
]) {
  assert.match(await type(line), expected, line);
}
assert.deepEqual([await chain.balance(key.address, "TEA"), await chain.balance(key.address, "POINT")], [350n, 15_000n]);
till.stdin.end();
