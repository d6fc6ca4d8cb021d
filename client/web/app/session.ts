/** An unlocked key with its connection, and the names of shops and points. */

import { randomBytes } from "@noble/hashes/utils.js";
import { hex } from "@scure/base";
import { showAccount } from "wmall/addresses";
import type { BillsBill } from "wmall/generated";
import { statedAmountOf } from "wmall/sales";
import { Explorer, Key, Mailbox, parseAccount, payoutOf, type Client, type Currency, type ExplorerConfig } from "wmall";
import { load, role, save } from "./storage.js";
import { Notice, isConnectionError, money, moneyIn, number, short, showPointAs, t } from "./words.js";

export const SEND_TIMEOUT_MS = 20_000;

/** A kind of points, or another asset. `name` is that of its shop, if it has one. */
export interface Points {
  asset: number;
  name: string;
  decimals: number;
  merchant: string | null;
  isMoney: boolean;
}

/** `worth` is in units of POINT, and has no proof. */
export type Holding = Points & { units: bigint; worth: bigint };

export function quantity({ name, decimals, merchant, isMoney }: Points, units: bigint, withSign = false): string {
  const signed = (amount: string): string => (withSign && units > 0n ? "+" : "") + amount.replace("-", "−");
  if (isMoney) return signed(money(units));

  const amount = signed(number(units, decimals));
  return merchant ? t("{0} {1} points", amount, name) : `${amount} ${name}`;
}

/** Shows the POINT of a bill, which is what the payer signs. The till's own figure in a foreign currency follows. */
export function billAmount(bill: BillsBill): string {
  const stated = statedAmountOf(bill);
  return money(bill.units) + (stated ? ` (${stated.currency} ${stated.text})` : "");
}

export const newReference = (): string => hex.encode(randomBytes(8));
/** Converts an id in a query's response. */
export const addressOf = (id: string): string => showAccount(parseAccount(id));

/** Finds the address in typed text, or in a wallet's code. */
export function typedAddress(text: string): string {
  try {
    // The other codes contain addresses too, such as that of a bill's shop.
    const compact = text.normalize("NFKC").replace(/\s/g, "");
    const isOtherCode = /#(?!give\?)\w+\?/i.test(compact);
    return addressOf((!isOtherCode && /wmall1[a-z0-9]+/i.exec(compact)?.[0]) || "");
  } catch {
    throw new Notice(t("This is not a wallet's address. Scan or copy it again."));
  }
}

/** Reads a value. A till keeps a copy, so that it can start without a connection. */
export async function keptOffline<T>(name: string, read: () => Promise<T>): Promise<T> {
  if (role !== "till") return read();

  try {
    const value = await read();
    save(name, value);
    return value;
  } catch (error) {
    const kept = load<T>(name);
    if (!kept || !isConnectionError(error)) throw error;
    return kept;
  }
}

export class Session {
  /** The account whose messages the session reads: its own, or the shop that it manages. */
  account: string;
  mailbox: Mailbox | null;
  /** Set when the app locks, which ends the work that uses the key. */
  isClosed = false;
  private readonly known = new Map<string, Promise<unknown>>();

  private constructor(
    readonly seed: Uint8Array,
    readonly key: Key,
    readonly explorer: Explorer,
    readonly chain: Client,
    readonly config: ExplorerConfig,
  ) {
    this.account = key.address;
    this.mailbox = config.has_mail ? new Mailbox(explorer, chain, key) : null;
  }

  /** Switches to the mailbox of a shop that this key manages. */
  manage(shop: string, addressSecret: Uint8Array[]): void {
    this.account = shop;
    this.mailbox &&= new Mailbox(this.explorer, this.chain, this.key, { shop, addressSecret });
  }

