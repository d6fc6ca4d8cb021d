// Tests the installed npm package against the shared vectors and a devnet. tests/tests/chain/sdk.rs runs it.
import assert from "node:assert/strict";
import { once } from "node:events";
import { chmodSync, readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { json } from "node:stream/consumers";
import { test } from "node:test";
import { Client, Key, encodeAction, encodeTransaction, parseAccount, parseAmount, showAmount } from "wmall";
import { addressObject, openAddress, sealAddress } from "wmall";
import { decode, encode } from "wmall/codec";
import { MODULES } from "wmall/generated";

const [validators, chainId] = [process.env.WMALL_VALIDATORS.split(","), process.env.WMALL_CHAIN];
const [shop, chain] = [await Key.load(process.env.WMALL_KEY), new Client(validators, chainId)];
const lines = readFileSync(new URL("vectors.jsonl", import.meta.url), "utf8").trim().split("\n");
const [first, ...samples] = lines.map((line) => JSON.parse(line));
const show = (bytes, encoding = "base64") => Buffer.from(bytes).toString(encoding);

// Compares a decoded value with its JSON form in Rust.
function same(ours, rusts) {
  if (ours instanceof Uint8Array) return [show(ours), show(ours, "hex")].includes(rusts) || rusts.toLowerCase() === `0x${show(ours, "hex")}`;
  if (typeof ours === "string" && ours.startsWith("wmall1")) return show(parseAccount(ours), "hex") === rusts;
  if (typeof ours !== "object" || ours === null) return String(ours) === String(rusts);
  const keys = Object.keys(ours);
  return keys.length === Object.keys(rusts).length && keys.every((key) => same(ours[key], rusts[key]));
}

// Returns addresses in front of `count` validators. `respond(method, forward)` gives the response.
async function proxies(t, count, respond) {
  const server = createServer(async (request, response) => {
    const [call, headers] = [await json(request), { "content-type": "application/json" }];
    const url = `http://${validators[request.url.slice(1)]}`;
    const forward = async () => (await fetch(url, { method: "POST", headers, body: JSON.stringify(call) })).json();
    const result = await respond(call.method.replace("chain_", ""), forward);
    if (result) response.end(JSON.stringify(result));
    else response.destroy();
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  return Array.from({ length: count }, (_, index) => `http://127.0.0.1:${server.address().port}/${index}`);
}

const liar = (t, lieIn, lie) =>
  proxies(t, 1, async (method, forward) => {
    const response = await forward();
    if (method === lieIn && response.result) lie(response.result);
    return response;
  });

async function customers() {
  const [alice, bob] = [Key.generate(), Key.generate().address];
  const fund = () => chain.award(shop, "tea", 100n, { account: alice.address, reference: alice.address });
  return { alice, bob, fund, funded: await fund() };
}

test("actions and events match Rust", () => {
  for (const sample of samples) {
    const layout = MODULES[sample.module][sample.kind === "action" ? 1 : 2];
    const bytes = Buffer.from(sample.bytes, "base64");
    assert.ok(same(decode(layout, bytes), sample.json), JSON.stringify(sample));
    assert.equal(show(encode(layout, decode(layout, bytes))), sample.bytes);
    assert.throws(() => decode(layout, bytes.subarray(0, -1)), { code: "corrupt" });
    assert.throws(() => decode(layout, Uint8Array.of(...bytes, 0)), { code: "corrupt" });
  }
});

test("a signed transaction matches Rust", () => {
  const [key, sponsor] = [1, 2].map((byte) => new Key(Buffer.alloc(32, byte)));
  const note = { memo: "thé 茶", reference: "order-1" };
  const body = encodeAction({ payments: { transfer: { asset: 3, to: sponsor.address, units: 2n ** 64n - 1n, note } } });
  const head = { version: 1, chain: Buffer.alloc(32, 9), sender: key.address, lane: 4, nonce: 5n, max_fee: 6n };
  const unsigned = { ...head, valid_until_ms: 1_800_000_000_000n, fee_payer: sponsor.address, signatures: 2, body };
  const [secret, transaction] = [key.memberSecret(), show(encodeTransaction(unsigned, [key, sponsor]))];
  const [fingerprint, member] = [show(secret.fingerprint, "hex"), show(secret.member("17850"), "hex")];
  const members = first.members.map(([number]) => [number, show(secret.member(number), "hex")]);
  assert.deepEqual({ address: key.address, fingerprint, member, members, transaction }, first);
});

test("bad input is rejected", () => {
  for (const hold of [-1n, 2n ** 64n, 1.5, 2 ** 53, "1", true, null]) {
    assert.throws(() => encodeAction({ payments: { void: { hold } } }), { code: "usage", message: /payments.void.hold/ });
  }
  assert.throws(() => encodeAction({ payments: { void: { hold: 1n, extra: 2 } } }), { code: "usage" });
  const mistyped = shop.address.slice(0, -2) + (shop.address.endsWith("qq") ? "pp" : "qq");
  assert.throws(() => parseAccount(mistyped), { code: "usage" });
  for (const amount of ["", ".", "1,5", "0.001", "-1", "1e3", "9".repeat(30), 12.5]) {
    assert.throws(() => parseAmount(amount, 2), { code: "usage" });
  }
  assert.equal(showAmount(parseAmount(" .5 ", 2), 2), "0.50");
  assert.equal(showAmount(-5n, 2), "-0.05");
  assert.throws(() => new Client(["http://127.0.0.1:1"], chainId, { token: "0".repeat(64) }), { code: "bad_config" });
});

test("key files survive editors", async () => {
  await shop.save("key");
  await assert.rejects(Key.generate().save("key"), { code: "already_exists" });
  const content = `\ufeff${readFileSync("key", "utf8").replaceAll("\n", " \r\n")}`;
  for (const encoding of ["utf8", "utf16le"]) {
    writeFileSync("key", content, encoding);
    assert.equal((await Key.load("key")).address, shop.address);
  }
  chmodSync("key", 0o644);
  await assert.rejects(Key.load("key"), { code: "bad_config" });
});

test("payments, history and errors", async () => {
  const { alice, bob, fund, funded } = await customers();
  assert.deepEqual([funded.isRepeat, (await fund()).isRepeat], [false, true]);
  const news = chain.subscribe(bob);
  const waiting = news.next();
  const paid = await chain.transfer(alice, bob, "TEA", 30n, { memo: "<b>", reference: "r" });
  assert.deepEqual([(await waiting).value, await chain.transaction(paid.id)], [paid, paid]);
  await assert.rejects(chain.transfer(alice, bob, "TEA", 31n, { reference: "r" }), { code: "reference_used", result: 700 });
  assert.equal((await news.next()).value.result, 700);
  await assert.rejects(chain.convert(alice, "TEA", "NOODLE", 40n, { atLeast: 11n }), { code: "slippage" });
  const page = await chain.history(alice.address);
  assert.deepEqual(page.entries.map(({ result }) => result), [0, 0, 0, 700, 1104]);
  assert.deepEqual(await chain.history(alice.address, { verify: false }), page);
  assert.deepEqual((await chain.history(alice.address, { start: page.next })).entries, []);
  assert.deepEqual((await chain.balances(alice.address)).map(({ units }) => units), [70n]);
  await chain.award(shop, "TEA", 7n, { member: bob, reference: bob });
  assert.equal((await chain.card("TEA", bob, shop.memberSecret())).balance, 7n);
  await assert.rejects(chain.card("TEA", bob, alice.memberSecret()), { code: "usage" });
  await assert.rejects(chain.transaction("0".repeat(64)), { code: "not_found" });
  await assert.rejects(new Client(validators.slice(0, 1), chainId).transaction("0".repeat(64)), { code: "unconfirmed" });
  await assert.rejects(new Client(validators, "0".repeat(64)).balances(bob), { code: "bad_config" });
});

test("equal payments in one lane each count once", async (t) => {
  const { alice, bob } = await customers();
  const { mock } = t.mock.method(globalThis.crypto, "getRandomValues", (bytes) => bytes.fill(3));
  const paid = await Promise.all([1, 2, 3].map(() => chain.transfer(alice, bob, "TEA", 1n)));
  assert.ok(mock.callCount() > 3, "no payment was signed again");
  mock.restore();
  assert.deepEqual([new Set(paid.map(({ id }) => id)).size, await chain.balance(bob, "TEA")], [3, 3n]);
});

test("lost responses and false rejections pay once", async (t) => {
  const { alice, bob, fund } = await customers();
  for (const lie of [null, { result: [{ refused: "used", code: "nonce_used", retry_after_ms: null }] }]) {
    let submits = 0;
    const all = await proxies(t, 4, async (method, forward) => {
      const response = await forward();
      return method === "submit" && submits++ === 0 ? lie : response;
    });
    await new Client(all, chainId).transfer(alice, bob, "TEA", 1n);
  }
  await fund();
  assert.equal(await chain.balance(bob, "TEA"), 2n);
});

test("a replacement key signs for the account", async () => {
  const { alice, bob } = await customers();
  const key = Key.generate();
  await chain.execute(alice, { keys: { keys: [key.public], threshold: 1 } });
  const signer = key.forAccount(alice.address);
  await chain.transfer(signer, bob, "TEA", 1n, { sponsor: key });
  await assert.rejects(chain.transfer(signer, bob, "TEA", 100n), { resultName: "insufficient_balance" });
  assert.equal(await chain.balance(alice.address, "TEA"), 99n);
});

test("an unresponsive home validator is tried once", async (t) => {
  const { alice, bob } = await customers();
  const calls = [];
  const [silent] = await proxies(t, 1, (method) => void calls.push(method));
  const home = parseAccount(alice.address)[0] % validators.length;
  const client = new Client(validators.map((address, index) => (index === home ? silent : address)), chainId);
  await client.execute(alice, { assets: { transfer: { asset: (await chain.asset("TEA")).id, outputs: [[bob, 1n]] } } });
  assert.deepEqual(calls, ["status"]);
});

test("unproven outcomes are in doubt", async (t) => {
  const rejection = { result: [{ refused: "no", code: "invalid", retry_after_ms: null }] };
  for (const [code, count, lie] of [["timeout", 2, null], ["unconfirmed", 1, rejection], ["refused", 2, rejection]]) {
    const all = await proxies(t, count, (method, forward) => (method === "submit" ? lie : forward()));
    const sending = new Client(all, chainId, { timeoutMs: 10_000 }).transfer(shop, shop.address, "POINT", 1n);
    const error = await sending.catch((error) => error);
    assert.deepEqual([error.code, error.inDoubtUntilMs === undefined], [code, code === "refused"]);
  }
});

test("forged responses are rejected", async (t) => {
  const { alice, bob, funded } = await customers();
  const [other, { address }] = [(await chain.transfer(alice, bob, "TEA", 1n)).id, alice];
  const field = (name, layout, change) => (view) => {
    const value = decode(layout, Buffer.from(view[name], "base64"));
    change(value);
    view[name] = show(encode(layout, value));
  };
  const forgeSignatures = ({ certificate }) => certificate.signatures.fill(certificate.signatures[0], 2);
  for (const [method, lie, call, argument] of [
    ["accountPage", field("proof", "AccountProof", (proof) => proof.leaves.pop()), "balances", address],
    ["accountPage", field("checkpoint", "CertifiedCheckpoint", forgeSignatures), "balances", address],
    ["accountPage", (view) => delete view.proof, "balances", address],
    ["stateProof", field("proof", "KeyProof", (proof) => (proof.leaf = null)), "asset", "TEA"],
    ["transaction", field("proof", "FinalReceipt", (proof) => proof.receipt.fee++), "transaction", other],
    ["transaction", field("proof", "FinalReceipt", (proof) => proof.header.time++), "transaction", other],
    ["transaction", field("transaction", "Transaction", ({ unsigned }) => unsigned.max_fee++), "transaction", funded.id],
    ["history", ({ entries }) => entries.push(entries[0]), "history", address],
  ]) {
    const lying = await liar(t, method, lie);
    await assert.rejects(new Client(lying, chainId)[call](argument), { code: "corrupt" }, String(lie));
    assert.ok(await new Client([...lying, ...validators.slice(1)], chainId)[call](argument));
  }
});

test("reads never go back in time", async (t) => {
  const { alice, bob } = await customers();
  let stale;
  const client = new Client(await liar(t, "accountPage", (view) => Object.assign(view, (stale ??= view))), chainId);
  await client.transfer(alice, bob, "TEA", 1n);
  assert.equal((await client.balances(alice.address))[0].units, 99n);
  await client.transfer(alice, bob, "TEA", 1n);
  await assert.rejects(client.balances(alice.address), { code: "unreachable", message: /lagging/ });
});

test("orders, dividends and votes", async () => {
  const { alice } = await customers();
  await chain.transfer(shop, alice.address, "WMALL", 5_000_000n);
  await chain.placeOrder(alice, "sell", "WMALL", 2_000_000n, { price: 100_000_000n });
  assert.equal(await chain.balance(alice.address, "WMALL"), 3_000_000n);
  const [order] = await chain.query("market", { orders: alice.address });
  await chain.cancelOrder(alice, BigInt(order.id));
  assert.equal(await chain.balance(alice.address, "WMALL"), 5_000_000n);
  await assert.rejects(chain.claimDividends(shop), { code: "no_effect", message: /no dividends/ });
  await assert.rejects(chain.vote(shop, 1n, { approves: true }), { code: "no_effect", message: /association/ });
});

test("the mall", async () => {
  const [buyer, bucket] = [Key.generate(), "addresses"];
  await chain.openShop(shop, { addressBucket: bucket });
  const details = { code: "js", name: "Node mug", category: "Mugs", attributes: [], return_days: 7, description: null, images: [] };
  await chain.listProducts(shop, [{ details, variants: [{ sku: "js", name: "", price: 20_000n, limit: null, stock: 1 }] }]);
  assert.equal((await chain.search("node mugs")).offers[0].variants[0].price, "20000");
  await chain.bid(shop, "js", 1_000_000n, { keyword: "node" });
  await chain.transfer(shop, buyer.address, "POINT", 50_000n);
  const address = await sealAddress(await chain.shop(shop.address), buyer.address, "1 Café Row");
  const buy = (options) => chain.buy(buyer, shop.address, [["js", 1]], { maxTotal: 20_000n, ...options });
  await assert.rejects(buy({ maxTotal: 19_999n }), { code: "terms_changed" });
  const number = await buy({ address, reference: "r" });
  assert.equal(await buy({ reference: "r" }), number);
  await assert.rejects(buy({}), { code: "out_of_stock" });
  await chain.updateOrder(shop, number, "accept");
  const [order, [line]] = await chain.mallOrder(number);
  assert.deepEqual([order.state, line.sku, addressObject(order)], ["accepted", "js", { bucket, name: address.name }]);
  assert.equal(await openAddress(order, address.data, shop.addressSecret()), "1 Café Row");
  await assert.rejects(openAddress(order, address.data, buyer.addressSecret()), { code: "denied" });
  writeFileSync("js.address", `${number} ${address.name} ${show(address.data)}`);
});

test("expiry times are distinct and unrelated", async () => {
  const { nextSlot } = await import(new URL("sending.js", import.meta.resolve("wmall")));
  const slots = Array.from({ length: 2000 }, nextSlot);
  assert.equal(new Set(slots).size, slots.length);
  assert.ok(new Set(slots.slice(1).map((slot, at) => slot - slots[at])).size > 1800);
});
