/** Shows what is left of this device's daily limits. */

import type { VNode } from "preact";
import type { LimitsLeft } from "wmall";
import { Row, useLoad } from "../ui.js";
import { money, number, t } from "../words.js";
import { useShop } from "./shop.js";
import { pointsAmount } from "./takings.js";

const REFRESH_MS = 5000;

/** Returns null while the limits are unknown, such as without a connection. */
function useLimits(): LimitsLeft | null {
  const { till } = useShop();
  const { value, error } = useLoad(() => till.limitsLeft(), [], REFRESH_MS);
  return error ? null : (value ?? null);
}

export function PointsLeft(): VNode | null {
  const { points } = useShop();
  const left = useLimits();
  return left && <small class="left">{t("{0} points left today", number(left.points, points.decimals))}</small>;
}

export function Limits(): VNode | null {
  const shop = useShop();
  const left = useLimits();
  return (
    left && (
      <div class="card list">
        <Row title={t("Points left today")}>{pointsAmount(shop, left.points)}</Row>
        {shop.hasStaffRefunds && <Row title={t("Refunds left today")}>{money(left.amount)}</Row>}
      </div>
    )
  );
}
