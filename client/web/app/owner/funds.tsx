/** The forms that spend from the shop's main account. */

import { x25519 } from "@noble/curves/ed25519.js";
import type { VNode } from "preact";
import type { Action } from "wmall";
import type { MallShop } from "wmall/generated";
import { withdrawalFee } from "wmall/rules";
import { AddressField } from "../scanner.js";
import { quantity, typedAddress } from "../session.js";
import { Field, useLoad, useSession, type Ask, type Values } from "../ui.js";
import { POINT_DECIMALS, editable, money, short, t, typedAmount, typedOrZero } from "../words.js";
import { ActionForm } from "./shared.js";

type Done = { onDone: () => void };

export function DepositForm({ amount, onDone }: Done & { amount?: string }): VNode {
  const merchant = useSession().account;
  const deposit = (values: Values, ask: Ask, reference: string): Action => {
    const units = typedAmount(values.amount, POINT_DECIMALS);
    ask(t("Pay {0} into the deposit?", money(units)));
    return { settlement: { deposit: { merchant, units, reference } } };
  };
  return (
    <ActionForm button={t("Pay the deposit")} action={deposit} keepAs="deposit" onDone={onDone}>
      <Field
        name="amount"
        kind="amount"
        label={t("Amount in POINT")}
        value={amount}
        hint={t("It pays for your points when customers spend them.")}
      />
    </ActionForm>
  );
}

export function OpenShopForm({ shop, decimals, onDone }: Done & { shop: MallShop | null; decimals: number }): VNode {
  const { chain, key, config } = useSession();
  const bucket = shop?.terms.address_bucket || config.shop_bucket;
  const deliveries: [string, string][] = bucket ? [[bucket, t("We ship to the buyer's address")]] : [];

  const open = async (values: Values, ask: Ask): Promise<Action> => {
    const missing = (await chain.parameter("mall.stake")) - (shop?.stake ?? 0n);
    if (missing > 0n) ask(t("An online shop locks a stake of {0}. Continue?", money(missing)));

    const terms = {
      address_key: x25519.getPublicKey(key.addressSecret()),
      address_bucket: values.bucket,
      referral_bps: shop?.terms.referral_bps ?? 0,
      earn: typedOrZero(values.earn, decimals),
    };
    return { mall: { open: terms } };
  };

  return (
    <ActionForm button={shop?.is_open ? t("Save") : t("Open the online shop")} action={open} onDone={onDone}>
      <Field
        name="bucket"
        label={t("Delivery")}
        value={shop?.terms.address_bucket}
        options={[...deliveries, ["", t("We need no address")]]}
      />
      <Field
        name="earn"
        kind="amount"
        label={t("Points for each POINT of an online order")}
        value={shop ? editable(shop.terms.earn, decimals) : "1"}
      />
    </ActionForm>
  );
}

export function TransferForm({ to, onDone }: Done & { to: string }): VNode {
  const session = useSession();
  const holdings = useLoad(() => session.holdings()).value ?? [];

  const transfer = async (values: Values, ask: Ask, reference: string): Promise<Action> => {
    const points = await session.points(Number(values.asset));
    const units = typedAmount(values.amount, points.decimals);
    const recipient = typedAddress(values.to);

    ask(t("Send {0} to {1}?", quantity(points, units), short(recipient)));
    return { payments: { transfer: { asset: points.asset, to: recipient, units, note: { memo: "", reference } } } };
  };

  return (
    <ActionForm button={t("Send")} action={transfer} keepAs="transfer" onDone={onDone}>
      <AddressField
        name="to"
        label={t("Address")}
        value={to}
        hint={t("A key pays network fees from its own account. Keep little there: it is lost with the device.")}
      />
      <Field name="asset" label={t("Take from")} options={holdings.map(({ asset, name }) => [String(asset), name])} />
      <Field name="amount" kind="amount" label={t("Amount")} />
    </ActionForm>
  );
}

export function WithdrawForm({ onDone }: Done): VNode {
  const session = useSession();
  const gateways = useLoad(() => session.members("gateway")).value ?? [];

  const withdraw = async ({ gateway, amount, reference }: Values, ask: Ask): Promise<Action> => {
    const units = typedAmount(amount, POINT_DECIMALS);
    const fee = withdrawalFee(units, await session.chain.parameter("reserve.withdrawal_fee_bps"));

    const question = t("Withdraw {0} through {1}, for a fee of {2}?", money(units), await session.name(gateway), money(fee));
    ask(question + (await session.foreignPayout(gateway, units)));
    return { reserve: { withdraw: { gateway, units, reference } } };
  };

  return (
    <ActionForm button={t("Withdraw")} action={withdraw} onDone={onDone}>
      <Field name="amount" kind="amount" label={t("Amount in POINT")} />
      <Field name="gateway" label={t("Provider")} options={gateways} />
      <Field
        name="reference"
        label={t("Withdrawal code")}
        hint={t("The provider gives you this code when you tell it your bank details.")}
      />
    </ActionForm>
  );
}
