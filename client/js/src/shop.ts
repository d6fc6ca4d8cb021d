/** Manages how a shop sells. Reads have no proof. */

import type { Client } from "./client.js";
import { priceAction } from "./currencies.js";
import type { MallCoupon, MallDetail, MallMarkdown, MallMovement, MallPolicy, MallPriceChange } from "./generated.js";
import type { Key } from "./keys.js";
import type { Executed } from "./receipts.js";

/** An account that has ordered from the shop. `spent` is in units of POINT, and `score` is its credit rating. */
export interface ShopCustomer {
  account: string;
  orders: number;
  spent: string;
  last_order: number;
  last_ms: number;
  score: number;
  is_blocked: boolean;
}

/**
 * A shop, as its merchant or its staff. Staff must name the `merchant`. A shop with a foreign currency needs its code as
 * `currency`; prices, fees and coupons are then in that currency.
 */
export class Shop {
  constructor(
    private readonly chain: Client,
    private readonly key: Key,
    readonly merchant: string = key.address,
    readonly currency: string | null = null,
  ) {}

  private changePrices(change: MallPriceChange): Promise<Executed> {
    return this.chain.execute(this.key, priceAction(this.merchant, this.currency, change));
  }

  /** Replaces these parts of the policy. */
  async setPolicy(changes: Partial<MallPolicy>): Promise<Executed> {
    const current = await this.chain.shopPolicy(this.merchant, { inShopCurrency: !!this.currency });
    return this.changePrices({ policy: { ...current, ...changes } });
  }

  /** Starts, replaces or ends the sales of up to 256 variants. */
  setSales(markdowns: MallMarkdown[]): Promise<Executed> {
    return this.changePrices({ markdowns });
  }

  /** States whether variants are services, which need no delivery. */
  setServices(skus: string[], isService = true): Promise<Executed> {
    return this.chain.execute(this.key, { mall: { set_services: { merchant: this.merchant, skus, is_service: isService } } });
  }

  /** Adds a coupon, or replaces its terms. */
  setCoupon(terms: Pick<MallCoupon, "code" | "discount" | "until_ms"> & Partial<MallCoupon>): Promise<Executed> {
    const coupon = { min_total: 0n, from_ms: 0n, max_uses: null, per_buyer: null, ...terms };
    return this.changePrices({ coupon });
  }

  endCoupon(code: string): Promise<Executed> {
    return this.chain.execute(this.key, { mall: { end_coupon: { merchant: this.merchant, code } } });
  }

  /** Records a receipt, a count, a write-off or a move. With a reference, repeating the call counts once. */
  recordStock(movement: MallMovement, units: [string, number][], { location = "", reference = "" } = {}): Promise<Executed> {
    const lines = units.map(([sku, quantity]) => ({ sku, quantity }));
    return this.chain.execute(this.key, { mall: { inventory: { merchant: this.merchant, location, movement, lines, reference } } });
  }

  /** Returns up to 256 customers, after an account. */
  async customers(after: string | null = null): Promise<ShopCustomer[]> {
    return (await this.chain.query("mall", { customers: { merchant: this.merchant, after } })) as ShopCustomer[];
  }

  /** Blocks or unblocks a customer's new orders. */
  block(buyer: string, isBlocked = true): Promise<Executed> {
    return this.chain.execute(this.key, { mall: { block: { merchant: this.merchant, buyer, is_blocked: isBlocked } } });
  }

  /** As the merchant, opts in to a data provider's reports, or with null opts out. */
  shareSales(provider: string | null): Promise<Executed> {
    return this.chain.execute(this.key, { mall: { share_sales: { provider } } });
  }

  /** Buys a level of the provider's report that ends at a time, unless it is bought, and returns its rows. */
  async buyReport(provider: string, untilMs: number, detail: MallDetail, limit: bigint): Promise<unknown> {
    const report = { provider, member: this.merchant, detail };
    await this.chain.execute(this.key, { mall: { buy_provider_report: { ...report, until_ms: BigInt(untilMs), limit } } });
    return this.chain.query("mall", { provider_report: { ...report, until_ms: untilMs } });
  }
}