  /** The first chain that the device sees stays the one that it trusts. `seed` encrypts what the device keeps. */
  static async open(seed: Uint8Array, account: string, key = new Key(seed).forAccount(account)): Promise<Session> {
    const explorer = new Explorer(location.origin, key);
    const config = await keptOffline("config", () => explorer.config());
    const { chain, validators } = config;
    if (!load("chain")) save("chain", chain);
    if (load("chain") !== chain) throw new OtherChain(chain);
    const client = await explorer.client(chain, { timeoutMs: SEND_TIMEOUT_MS, validators });
    const session = new Session(seed, key, explorer, client, config);
    if (role !== "till") await session.moneyAsset();

    // A till must start without a connection, so it shows the kept currency until it has read the current one.
    showPointAs(load<Currency>("currency") ?? null);
    const refreshed = client.pointCurrency().then((currency) => {
      save("currency", currency);
      showPointAs(currency);
    });
    if (role === "till") refreshed.catch(() => undefined);
    else await refreshed;

    return session;
  }

  /** Reads something that rarely changes, once. */
  once<T>(name: string, read: () => Promise<T>): Promise<T> {
    const value = (this.known.get(name) as Promise<T> | undefined) ?? read();
    this.known.set(name, value);
    value.catch(() => this.known.delete(name));
    return value;
  }

  query<T>(module: string, query: unknown): Promise<T> {
    return this.chain.query(module, query) as Promise<T>;
  }

  moneyAsset(): Promise<number> {
    return this.once("money", async () => {
      const asset = await this.chain.tableEntry("reserve.point", null);
      if (asset === null) throw new Notice(t("This service is not open yet."));
      return asset;
    });
  }

  name(account: string): Promise<string> {
    return this.once(
      `name ${account}`,
      async () => (await this.chain.tableEntry("members.members", account))?.name ?? short(addressOf(account)),
    );
  }

  points(asset: number): Promise<Points> {
    return this.once(`points ${asset}`, async () => {
      const [{ symbol, decimals }, merchant] = await Promise.all([
        this.chain.asset(asset),
        this.chain.tableEntry("points.merchants", BigInt(asset)),
      ]);
      const name = merchant ? await this.name(merchant) : (symbol ?? `#${asset}`);
      return { asset, name, decimals, merchant, isMoney: asset === (await this.moneyAsset()) };
    });
  }

  pointsOf(merchant: string): Promise<Points> {
    return this.once(`points ${merchant}`, async () => {
      const program = await this.chain.tableEntry("points.programs", merchant);
      if (!program) throw new Notice(t("This shop has no points."));
      return this.points(program.asset);
    });
  }

  async holdings(): Promise<Holding[]> {
    const valued = (await this.chain.balances(this.key.address))
      .filter(({ units }) => units > 0n)
      .map(async ({ asset, units }) => {
        const points = await this.points(asset);
        return {
          ...points,
          units,
          worth: points.merchant ? await this.chain.worth(points.merchant, units) : points.isMoney ? units : 0n,
        };
      });
    return (await Promise.all(valued)).sort((one, other) => Number(other.worth - one.worth));
  }

  /** Says what a withdrawal pays at a gateway with a foreign currency. Empty for any other gateway. */
  async foreignPayout(gateway: string, units: bigint): Promise<string> {
    const listed = await this.chain.gatewayCurrency(gateway);
    if (!listed) return "";
    return ` ${t("At the current rate, you get {0}.", moneyIn(listed.currency, payoutOf(units, listed, this.chain.now())))}`;
  }

  /** Lists the active members with a role as options: an address and a name. A review shows the proven name. */
  async members(role: string): Promise<[string, string][]> {
    const all: { id: number; account: string; name: string; roles: string[]; status: string }[] = [];
    for (let pages = 0; all.length === 256 * pages && pages < 20; pages++) {
      all.push(...(await this.query<typeof all>("members", { members: { from: (all.at(-1)?.id ?? 0) + 1 } })));
    }
    return all
      .filter(({ roles, status }) => roles.includes(role) && status === "active")
      .map(({ account, name }) => [addressOf(account), name]);
  }
}

/** The explorer serves another chain than before, such as a successor. */
export class OtherChain extends Notice {
  constructor(readonly chain: string) {
    super(t("This service now runs on another ledger, {0}. Continue only if your shop has announced that.", chain.slice(0, 16)));
  }
}
