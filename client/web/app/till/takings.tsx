/** Shows the sums of one sale, of a shift, or of a period. */

import type { VNode } from "preact";
import type { SaleMoney, SaleMovement, Takings } from "wmall";
import { isMoney, noMoney } from "wmall/sales";
import { Row } from "../ui.js";
import { POINT_DECIMALS, moneyIn, number, t } from "../words.js";
import { useShop, type Shop } from "./shop.js";

export const MOVEMENTS: Record<SaleMovement["kind"], string> = {
  wallet: t("Paid by wallet"),
  cash: t("Paid in cash or by card"),
  walletRefunded: t("Refunded to a wallet"),
  cashRefunded: t("Refunded in cash or by card"),
  awarded: t("Points awarded"),
  reversed: t("Points taken back"),
  redeemed: t("Points redeemed"),
  restored: t("Redeemed points returned"),
  credited: t("Points given as refunds"),
};

export const pointsAmount = ({ points }: Shop, units: bigint): string => t("{0} points", number(units, points.decimals));

/** Formats an amount of POINT, of the shop's currency, or of a currency that the shop had earlier. */
export function saleAmount(shop: Shop, code: string | null, units: bigint): string {
  const { currency } = shop;
  if (units < 0n) return `−${saleAmount(shop, code, -units)}`;
  if (code && code !== currency?.code) return `${number(units, POINT_DECIMALS)} ${code}`;
  return moneyIn(code ? currency : null, units);
}

export function movementAmount(shop: Shop, { kind, currency, units }: SaleMovement): string {
  if (!isMoney(kind)) return pointsAmount(shop, units);
  return saleAmount(shop, currency, kind.endsWith("Refunded") ? -units : units);
}

function MoneyRows({ sums }: { sums: SaleMoney }): VNode {
  const shop = useShop();
  const row = (title: string, units: bigint): VNode | false =>
    units !== 0n && <Row title={title}>{saleAmount(shop, sums.currency, units)}</Row>;

  return (
    <>
      {row(MOVEMENTS.wallet, sums.wallet)}
      {row(MOVEMENTS.cash, sums.cash)}
      {row(MOVEMENTS.walletRefunded, -sums.walletRefunded)}
      {row(MOVEMENTS.cashRefunded, -sums.cashRefunded)}
      <Row title={t("Net")}>
        <strong>{saleAmount(shop, sums.currency, sums.net)}</strong>
      </Row>
    </>
  );
}

/** Leaves out the lines that are zero. Unless `isSale`, the net amount and the awards always show. */
export function TakingsRows({ takings: { money, points }, isSale }: { takings: Takings; isSale?: boolean }): VNode {
  const shop = useShop();
  const currencies = money.length > 0 || isSale ? money : [noMoney(shop.currency?.code ?? null)];
  const shown = Object.entries(points).filter(([kind, units]) => units > 0n || (kind === "awarded" && !isSale));

  return (
    <>
      {currencies.map((sums) => (
        <MoneyRows sums={sums} />
      ))}
      {shown.map(([kind, units]) => (
        <Row title={MOVEMENTS[kind as SaleMovement["kind"]]}>{pointsAmount(shop, units)}</Row>
      ))}
    </>
  );
}
