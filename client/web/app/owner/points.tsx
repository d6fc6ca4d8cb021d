/** The earning rule, and the rate of the shop's points. */

import type { VNode } from "preact";
import type { Action } from "wmall";
import type { ExchangePosted } from "wmall/generated";
import { midnightMinute } from "../days.js";
import type { Session } from "../session.js";
import { useShop } from "../till/shop.js";
import { Await, Field, Page, Row, useLoad, useSession, type Ask, type Values } from "../ui.js";
import { POINT_DECIMALS, editable, number, t, time, typedAmount, typedOrZero } from "../words.js";
import { ActionForm, PRICE_DECIMALS } from "./shared.js";

const showPrice = (price: bigint, currency = "POINT"): string => `${number(price, PRICE_DECIMALS)} ${currency}`;

/** A price of one point. `currency` is the code of its foreign currency, if it has one. */
export type PostedPrice = ExchangePosted & { currency?: string };

/** Returns the price in force, followed by a change that is still to come, as the merchant has stated them. */
export async function postedPrices(session: Session, merchant: string): Promise<PostedPrice[]> {
  const { chain } = session;
  const converted = await chain.tableEntry("exchange.rates", merchant);
  if (!converted) return [];

  const { asset } = await session.pointsOf(merchant);
  const foreign = (await chain.pointCurrency()) && (await chain.tableEntry("exchange.foreign-rates", BigInt(asset)));
  const { current, next } = foreign?.rate ?? converted;
  const all = !next ? [current] : next.from_ms <= chain.now() ? [next] : [current, next];
  return all.map((posted) => ({ ...posted, currency: foreign?.currency }));
}

/** Returns the action that posts a price for as long as the chain allows. Posting the same price renews it. */
async function postPrice({ chain }: Session, merchant: string, price: bigint, currency?: string): Promise<Action> {
  const terms = { merchant, price, valid_for_ms: 1000n * (await chain.parameter("exchange.max_validity_s")) };
  return { exchange: currency ? { set_foreign_rate: { ...terms, currency } } : { set_rate: terms } };
}

/** Returns the choices of a currency field: POINT, whose value is empty, and the listed currencies. */
export function useCurrencyOptions(): [string, string][] {
  const { chain } = useSession();
  type Overview = { foreign: { currency: { code: string } }[] } | null;
  const { value } = useLoad(async () => ((await chain.pointCurrency()) && (await chain.query("currencies", "overview"))) as Overview);
  return [["", "POINT"], ...(value?.foreign ?? []).map(({ currency: { code } }): [string, string] => [code, code])];
}

/** Needs the main key. */
export function RateForm({ merchant, current, onDone }: { merchant: string; current?: PostedPrice; onDone: () => void }): VNode {
  const session = useSession();
  const currencies = useCurrencyOptions();
  const hasChoice = currencies.length > 1;

  const setRate = async (values: Values, ask: Ask): Promise<Action> => {
    const price = typedAmount(values.price, PRICE_DECIMALS);
    const currency = (hasChoice ? values.currency : current?.currency) || undefined;
    if (price !== current?.price || currency !== current.currency) {
      const maxChange = Number(await session.chain.parameter("exchange.max_change_bps")) / 100;
      ask(
        t("100 points will be worth {0}. A rate can change by only {1}% a day. Is it right?", showPrice(100n * price, currency), maxChange),
      );
    }

    return postPrice(session, merchant, price, currency);
  };

  return (
    <ActionForm button={t("Post the rate")} action={setRate} onDone={onDone}>
      <Field
        name="price"
        kind="amount"
        label={hasChoice ? t("Price of one point") : t("The value of one point, in POINT")}
        value={current ? editable(current.price, PRICE_DECIMALS) : "0.01"}
        hint={current ? t("A change starts after a delay. Earning rule and rate shows when.") : undefined}
      />
      {hasChoice && <Field name="currency" label={t("Currency")} options={currencies} value={current?.currency} />}
    </ActionForm>
  );
}

export function PointsSettings(): VNode {
  const session = useSession();
  const merchant = session.account;
  const { settings, reopen } = useShop();
  const prices = useLoad(() => postedPrices(session, merchant));
  const zones = [...new Set([settings.time_zone, ...Intl.supportedValuesOf("timeZone")])].sort();

  const saveRule = ({ per, usual, zone }: Values): Action => {
    const changed = {
      amount_per_point: typedOrZero(per, POINT_DECIMALS),
      usual_max_amount: typedAmount(usual, POINT_DECIMALS),
      time_zone: zone,
      day_start_minute: midnightMinute(session.chain.now(), zone),
    };
    return { members: { set_till_settings: { merchant, settings: changed } } };
  };

  return (
    <Page title={t("Earning rule and rate")} back="#more">
      <ActionForm button={t("Save the rule")} action={saveRule} onDone={reopen}>
        <Field
          name="per"
          kind="amount"
          label={t("The amount that earns one point")}
          value={settings.amount_per_point ? editable(settings.amount_per_point) : "1.00"}
          hint={t("For tills and uploaded sales. With 2.00, a sale of 25.00 earns 12 points.")}
        />
        <Field
          name="usual"
          kind="amount"
          label={t("Tills ask before a sale above")}
          value={editable(settings.usual_max_amount)}
        />
        <Field
          name="zone"
          label={t("Time zone")}
          value={settings.time_zone}
          options={zones.map((zone) => [zone, zone])}
          hint={t("The shop's day ends at midnight there.")}
        />
      </ActionForm>
      <h2>{t("Rate")}</h2>
      <Await of={prices}>
        {(all) => (
          <>
            <div class="card list">
              {all.map(({ price, currency, from_ms, until_ms }) => (
                <Row
                  title={showPrice(price, currency)}
                  note={`${time(from_ms, settings.time_zone)} – ${time(until_ms, settings.time_zone)}`}
                />
              ))}
            </div>
            {(all.length === 1 ? all : []).map(({ price, currency }) => (
              <ActionForm
                button={t("Renew the rate")}
                action={() => postPrice(session, merchant, price, currency)}
                onDone={prices.reload}
              />
            ))}
            <a class="button quiet" href="#main-key">
              {t("Change it with the main key")}
            </a>
          </>
        )}
      </Await>
    </Page>
  );
}
