/** Awards, members and refunds. */

import { equalBytes } from "@noble/curves/utils.js";
import type { VNode } from "preact";
import { useRef, useState } from "preact/hooks";
import { MemberSecret, WmallError, codeLink, type Executed } from "wmall";
import { AddressField } from "../scanner.js";
import { quantity, typedAddress } from "../session.js";
import { save } from "../storage.js";
import { Await, Code, Field, Form, Page, Row, link, useLoad, useSession, type Values } from "../ui.js";
import { seal } from "../vault.js";
import { Notice, POINT_DECIMALS, number, t, typedAmount } from "../words.js";
import { EntryForm, Recorded, typedMember, useShop } from "./shared.js";

export function Award({ params }: { params: Values }): VNode {
  const shop = useShop();
  const { till, points } = shop;
  const submit = async ({ amount, customer, reference }: Values): Promise<VNode> => {
    const units = typedAmount(amount, points.decimals);
    if (customer) {
      // A long text is an address too, whose first letters may have been lost.
      const to = /wmall1|.{50}/i.test(customer) ? { account: typedAddress(customer) } : { member: typedMember(shop, customer) };
      return (
        <Recorded
          isRepeat={(await till.award(reference, units, to)).isRepeat}
          title={t("Awarded")}
          amount={quantity(points, units)}
        />
      );
    }
    const isRepeat = !!(await till.chain.query("points", { entry: { merchant: till.program.merchant, reference } }));
    const code = codeLink(location.origin, till.chain.chainId, await till.voucher(reference, units));
    return (
      <>
        <div class="card centre">
          <h2>{t("Scan to collect")}</h2>
          <strong class="figure">{quantity(points, units)}</strong>
          <Code text={code} />
          <small>{reference}</small>
          {isRepeat && <p class="alert">{t("This receipt already had this code. It can be collected once.")}</p>}
        </div>
        <button onClick={() => print()}>{t("Print")}</button>
      </>
    );
  };
  return (
    <Page title={t("Award points")}>
      <EntryForm name="award" button={t("Award points")} reference={params.reference} submit={submit}>
        <Field name="amount" kind="amount" label={t("Points")} />
        <AddressField
          name="customer"
          isOptional
          value={params.customer}
          label={t("Member number or wallet")}
          hint={t("Leave it empty to get a code that the customer scans.")}
        />
      </EntryForm>
    </Page>
  );
}

function LoadSecret(): VNode {
  const { seed } = useSession();
  const { till, reopen } = useShop();
  const input = useRef<HTMLInputElement>(null);
  const submit = async (): Promise<void> => {
    const file = new Uint8Array((await input.current?.files?.[0].slice(0, 4096).arrayBuffer()) ?? new ArrayBuffer(0));
    const secret = await Promise.resolve(file)
      .then(MemberSecret.parse)
      .catch(() => null);
    if (!secret || !equalBytes(secret.fingerprint, till.program.fingerprint))
      throw new Notice(t("This file is not the shop's current member secret."));
    save("secret", await seal(seed, file));
    reopen();
  };
  return (
    <Form button={t("Continue")} submit={submit}>
      <label class="field">
        <span>{t("The shop's member secret")}</span>
        <input type="file" name="secret" ref={input} required />
        <small>{t("The owner saves this file with: wmall points secret")}</small>
      </label>
    </Form>
  );
}

function Card({ member }: { member: string }): VNode {
  const { key } = useSession();
  const { till, points, secret } = useShop();
  const [isOffered, setOffered] = useState(false);
  const card = useLoad(() => till.lookUp(member));
  const redeem = async ({ amount, reference }: Values): Promise<VNode> => {
    const units = typedAmount(amount, points.decimals);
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
          <EntryForm name={`redeem.${encodeURIComponent(member)}`} button={t("Redeem")} submit={redeem}>
            <Field name="amount" kind="amount" label={t("Points")} />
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
    <Page title={t("Members")} back={member && "#members"}>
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

/** With `kind`, refunds a paid bill. Otherwise takes back the points of a sale. */
export function Refund({ params }: { params: Values }): VNode {
  const { till, points } = useShop();
  const [credited, setCredited] = useState<VNode>();
  const outcome = (title: string, done: Executed): VNode => {
    const moved = done.events.flatMap((event) =>
      "points" in event && "recorded" in event.points ? [quantity(points, event.points.recorded.units)] : [],
    );
    return <Recorded isRepeat={done.isRepeat} title={title} amount={moved[0] ?? ""} />;
  };
  const reverse = async ({ sale, amount, reference }: Values): Promise<VNode> =>
    outcome(t("Taken back"), await till.refund(reference, sale, amount ? typedAmount(amount, points.decimals) : null));
  const show = (done: Executed | null): void => {
    if (!done) throw new Notice(t("This payment was refunded before. To give more, award points."));
    const isPending = !done.isRepeat && !done.events.some((event) => "ledger" in event && "issue" in event.ledger);
    setCredited(
      <>
        {outcome(t("Refunded"), done)}
        <p class="hint">{t("If the sale has earned points, take them back separately.")}</p>
        {isPending && <p class="hint">{t("The points wait for the return period, or repay an earlier refund.")}</p>}
      </>,
    );
  };
  const credit = async ({ sale, paid, amount }: Values): Promise<void> => {
    const in_points = params.kind === "points";
    const [units, refunded] = [paid, amount || paid].map((text) =>
      typedAmount(text, in_points ? points.decimals : POINT_DECIMALS),
    );
    if (refunded > units) throw new Notice(t("A refund cannot exceed its payment."));
    const done = await till
      .refundPayment({ merchant: till.program.merchant, reference: sale, units, in_points }, refunded)
      .catch((error: unknown) => {
        throw error instanceof WmallError && error.code === "not_found"
          ? new Notice(t("No payment has this receipt number and amount."))
          : error;
      });
    show(done);
  };
  const kinds = [
    ["", t("An award")],
    ["money", t("A payment")],
    ["points", t("A wallet's redemption")],
    ["card", t("A card's redemption")],
  ];
  const sale = <Field name="sale" label={t("Receipt number of the sale")} value={params.sale} />;
  return (
    <Page title={t("Refund")}>
      <div class="chips">
        {kinds.map(([kind, label]) => (
          <a class="chip" aria-current={kind === (params.kind ?? "")} href={link("refund", { kind, sale: params.sale ?? "" })}>
            {label}
          </a>
        ))}
      </div>
      {credited ??
        (params.kind === "card" ? (
          <Form
            button={t("Confirm")}
            submit={(values) =>
              till.refundRedemption(values.sale).then(
                (done) => show(done.isRepeat ? null : done),
                (error: WmallError) => {
                  throw error.code === "not_found" ? new Notice(t("The shop has no points for this receipt number.")) : error;
                },
              )
            }
          >
            {sale}
          </Form>
        ) : params.kind ? (
          <Form button={t("Confirm")} submit={credit}>
            {sale}
            <Field name="paid" kind="amount" label={t("Amount paid")} value={params.paid} />
            <Field
              name="amount"
              kind="amount"
              isOptional
              label={t("Refund only")}
              hint={t("The customer gets the value in our points. A payment is refunded once.")}
            />
          </Form>
        ) : (
          <EntryForm name="refund" button={t("Confirm")} submit={reverse}>
            {sale}
            <Field
              name="amount"
              kind="amount"
              isOptional
              label={t("Points")}
              hint={t("Leave it empty to take back all of the sale's points.")}
            />
          </EntryForm>
        ))}
    </Page>
  );
}
