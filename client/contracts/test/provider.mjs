// A hosted EVM provider with seeded faults, in front of anvil: `node provider.mjs ANVIL-URL SEED [HOST [PORT]]`.
// It limits rates, has a replica that lags, forwards transactions twice, loses responses and raises fees.
// It prints its URL. The method `provider_calls` returns the number of calls that it has answered.

import { createHash } from "node:crypto";
import { createServer } from "node:http";
import { json } from "node:stream/consumers";

const [anvil, seed, host = "127.0.0.1", port = 0] = process.argv.slice(2);
const LAG_MS = 600;
const GWEI = 10n ** 9n;
const READS_OF_BLOCK = ["eth_call", "eth_estimateGas", "eth_getBalance", "eth_getTransactionCount"];

let draws = 0;
const chance = (share) => createHash("sha256").update(`${seed} ${draws++}`).digest().readUInt32BE() / 2 ** 32 < share;
const hex = (number) => `0x${number.toString(16)}`;
const rejection = (code, message) => ({ error: { code, message } });

async function forward(method, params = []) {
  const body = JSON.stringify({ jsonrpc: "2.0", id: 1, method, params });
  return (await fetch(anvil, { method: "POST", headers: { "content-type": "application/json" }, body })).json();
}

const latestBlock = async () => (await forward("eth_getBlockByNumber", ["latest", false])).result;
const isMining = async () => (await forward("anvil_getAutomine")).result;

let replicaHead = 0;
async function followSlowly() {
  const head = Number((await forward("eth_blockNumber").catch(() => ({}))).result ?? replicaHead);
  setTimeout(() => (replicaHead = head), LAG_MS);
  setTimeout(followSlowly, 200);
}

async function askReplica(method, params) {
  const head = replicaHead;
  if (method === "eth_getTransactionReceipt") {
    const response = await forward(method, params);
    return Number(response.result?.blockNumber) > head ? { result: null } : response;
  }

  const block = params[1];
  if (!READS_OF_BLOCK.includes(method) || ["pending", "finalized"].includes(block)) return forward(method, params);
  if (block === "latest") return forward(method, [params[0], hex(head)]);

  const number = block.blockHash ? (await forward("eth_getBlockByHash", [block.blockHash, false])).result?.number : block;
  return Number(number) > head ? rejection(-32000, "header not found") : forward(method, params);
}

/** Mines a dear block, unless a test has stopped mining or has made gas dearer still. */
async function raiseBaseFee() {
  if (!(await isMining()) || BigInt((await latestBlock()).baseFeePerGas) > 10n * GWEI) return;
  await forward("anvil_setNextBlockBaseFeePerGas", [hex(40n * GWEI)]);
  await forward("anvil_mine", [1]);
}

const seenTransactions = new Set();

async function answer(method, params) {
  if (method === "eth_maxPriorityFeePerGas") {
    // A test that stops mining counts replacements, and a dear first tip would leave room for few.
    if (!(await isMining())) return { result: hex(GWEI) };
    if (chance(0.2)) return { result: hex(5000n * GWEI) };
  }
  if (method !== "eth_sendRawTransaction") return chance(0.25) ? askReplica(method, params) : forward(method, params);

  // A dear block after a transaction would be the one that a test's reorganisation removes.
  if (!seenTransactions.has(params[0]) && chance(0.2)) await raiseBaseFee();
  seenTransactions.add(params[0]);

  if (chance(0.4)) await forward(method, params);
  return forward(method, params);
}

let calls = 0;
async function serve(request, response) {
  const { id, method, params } = await json(request);
  const reply = (status, body, headers) =>
    response.writeHead(status, { "content-type": "application/json", ...headers }).end(JSON.stringify({ jsonrpc: "2.0", ...body, id }));

  if (method === "provider_calls") return reply(200, { result: calls });
  if (!method.startsWith("eth_")) return reply(200, await forward(method, params));
  if (chance(0.02)) return reply(429, rejection(429, "too many requests"), { "retry-after": "1" });
  if (chance(0.03)) return reply(200, rejection(-32005, "limit exceeded"));

  const body = await answer(method, params);
  if (chance(method === "eth_sendRawTransaction" ? 0.25 : 0.02)) return response.destroy();
  calls += 1;
  reply(200, body);
}

void followSlowly();
const server = createServer((request, response) => serve(request, response).catch(() => response.destroy()));
server.listen(Number(port), host, () => console.log(`http://${host}:${server.address().port}`));
