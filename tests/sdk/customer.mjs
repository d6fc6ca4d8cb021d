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
  ["credit #2 1.50", /^credited$/],
  ["credit #2 1.50", /^credited before/],
  ["credit #2 9", /^failed: not_found/],
  ["award #3 40 '#", /^awarded/],
  ["redeem #3 15 #", /^redeemed/],
  ["member #", /^25$/],
  ["restore #3", /^restored/],
  ["restore #3", /^restored/],
  ["refund #5 #3", /^refunded/],
  ["close", /^paid 1.5000, awarded 540, redeemed 15, reversed 40, credited 165$/],
]) {
  assert.match(await type(line), expected, line);
}
assert.equal(await chain.balance(key.address, "TEA"), 500n);
till.stdin.end();
