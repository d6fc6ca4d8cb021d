/** A member's card: its balance, redemptions, and the link to a wallet. */

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { AddressField } from "../scanner.js";
import { quantity, typedAddress } from "../session.js";
import { Await, Field, Form, Page, Row, link, useLoad, useSession, type Ask, type Values } from "../ui.js";
import { number, t, typedAmount } from "../words.js";
import { Keypad } from "./keypad.js";
import { rememberReference, saleReference } from "./references.js";
import { EntryForm, Recorded, checkedReference, plausibleAmount, typedMember } from "./shared.js";
import { LoadSecret, useShop } from "./shop.js";

function Card({ member }: { member: string }): VNode {
  const { key } = useSession();
  const shop = useShop();
  const { till, points, secret } = shop;
  const [isOffered, setOffered] = useState(false);
  const card = useLoad(() => till.lookUp(member));
  const check = async (values: Values, ask: Ask): Promise<Values> => {
    plausibleAmount(shop, values.amount, true, ask);
    return { ...values, reference: saleReference(shop, checkedReference(values.reference)).unique };
  };
  const redeem = async ({ amount, reference }: Values): Promise<VNode> => {
    const units = typedAmount(amount, points.decimals);
    rememberReference(reference, till.chain.now());
    const { isRepeat } = await till.redeem(reference, units, member);
    card.reload();
    return <Recorded isRepeat={isRepeat} title={t("Redeemed")} amount={quantity(points, units)} />;
  };
  const offer = async ({ account }: Values): Promise<void> => {
    const id = await till.chain.member(points.asset, member, secret ?? key.memberSecret());
    await till.chain.execute(key, {
      points: { offer_link: { merchant: till.program.merchant, member: id, account: typedAddress(account) } },
    });
    setOffered(true);
  };
  return (
    <Await of={card}>
      {({ balance, pending, debt, account }) => (
        <>
          <div class="hero">
            <p>{t("Member {0}", member)}</p>
            <strong class="figure">{number(balance, points.decimals)}</strong>
            {!account && balance + pending + debt === 0n && <p>{t("No points yet. Check the number.")}</p>}
            {account && <p>{t("This member's points go to a wallet. Redeem them under Charge.")}</p>}
          </div>
          {pending > 0n && <Row title={t("Available after the return period")}>{number(pending, points.decimals)}</Row>}
          {debt > 0n && <Row title={t("Owed after refunds")}>{number(debt, points.decimals)}</Row>}
          <EntryForm name={`redeem.${encodeURIComponent(member)}`} button={t("Redeem")} check={check} submit={redeem}>
            <Keypad>
              <Field name="amount" kind="keypad" label={t("Points")} />
            </Keypad>
          </EntryForm>
          <a class="button" href={link("award", { customer: member })}>
            {t("Award points")}
          </a>
          {!account && (
            <details>
              <summary>{t("Link to a wallet")}</summary>
              {isOffered ? (
                <p>{t("The customer now confirms in the wallet.")}</p>
              ) : (
                <Form isMinor button={t("Offer the link")} submit={offer}>
                  <AddressField
                    name="account"
                    label={t("Their wallet's address")}
                    hint={t("Check who the customer is: the wallet gets all the card's points.")}
                  />
                </Form>
              )}
            </details>
          )}
        </>
      )}
    </Await>
  );
}

export function Members({ params: { member } }: { params: Values }): VNode {
  const shop = useShop();
  return (
    <Page title={t("Cards")} back={member && "#members"}>
      {!shop.secret ? (
        <LoadSecret />
      ) : member ? (
        <Card member={member} />
      ) : (
        <Form
          button={t("Look up")}
          submit={(values) => location.assign(link("members", { member: typedMember(shop, values.member) }))}
        >
          <Field name="member" label={t("Member number")} />
        </Form>
      )}
    </Page>
  );
}
