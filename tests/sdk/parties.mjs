// Connects keys to a production devnet through its explorer, over links that a test can cut.
import { Explorer, Key, Till } from "wmall";

export const partyKey = (name) => Key.load(`${process.env.PARTIES}/${name}/account.key`);

class Link extends Explorer {
  /** `down`, or `failing`: the next submission arrives, and then the link goes down. */
  state = "up";

  async fetch(url, request, mayRenew) {
    if (this.state === "down") throw new Error("no signal");
    const response = await super.fetch(url, request, mayRenew);
    if (this.state === "up" || !request.body.includes("chain_submit")) return response;

    this.state = "down";
    throw new Error("no signal");
  }
}

export async function connect(key = Key.generate()) {
  const link = new Link(process.env.WMALL_MAILBOX, key);
  const [chain, impatient] = await Promise.all([60_000, 1500].map((timeoutMs) => link.client(process.env.WMALL_CHAIN, { timeoutMs })));
  return { key, link, chain, impatient, address: key.address };
}

/** Has a merchant or its manager approve a new till, with the limits that the owner's pages propose. */
export async function approveTill(approver, merchant) {
  const device = await connect();
  const limits = { daily_points: 10_000n, daily_refunds: 10_000_000n };
  await approver.chain.execute(approver.key, { members: { approve_till: { merchant: merchant.address, account: device.address, ...limits } } });

  const open = (chain) => Till.open(chain, device.key, merchant.symbol ?? "TEA", merchant.key.memberSecret());
  return { ...device, till: await open(device.chain), impatientTill: await open(device.impatient) };
}
