// Checks the token's own rules with ethers, which signs EIP-712 independently: `node token.mjs URL`.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";

import { ContractFactory, JsonRpcProvider, Wallet, concat, id, zeroPadValue } from "ethers";

const provider = new JsonRpcProvider(process.argv[2], undefined, { pollingInterval: 50, cacheTimeout: -1, batchMaxCount: 1 });
const holder = await provider.getSigner(0);
const file = (name) => readFileSync(new URL(`../build/Token.${name}`, import.meta.url));
const keys = [..."01234567"].map((seed) => new Wallet(id(seed), provider)).sort((a, b) => Number(a.address) - Number(b.address));
const [old, next] = [keys.slice(0, 4), keys.slice(4)];
const addresses = (all) => all.map((key) => key.address);
const ledger = id("ledger");
const token = await new ContractFactory(JSON.parse(file("abi.json")), file("bin"), holder).deploy(ledger, addresses(old), 100, 2);
await token.waitForDeployment();

const TYPES = {
  Mint: "bytes32 id,address to,uint64 units,uint64 deadline",
  Handover: "address[] signers,uint64 dailyLimit,uint64 minimum,uint64 deadline",
  Resume: "uint64 pause",
};
async function sign(signers, kind, message, changes = {}) {
  const fields = `bytes32 ledger,uint64 committee,${TYPES[kind]}`.split(",").map((field) => field.split(" "));
  const types = { [kind]: fields.map(([type, name]) => ({ type, name })) };
  const domain = { name: "WMALL", version: "1", chainId: 31337, verifyingContract: token.target, ...changes };
  return concat(await Promise.all(signers.slice(0, 3).map((key) => key.signTypedData(domain, types, { ledger, committee: 1, ...message }))));
}
async function mint(signers, changes, domain) {
  const message = { id: id("a"), to: holder.address, units: 60, deadline: 2n ** 40n, ...changes };
  return token.mint(message.id, message.to, message.units, message.deadline, await sign(signers, "Mint", message, domain));
}
async function handOver(by, to, accepting = to, deadline = 2n ** 40n) {
  const message = { committee: 2, signers: addresses(to), dailyLimit: 100, minimum: 2, deadline };
  return token.handOver(message.signers, 100, 2, deadline, await sign(by, "Handover", message), await sign(accepting, "Handover", message));
}
const ok = async (sent) => (await sent).wait();
const reverts = (sent, name) => assert.rejects(sent, (error) => token.interface.parseError(error.data).name === name);

assert.deepEqual([await token.symbol(), await token.decimals()], ["WMALL", 6n]);
for (const signers of [[], old.slice(2), [old[0], old[0], old[1]], keys.slice(2)]) await reverts(mint(signers), "NoQuorum");
for (const domain of [{ chainId: 1 }, { verifyingContract: holder.address }]) await reverts(mint(old, {}, domain), "NoQuorum");
await reverts(mint(old, { ledger: id("other") }), "NoQuorum");
await reverts(mint(old, { deadline: 1 }), "Expired");
await ok(mint(old));
await reverts(mint(old), "AlreadyDone");
await reverts(mint(old, { id: id("b"), units: 101 }), "OutsideLimits");
await reverts(token.burn(zeroPadValue(holder.address, 32), 5), "BadRecipient");
await reverts(token.burn(ledger, 1), "OutsideLimits");

await reverts(token.pause(), "NotAuthorized");
await provider.send("anvil_setBalance", [old[0].address, "0xffffffffffffffff"]);
await ok(token.connect(old[0]).pause());
await reverts(token.burn(ledger, 5), "Paused");
await reverts(mint(old, { id: id("b") }), "Paused");
await reverts(token.resume(await sign(old, "Resume", { pause: 0 })), "NoQuorum");
for (const weak of [[], next.slice(1), [next[0], ...next]]) await reverts(handOver(old, weak), "WeakCommittee");
await reverts(handOver(next, next), "NoQuorum");
await reverts(handOver(old, next, old), "NoQuorum");
await reverts(handOver(old, next, next, 1), "Expired");
await ok(handOver(old, next));
await ok(token.resume(await sign(next, "Resume", { committee: 2, pause: 1 })));
await reverts(mint(old, { id: id("b"), committee: 2 }), "NoQuorum");

await provider.send("evm_mine", [Math.ceil(Date.now() / 86_400_000 + 1) * 86_400]);
await ok(mint(next, { id: id("b"), committee: 2 }));
await reverts(mint(next, { id: id("c"), committee: 2 }), "OutsideLimits");
await ok(token.burn(ledger, 60));
await reverts(token.burn(ledger, 60), "OutsideLimits");
provider.destroy();
