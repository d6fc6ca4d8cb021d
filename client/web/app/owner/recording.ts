/** Records the sales of an uploaded file. The explorer plans their entries, and this device signs them. */

import { base64, hex } from "@scure/base";
import type { MemberSecret, WmallError } from "wmall";
import { decode } from "wmall/codec";
import type { PointsEntry } from "wmall/generated";
import { canonicalMember } from "wmall/rules";
import type { Session } from "../session.js";
import { explain, t } from "../words.js";
import { post } from "./shared.js";

/** The rejections that concern one sale. Any other would stop every sale. */
const SALE_REJECTIONS = ["entry_conflict", "unknown_sale", "above_sale", "out_of_bounds", "overflow"];

export interface FileSale {
  reference: string;
  member: string | null;
  points: number;
}

interface PlannedSale {
  sale: FileSale;
  entries: PointsEntry[] | null;
}

/** What a whole file would do to the ledger. */
export interface FileCheck {
  /** The units of points that its new entries would move. */
  units: bigint;
  /** The references that the ledger has with other contents. */
  conflicts: string[];
  /** The start of the file that stays within the budget, in batches. */
  fitting: FileSale[][];
  /** The number of new sales beyond the budget. */
  beyond: number;
}

export class Recording {
  recorded = 0;
  repeated = 0;
  readonly problems: [reference: string, reason: string][] = [];

  constructor(
    private readonly session: Session,
    private readonly secret: MemberSecret,
  ) {}

  private memberIds(number: string): unknown {
    const [typed, canonical] = [number, canonicalMember(number)].map((one) => hex.encode(this.secret.exactMember(one)));
    return typed === canonical ? typed : { typed, canonical };
  }

  private request<T>(batch: FileSale[], options: { after_conflict: boolean; is_check?: boolean }): Promise<T[]> {
    const sales = batch.map((sale) => ({ ...sale, member: sale.member && this.memberIds(sale.member) }));
    return post(this.session, `shops/${this.session.account}/entries`, JSON.stringify({ sales, ...options }));
  }

  /** Checks all batches without recording anything. `budget` is in units of points, or null for no limit. */
  async check(batches: FileSale[][], budget: bigint | null): Promise<FileCheck> {
    const found: FileCheck = { units: 0n, conflicts: [], fitting: [], beyond: 0 };
    for (const batch of batches) {
      const effects = await this.request<{ units: string; is_conflict: boolean }>(batch, { after_conflict: false, is_check: true });

      const fitting = batch.filter((sale, index) => {
        const units = BigInt(effects[index].units);
        if (effects[index].is_conflict) found.conflicts.push(sale.reference);
        found.units += units;

        const fits = budget === null || found.units <= budget;
        if (!fits && units > 0n) found.beyond++;
        return fits;
      });
      if (fitting.length > 0) found.fitting.push(fitting);
    }
    return found;
  }

  private async plan(batch: FileSale[], after_conflict: boolean): Promise<PlannedSale[]> {
    const plans = await this.request<string | null>(batch, { after_conflict });

    return plans.map((plan, index) => ({
      sale: batch[index],
      entries: plan ? (decode(["list", "PointsEntry"], base64.decode(plan)) as PointsEntry[]) : null,
    }));
  }

  /** Halves a rejected batch until it finds the sales that cause the rejection. */
  private async send(planned: PlannedSale[], mayReplan = true): Promise<void> {
    const { chain, key, account: merchant } = this.session;
    const entries = planned.flatMap((one) => one.entries ?? []);
    if (entries.length === 0) return;

    try {
      const action = { points: { record: { merchant, entries } } };
      await chain.simulate(key, action);
      const { events } = await chain.execute(key, action);

      const repeated = events.filter((event) => "points" in event && "repeated" in event.points).length;
      this.repeated += repeated;
      this.recorded += entries.length - repeated;
    } catch (error) {
      const { resultName = "" } = error as WmallError;
      if (planned.length > 1 && [...SALE_REJECTIONS, "daily_limit"].includes(resultName)) {
        await this.send(planned.slice(0, planned.length / 2));
        return this.send(planned.slice(planned.length / 2));
      }
      if (!SALE_REJECTIONS.includes(resultName)) throw error;

      const [{ sale }] = planned;
      const [second] = mayReplan && resultName === "entry_conflict" ? await this.plan([sale], true) : [];
      if (second?.entries) return this.send([second], false);
      this.problems.push([sale.reference, explain(error)]);
    }
  }

  async record(batch: FileSale[]): Promise<void> {
    const planned = await this.plan(batch, false);
    for (const { sale, entries } of planned) {
      if (!entries)
        this.problems.push([sale.reference, t("This refund is skipped, because its sale was recorded with a refunded total.")]);
      else if (entries.length === 0 && !sale.member)
        this.problems.push([sale.reference, t("This refund changes nothing, because its sale has no points here.")]);
    }

    await this.send(planned);
  }
}
