// On a chain with fees, empty wallets collect the vouchers of a TypeScript till and of a Python till.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { Till, parseCode } from "wmall";
import { connect, partyKey } from "./parties.mjs";

const operator = await connect(await partyKey("operator"));
const shop = await connect(await partyKey("merchant-1"));
const feeAsset = await shop.chain.feeAsset();
await operator.chain.transfer(operator.key, shop.address, feeAsset, 100_000n);

const till = await Till.open(shop.chain, shop.key, "TEA");
const fromPython = parseCode(execFileSync("python", ["counter.py"], { encoding: "utf8" }), shop.chain.chainId);
for (const voucher of [fromPython, await till.voucher("with fees", 70n)]) {
  const wallet = await connect();
  await wallet.chain.collect(wallet.key, voucher);
  assert.deepEqual((await wallet.chain.balances(wallet.address)).map(({ units }) => units), [70n]);
}

// A validator that exaggerates the fee cannot make the till give its funds to a voucher.
const funds = await shop.chain.balance(shop.address, feeAsset);
shop.chain.feeFor = async () => ({ asset: feeAsset, units: funds / 3n });
await till.voucher("with a false fee", 1n);
assert.ok((await shop.chain.balance(shop.address, feeAsset)) > funds / 2n);

// Without its sponsor's signature, a simulation must not reveal whether that account can pay.
const stranger = await connect();
const sponsor = { address: shop.address, public: shop.key.public, sign: (message) => stranger.key.sign(message) };
const action = { mall: { cancel_bill: { bill: { merchant: shop.address, reference: "probe", units: 1n, in_points: false }, as_till: false } } };
await assert.rejects(stranger.chain.simulate(stranger.key, action, { sponsor }), { code: "denied" });
