/** Issues and ends coupons for online orders. */

import type { VNode } from "preact";
import type { Action, Currency } from "wmall";
import { priceAction } from "wmall/currencies";
import { addDays, dateAt, startOf } from "../days.js";
import type { Session } from "../session.js";
import { useShop } from "../till/shop.js";
import { Await, Field, List, Page, Row, useLoad, useSession, type Ask, type Values } from "../ui.js";
import { POINT_DECIMALS, inCurrency, moneyIn, t, typedAmount, typedOrZero } from "../words.js";
import { ActionForm, queryPrices } from "./shared.js";

const MAX_PAGES = 20;

interface IssuedCoupon {
  coupon: { code: string; discount: { amount: string } | { share: number }; until_ms: number };
  uses: number;
}

async function runningCoupons(session: Session, currency?: Currency): Promise<IssuedCoupon[]> {
  const all: IssuedCoupon[] = [];
  for (let pages = 0; pages < MAX_PAGES; pages++) {
    const page = await queryPrices<IssuedCoupon[]>(session, currency, {
      coupons: { merchant: session.account, after: all.at(-1)?.coupon.code ?? null },
    });
    if (page.length === 0) break;
    all.push(...page);
  }

  return all.filter(({ coupon }) => coupon.until_ms > session.chain.now());
}

const showDiscount = (discount: { amount: string | bigint } | { share: number }, currency?: Currency): string =>
  "share" in discount ? `${discount.share / 100}%` : moneyIn(currency, BigInt(discount.amount));

export function Coupons(): VNode {
  const session = useSession();
  const merchant = session.account;
  const { settings, currency } = useShop();
  const zone = settings.time_zone;
  const coupons = useLoad(() => runningCoupons(session, currency), [currency?.code], 10_000);

  const issue = ({ code, kind, amount, minimum, last, uses, each }: Values, ask: Ask): Action => {
    const discount =
      kind === "share" ? { share: Number(typedAmount(amount, 2)) } : { amount: typedAmount(amount, POINT_DECIMALS) };
    const limitOf = (text: string): number | null => (text ? Number(typedAmount(text, 0)) : null);
    const coupon = {
      code,
      discount,
      min_total: typedOrZero(minimum, POINT_DECIMALS),
      from_ms: 0n,
      until_ms: BigInt(startOf(addDays(last, 1), zone)),
      max_uses: limitOf(uses),
      per_buyer: limitOf(each),
    };

    ask(t("Anyone who knows the code gets {0} off. Continue?", showDiscount(discount, currency)));
    return priceAction(merchant, currency?.code ?? null, { coupon });
  };

  return (
    <Page title={t("Coupons")} back="#more">
      <Await of={coupons}>
        {(all) => (
          <List empty={t("Nothing yet.")}>
            {all.map(({ coupon: { code, discount, until_ms }, uses }) => (
              <Row
                key={code}
                title={`${code} · −${showDiscount(discount, currency)}`}
                note={t("Until {0}. Uses: {1}", dateAt(Math.min(until_ms - 1, Date.UTC(9999)), zone), uses)}
              >
                <ActionForm
                  isMinor
                  button={t("End it")}
                  action={() => ({ mall: { end_coupon: { merchant, code } } })}
                  onDone={coupons.reload}
                />
              </Row>
            ))}
          </List>
        )}
      </Await>
      <ActionForm button={t("Issue the coupon")} action={issue} onDone={coupons.reload}>
        <Field name="code" label={t("Coupon code")} hint={t("Up to 32 letters, or 10 Chinese characters.")} />
        <div class="pair">
          <Field name="amount" label={t("Discount")} />
          <Field
            name="kind"
            label={t("Unit")}
            options={[
              ["share", t("% off")],
              ["amount", currency ? t("{0} off", currency.code) : t("POINT off")],
            ]}
          />
        </div>
        <Field name="last" kind="date" label={t("Last day")} value={addDays(dateAt(session.chain.now(), zone), 30)} />
        <Field name="minimum" isOptional label={currency ? inCurrency(t("Minimum"), currency) : t("Smallest order, in POINT")} />
        <div class="pair">
          <Field name="uses" isOptional label={t("Uses in all")} value="100" />
          <Field name="each" isOptional label={t("Per customer")} value="1" />
        </div>
      </ActionForm>
    </Page>
  );
}
