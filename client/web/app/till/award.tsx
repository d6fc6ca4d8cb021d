/** Awards points for a sale, with or without a connection. */

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { codeLink } from "wmall";
import { sleep } from "wmall/rpc";
import { receiptOf } from "wmall/sales";
import { AddressField } from "../scanner.js";
import { addressOf, quantity, typedAddress } from "../session.js";
import { load, save } from "../storage.js";
import { Code, Field, Form, Outcome, Page, Row, useEvent, useSession, type Ask, type Values } from "../ui.js";
import { Notice, POINT_DECIMALS, editable, inCurrency, isConnectionError, t, typedAmount, typedOrZero } from "../words.js";
import { enqueueCash } from "./cash.js";
import { Keypad } from "./keypad.js";
import { PointsLeft } from "./limits.js";
import { enqueue, queueName, queuedAwards, type QueuedAward } from "./queue.js";
import { paidByWallet, rememberReference, saleReference } from "./references.js";
import { EntryForm, Recorded, checkedReference, plausibleAmount, typedMember } from "./shared.js";
import { useShop, type Shop } from "./shop.js";

/** How long a customer waits for a check before the till goes on as if it were offline. */
const CHECK_TIMEOUT_MS = 8000;

/** Returns a read's result, or undefined if there is no connection. */
function unlessOffline<T>(read: Promise<T>): Promise<T | void> {
  const answered = read.catch((error: unknown) => {
    if (!isConnectionError(error)) throw error;
  });
  return Promise.race([answered, sleep(CHECK_TIMEOUT_MS)]);
}

function recipientOf(shop: Shop, customer: string): QueuedAward["to"] {
  if (!customer) return null;

  // A link or a long text is no member number. It may be an address that has lost its first letters.
  return /wmall1|:\/\/|^[^@]{50,}$/i.test(customer)
    ? { account: typedAddress(customer) }
    : { member: typedMember(shop, customer) };
}

/** Returns the points that a typed amount earns, or an empty text. */
function earnedBy({ till, points, settings }: Shop, total = ""): string {
  try {
    return editable(till.pointsFor(typedAmount(total, POINT_DECIMALS), settings.amount_per_point), points.decimals);
  } catch {
    return "";
  }
}

/** Whether a recipient is a member of the consortium or one of this shop's tills. Other wallets are private. */
async function isShopAccount({ till: { chain, program } }: Shop, to: QueuedAward["to"]): Promise<boolean> {
  if (!to || !("account" in to)) return false;

  const [member, staff] = await Promise.all([
    chain.query("members", { member: to.account }),
    chain.query("members", { staff: program.merchant }) as Promise<{ account: string }[]>,
  ]);
  return !!member || staff.some(({ account }) => addressOf(account) === to.account);
}

/** Asks about anything unusual, and returns the values with a reference that no other sale has. */
async function checkAward(shop: Shop, ownAddress: string, values: Values, ask: Ask): Promise<Values> {
  const { till } = shop;
  const { merchant } = till.program;
  const reference = checkedReference(values.reference);
  const to = recipientOf(shop, values.customer);
  if (to && "account" in to && [merchant, ownAddress].includes(to.account))
    throw new Notice(t("This is the shop's own code. Scan the customer's."));
  plausibleAmount(shop, values.amount, true, ask);

  const { unique, isKnown, isAwardedElsewhere } = saleReference(shop, reference);
  const askIfAnotherSale = (): void => ask(t("Receipt {0} has already earned points. Is this another sale?", receiptOf(reference)));
  if (isAwardedElsewhere) askIfAnotherSale();

  const isTaken = async (candidate: string): Promise<boolean> =>
    !!(await till.chain.query("points", { entry: { merchant, reference: candidate } }));
  const member = to && "member" in to ? to.member : null;
  const found = await unlessOffline(
    Promise.all([isTaken(reference), isTaken(unique), member ? till.lookUp(member) : null, isShopAccount(shop, to)]),
  );
  if (!found) {
    if (member) ask(t("Member {0} cannot be checked without a connection. Is the number right?", member));
    return { ...values, reference: unique, offline: "yes" };
  }

  const [isReceiptTaken, isRepeat, card, isShop] = found;
  if (isShop) ask(t("This code belongs to a shop or a till, not to a customer. Is it right?"));
  if (member && card && !Object.values(card).some(Boolean)) ask(t("Member {0} has no points here. Is the number right?", member));
  if (isRepeat) return { ...values, reference: unique, repeat: "yes" };
  if (isReceiptTaken && !isKnown) askIfAnotherSale();

  return isReceiptTaken || isKnown ? { ...values, reference: unique } : values;
}

