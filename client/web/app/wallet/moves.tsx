/** Giving, converting and withdrawing: a form, and then its review. */

import type { ComponentChildren, VNode } from "preact";
import { useState } from "preact/hooks";
import type { ExchangeAct } from "wmall/generated";
import { lowestProceeds, withdrawalFee } from "wmall/rules";
import { AddressField } from "../scanner.js";
import { newReference, quantity, typedAddress, type Holding } from "../session.js";
import { Await, Field, Form, Page, useLoad, useSession, type Values } from "../ui.js";
import { Notice, POINT_DECIMALS, money, t, typedAmount } from "../words.js";
import { Confirm } from "./payments.js";
import type { Payment } from "./pending.js";

type Reviewed = Payment & { note?: string };

function Move({
  title,
  role,
  prepare,
  children,
}: {
  title: string;
  role?: string;
  prepare: (values: Values) => Promise<Reviewed>;
  children: (owned: Holding[], members: [string, string][]) => ComponentChildren;
}): VNode {
  const session = useSession();
  const [payment, setPayment] = useState<Reviewed>();
  const choices = useLoad(() => Promise.all([session.holdings(), role ? session.members(role) : []]));
  return (
    <Page title={title} back="#">
      <div hidden={!!payment}>
        <Await of={choices}>
          {([owned, members]) =>
            owned.length ? (
              <Form button={t("Continue")} submit={async (values) => setPayment(await prepare(values))}>
                {children(owned, members)}
              </Form>
            ) : (
              <p class="card empty">{t("No points yet. Scan the code on a receipt to collect some.")}</p>
            )
          }
        </Await>
      </div>
      {payment && (
        <>
          <div class="card centre">
            <p>{payment.title}</p>
            <strong class="figure">{payment.amount}</strong>
            <p class="hint">{payment.note}</p>
          </div>
          <Confirm button={t("Confirm")} payment={payment} />
          <button class="quiet" onClick={() => setPayment(undefined)}>
            {t("Change it")}
          </button>
        </>
      )}
    </Page>
  );
}

const options = (owned: Holding[]): [string, string][] => owned.map((one) => [String(one.asset), quantity(one, one.units)]);

/** The parameters can be those of a local wallet's payment request. */
export function Give({ params }: { params: Values }): VNode {
  const session = useSession();
  const prepare = async (values: Values): Promise<Reviewed> => {
    const to = typedAddress(values.to);
    if (to === session.key.address) throw new Notice(t("This is your own wallet."));
    const points = await session.points(
      /^\d+$/.test(values.asset) ? Number(values.asset) : (await session.chain.asset(values.asset)).id,
    );
    const units = typedAmount(values.amount, points.decimals);
    const reference = params.reference || newReference();
    const action = { payments: { transfer: { asset: points.asset, to, units, note: { memo: params.memo ?? "", reference } } } };
    return {
      action,
      reference,
      title: t("To {0}", await session.name(to)),
      amount: quantity(points, units),
      note: `${params.memo ?? ""} ${to}`,
    };
  };
  return (
    <Move title={t("Give")} prepare={prepare}>
      {(owned) => (
        <>
          <AddressField name="to" label={t("Their wallet's address")} value={params.to} />
          <Field name="asset" label={t("Take from")} options={params.asset ? [[params.asset, params.asset]] : options(owned)} />
          <Field name="amount" kind="amount" label={t("Amount")} value={params.amount} />
        </>
      )}
    </Move>
  );
}

export function Convert(): VNode {
  const session = useSession();
  const prepare = async (values: Values): Promise<Reviewed> => {
    const source = await session.points(Number(values.asset));
    const target = await (values.to ? session.pointsOf(values.to) : session.points(await session.moneyAsset()));
    if (source.asset === target.asset) throw new Notice(t("Choose two different kinds of points."));
    const from = source.merchant;
    const to = target.merchant;
    const given = typedAmount(values.amount, source.decimals);
    const quote = async (units: bigint): Promise<bigint> =>
      BigInt((await session.query<string | null>("exchange", { quote: { from, to, units, at_ms: session.chain.now() } })) ?? 0);
    // A purchase is quoted by its points, so the price of many gives the number that the POINT buys.
    const many = 10n ** BigInt(target.decimals + 8);
    const quoted = await quote(from ? given : many);
    const received = from || quoted === 0n ? quoted : (given * many) / quoted;
    const reference = newReference();
    const sale = { units: given, limit: lowestProceeds(received), reference };
    const exchange: ExchangeAct = from
      ? to
        ? { convert: { from, to, ...sale } }
        : { sell: { merchant: from, ...sale } }
      : { buy: { merchant: values.to, units: received, limit: given, reference } };
    return {
      action: { exchange },
      reference,
      title: t("In exchange for {0}", quantity(source, given)),
      amount: quantity(target, received),
      note: t("You get at least {0}. Any change stays in your wallet as POINT.", quantity(target, from ? sale.limit : received)),
    };
  };
  return (
    <Move title={t("Convert")} role="merchant" prepare={prepare}>
      {(owned, shops) => (
        <>
          <Field
            name="asset"
            label={t("Take from")}
            options={options(owned.filter(({ merchant, isMoney }) => merchant || isMoney))}
          />
          <Field name="amount" kind="amount" label={t("Amount")} />
          <Field name="to" label={t("Into")} options={[["", "POINT"], ...shops]} />
        </>
      )}
    </Move>
  );
}

export function Withdraw(): VNode {
  const session = useSession();
  const prepare = async ({ gateway, amount, reference }: Values): Promise<Reviewed> => {
    const units = typedAmount(amount, POINT_DECIMALS);
    if (await session.query("payments", { reference: { sender: session.key.address, reference } }))
      throw new Notice(t("You have used this code before. Ask the provider for a new one."));
    const fee = withdrawalFee(units, await session.chain.parameter("reserve.withdrawal_fee_bps"));
    const note = t("The fee is {0}. If the provider does not pay in time, you get both back.", money(fee));
    return {
      action: { reserve: { withdraw: { gateway, units, reference } } },
      reference,
      title: t("Withdrawal through {0}", await session.name(gateway)),
      amount: money(units),
      note: note + (await session.foreignPayout(gateway, units)),
    };
  };
  return (
    <Move title={t("Withdraw")} role="gateway" prepare={prepare}>
      {(owned, gateways) => (
        <>
          <Field
            name="amount"
            kind="amount"
            label={t("Amount in POINT")}
            hint={t(
              "You have {0}. Convert points into POINT to withdraw more.",
              money(owned.find(({ isMoney }) => isMoney)?.units ?? 0n),
            )}
          />
          <Field name="gateway" label={t("Provider")} options={gateways} />
          <Field
            name="reference"
            label={t("Withdrawal code")}
            hint={t("The provider gives you this code when you tell it your bank details.")}
          />
        </>
      )}
    </Move>
  );
}
