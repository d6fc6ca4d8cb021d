/** The shop's totals since this till last closed the day. */

import type { VNode } from "preact";
import { showAmount, type TillEntry, type TillKind, type TillReport } from "wmall";
import { load, save } from "../storage.js";
import { Await, Form, List, Page, Row, link, useEvent, useLoad } from "../ui.js";
import { POINT_DECIMALS, money, number, t, time } from "../words.js";
import { useShop } from "./shared.js";

const SHOWN = 200;
const KEPT = 31;
const KINDS: Record<TillKind, string> = {
  paid: t("Payments received"),
  awarded: t("Points awarded"),
  redeemed: t("Points redeemed"),
  reversed: t("Points taken back"),
  credited: t("Points given as refunds"),
};

type Closed = Pick<TillReport, "totals" | "untilMs"> & { closedMs: number };

export function Day(): VNode {
  const { till, points } = useShop();
  useEvent("storage");
  const closed = load<Closed[]>("days") ?? [];
  const sinceMs = closed[0]?.untilMs ?? load<number>("opened") ?? 0;
  const report = useLoad(() => till.closeDay(sinceMs), [sinceMs]);
  const show = (kind: string, units: bigint): string => (kind === "paid" ? money(units) : number(units, points.decimals));
  const sums = (totals: Closed["totals"]): VNode[] =>
    Object.entries(totals).map(([kind, units]) => (
      <Row title={KINDS[kind as TillKind]}>
        <strong>{show(kind, units)}</strong>
      </Row>
    ));
  const refund = ({ kind, reference: sale, bill }: TillEntry): string | undefined => {
    if (!bill && kind === "redeemed") return link("refund", { sale, kind: "card" });
    if (!bill) return kind === "awarded" ? link("refund", { sale }) : undefined;
    return link("refund", {
      sale,
      kind: bill.in_points ? "points" : "money",
      paid: showAmount(bill.units, bill.in_points ? points.decimals : POINT_DECIMALS),
    });
  };
  const close = async (): Promise<void> => {
    const { totals, untilMs } = await till.closeDay(sinceMs);
    save("days", [{ totals, untilMs, closedMs: till.chain.now() }, ...closed].slice(0, KEPT));
  };
  return (
    <Page title={t("Today")}>
      <small>{t("All tills of {0}, since {1}", points.name, time(closed[0]?.closedMs ?? sinceMs))}</small>
      <Await of={report}>
        {({ totals, entries, isComplete }) => (
          <>
            {!isComplete && <p class="alert">{t("The oldest entries may be missing.")}</p>}
            {entries.length > 0 && (
              <>
                <div class="card list">{sums(totals)}</div>
                <Form button={t("Close the day")} submit={close} />
              </>
            )}
            <List empty={t("Nothing yet.")}>
              {entries.slice(0, SHOWN).map((entry) => (
                <Row
                  href={refund(entry)}
                  title={KINDS[entry.kind]}
                  note={`${time(entry.timeMs)} ${entry.kind === "credited" ? "" : entry.reference}`}
                >
                  {show(entry.kind, entry.units)}
                </Row>
              ))}
            </List>
          </>
        )}
      </Await>
      {closed.map(({ totals, closedMs }, index) => (
        <details key={closedMs} class="card list" open={index === 0}>
          <summary>{t("Closed on {0}", time(closedMs))}</summary>
          {sums(totals)}
        </details>
      ))}
      <button onClick={() => print()}>{t("Print")}</button>
      <button class="quiet" onClick={() => location.reload()}>
        {t("Lock")}
      </button>
    </Page>
  );
}