function AwardOutcome({ award, isRepeat }: { award: QueuedAward; isRepeat: boolean }): VNode {
  const { till, points } = useShop();
  useEvent("storage");
  const queued = load<QueuedAward>(queueName(award));
  const amount = quantity(points, award.units);
  const delay = queued?.isDelayed && <p>{t("Saved on this till. It is sent when the connection returns.")}</p>;

  if (queued?.problem)
    return (
      <Outcome kind="failed" title={t("Not awarded")}>
        <p>{queued.problem}</p>
      </Outcome>
    );
  if (queued && (award.to || !delay))
    return (
      <Outcome kind="waiting" title={amount}>
        {delay}
      </Outcome>
    );
  if (award.to) return <Recorded isRepeat={isRepeat} title={t("Awarded")} amount={amount} />;

  return (
    <>
      <div class="card centre">
        <h2>{t("Scan to collect")}</h2>
        <strong class="figure">{amount}</strong>
        <Code text={codeLink(location.origin, till.chain.chainId, till.voucherCode(award.reference, award.units))} />
        <small>{receiptOf(award.reference)}</small>
        {delay}
        {isRepeat && <p class="alert">{t("This receipt already had this code. It can be collected once.")}</p>}
      </div>
      <button onClick={() => print()}>{t("Print")}</button>
    </>
  );
}

/** Shows how many awards wait for a connection, and each one that the ledger has rejected. */
export function QueuedAwards(): VNode {
  const { till, points } = useShop();
  useEvent("storage");
  const [retried, setRetried] = useState<QueuedAward[]>([]);
  const all = queuedAwards(till);
  const waiting = all.filter(({ isDelayed, problem }) => isDelayed && !problem).length;
  const retriedBesides = (award: QueuedAward): QueuedAward[] => retried.filter(({ reference }) => reference !== award.reference);
  const discard = (award: QueuedAward, ask: Ask): void => {
    ask(t("The customer will not get these points. Discard them?"));
    setRetried(retriedBesides(award));
    save(queueName(award), null);
  };
  const retry = (award: QueuedAward): void => {
    enqueue(till, award);
    setRetried([...retriedBesides(award), award]);
  };

  return (
    <>
      {retried
        .filter((award) => !load<QueuedAward>(queueName(award))?.problem)
        .map((award) => (
          <AwardOutcome key={award.reference} award={award} isRepeat={false} />
        ))}
      {waiting > 0 && <p class="card attention">{t("Awards waiting for a connection: {0}", waiting)}</p>}
      {all
        .filter(({ problem }) => problem)
        .map((award) => (
          <div key={award.reference} class="card stack attention">
            <Row title={`${t("Not awarded")} · ${receiptOf(award.reference)}`} note={award.problem}>
              {quantity(points, award.units)}
            </Row>
            <Form isMinor button={t("Try again")} submit={() => retry(award)} />
            <Form isMinor button={t("Discard")} submit={(_, ask) => discard(award, ask)} />
          </div>
        ))}
    </>
  );
}

export function Award({ params }: { params: Values }): VNode {
  const { key } = useSession();
  const shop = useShop();
  const { till, points, settings } = shop;

  const submit = async ({ amount, total, customer, reference, offline, repeat }: Values): Promise<VNode> => {
    const units = typedAmount(amount, points.decimals);
    const cash = typedOrZero(total, POINT_DECIMALS) - paidByWallet(reference);
    const award = { merchant: till.program.merchant, reference, units, to: recipientOf(shop, customer), isDelayed: !!offline };
    enqueue(till, award);
    if (shop.hasStaffRefunds && !repeat) enqueueCash(till, { sale: reference, units: cash, currency: shop.currency?.code ?? null });
    rememberReference(reference, till.chain.now(), { isAwarded: true });
    return <AwardOutcome award={award} isRepeat={!!repeat} />;
  };
  const fillPoints = ({ target }: Event): void => {
    const { form, value } = target as HTMLInputElement;
    Object.assign(form?.elements.namedItem("amount") ?? {}, { value: earnedBy(shop, value) });
  };

  return (
    <Page title={t("Award points")} aside={<PointsLeft />}>
      <EntryForm
        name="award"
        button={t("Award points")}
        reference={params.reference}
        check={(values, ask) => checkAward(shop, key.address, values, ask)}
        submit={submit}
      >
        <Keypad>
          {settings.amount_per_point > 0n && (
            <div onInput={fillPoints}>
              <Field name="total" kind="keypad" isOptional label={inCurrency(t("Sale amount"), shop.currency)} value={params.total} />
            </div>
          )}
          <Field name="amount" kind="keypad" label={t("Points")} value={earnedBy(shop, params.total)} />
        </Keypad>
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
