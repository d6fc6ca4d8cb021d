/** The settlement statements: the movements of the deposit and of the points, by period. */

import type { VNode } from "preact";
import type { SettlementLineKind } from "wmall/generated";
import type { Session } from "../session.js";
import { PeriodTotals, readPeriod } from "../till/day.js";
import { useShop } from "../till/shop.js";
import { pointsAmount } from "../till/takings.js";
import { Await, Page, Row, link, useLoad, useSession, type Values } from "../ui.js";
import { Notice, roundedMoney, t, time } from "../words.js";

const LINES: Record<SettlementLineKind, [sign: string, label: string]> = {
  points_sold: ["−", t("Points that customers spent or sold")],
  points_bought: ["+", t("Points that customers bought")],
  fee: ["−", t("Fee")],
  deposit: ["+", t("Paid in")],
  withdrawal: ["−", t("Taken out")],
  payout: ["−", t("Earnings paid out")],
  refund: ["+", t("Fee refunded")],
  sales: ["+", t("Completed orders")],
  returns: ["−", t("Refunds of orders")],
  mall_fee: ["−", t("Fee on orders")],
  commissions: ["−", t("Commissions")],
  proceeds: ["−", t("Paid to the shop's account")],
};
const POINT_FIGURES = {
  opening: t("At the start"),
  awarded: t("Points awarded"),
  bought: t("Points that customers bought"),
  redeemed: t("Points redeemed"),
  reversed: t("Points taken back"),
  sold: t("Points that customers spent or sold"),
  burnt: t("Discarded by customers"),
  closing: t("Held by customers"),
};

interface Period {
  number: number;
  from_ms: number;
  until_ms: number;
  opening: string;
  closing: string;
  lines: { kind: SettlementLineKind; count: number; units: string }[];
}

interface Statement {
  period: Period;
  /** The number of the open period. */
  latest: number;
  required: string;
  points: Record<string, string> | null;
}

async function readStatement(session: Session, wanted: number): Promise<Statement> {
  const merchant = session.account;
  const query = <T,>(request: object): Promise<T> => session.query<T>("settlement", request);
  const deposit = await query<{ open: Period; required: string } | null>({ deposit: merchant });
  if (!deposit) throw new Notice(t("Top up the deposit first, under Main key."));

  const { open, required } = deposit;
  const [closed] = wanted ? await query<{ period: Period }[]>({ statements: { merchant, from: wanted } }) : [];
  const period = closed?.period ?? { ...open, lines: [...open.lines, ...(await query<Period["lines"]>({ sales: merchant }))] };
  const liability = closed
    ? { closed_liability: { merchant, period: period.number } }
    : { liability: { merchant, at_ms: session.chain.now() } };

  return { period, required, latest: open.number, points: await query(liability) };
}

function TillSales({ period: { from_ms, until_ms }, isOpen }: { period: Period; isOpen: boolean }): VNode {
  const shop = useShop();
  const sales = useLoad(() => readPeriod(shop, from_ms, isOpen ? Infinity : until_ms), [from_ms]);
  return <Await of={sales}>{(read) => <PeriodTotals {...read} />}</Await>;
}

export function Statements({ params }: { params: Values }): VNode {
  const session = useSession();
  const shop = useShop();
  const zone = shop.settings.time_zone;
  return (
    <Page title={t("Statements")} back="#more">
      <Await of={useLoad(() => readStatement(session, Number(params.period)))}>
        {({ period, latest, required, points }) => (
          <>
            <div class="chips">
              {[period.number - 1, period.number, period.number + 1]
                .filter((one) => one >= 1 && one <= latest)
                .map((one) => (
                  <a class="chip" aria-current={one === period.number} href={link("statements", { period: String(one) })}>
                    {one === latest ? t("Current period") : t("Period {0}", one)}
                  </a>
                ))}
            </div>
            <small>
              {shop.points.name} · {time(period.from_ms, zone)} – {time(period.until_ms, zone)}
            </small>
            <TillSales period={period} isOpen={period.number === latest} />
            <h2>{t("Deposit")}</h2>
            <div class="card list">
              <Row title={t("At the start")}>{roundedMoney(BigInt(period.opening))}</Row>
              {period.lines.map(({ kind, count, units }) => (
                <Row title={LINES[kind][1]} note={`× ${count}`}>
                  {LINES[kind][0] + roundedMoney(BigInt(units))}
                </Row>
              ))}
              <Row title={t("Balance")} note={period.number === latest ? t("Required: {0}", roundedMoney(BigInt(required))) : undefined}>
                <strong>{roundedMoney(BigInt(period.closing))}</strong>
              </Row>
            </div>
            {points && (
              <>
                <h2>{t("Points")}</h2>
                <div class="card list">
                  {Object.entries(POINT_FIGURES).map(([figure, label]) => (
                    <Row title={label}>{pointsAmount(shop, BigInt(points[figure]))}</Row>
                  ))}
                </div>
              </>
            )}
            <button onClick={() => print()}>{t("Print")}</button>
          </>
        )}
      </Await>
    </Page>
  );
}
