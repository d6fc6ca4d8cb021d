// Leaves a message and a printed voucher on one chain ("before"), and uses them on its successor ("after").
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { Explorer, Key, Mailbox, Shop, Till, codeLink, parseCode } from "wmall";

async function party(key) {
  const explorer = new Explorer(process.env.WMALL_MAILBOX, key);
  const chain = await explorer.client(process.env.WMALL_CHAIN);
  return { key, chain, mailbox: new Mailbox(explorer, chain, key) };
}

const shop = await party(await Key.load(process.env.SHOP_KEY));
const buyer = await party(await Key.load(process.env.BUYER_KEY));

if (process.argv[2] === "before") {
  const till = await Till.open(shop.chain, shop.key, "TEA");
  writeFileSync("voucher", codeLink(process.env.WMALL_MAILBOX, shop.chain.chainId, await till.voucher("receipt", 50n)));

  await new Shop(shop.chain, shop.key).setServices(["CLASS"]);
  await buyer.mailbox.register();
  await buyer.chain.buy(buyer.key, shop.key.address, [["CLASS", 1]], { maxTotal: 50_000n });
  await buyer.mailbox.send(await buyer.mailbox.seal({ order: 1 }, "before the successor"));
} else {
  const { key, chain } = await party(Key.generate());
  await chain.collect(key, parseCode(readFileSync("voucher", "utf8"), await chain.lineage()));
  assert.equal(await chain.balance(key.address, "TEA"), 50n);

  const { letters } = await shop.mailbox.read({ order: 1 });
  assert.deepEqual(letters.map(({ text, isVerified }) => isVerified && text), ["before the successor"]);
}
