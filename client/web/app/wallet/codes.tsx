/** Scanning, and the screens that a till's codes open. */

import type { VNode } from "preact";
import { useEffect } from "preact/hooks";
import type { MallConversion } from "wmall/generated";
import { parseCode, type Bill, type Voucher, type WmallError } from "wmall";
import { Scanner } from "../scanner.js";
import { billAmount, quantity, type Session } from "../session.js";
import { save } from "../storage.js";
import { Await, Field, Form, Outcome, Page, link, useLoad, useSession } from "../ui.js";
import { Notice, t, time } from "../words.js";
import { Confirm, Heading, PayWith } from "./payments.js";

const unknownCode = (): Notice => new Notice(t("This code is incomplete, or not meant for this wallet."));

/** A voucher that the ledger does not know can pay neither a fee nor an allowance. */
const NOT_RECORDED = ["unknown_sale", "not_permitted", "no_allowance", "cannot_pay_fee"];

/** The voucher may wait in the queue of a till without a connection. */
class NotRecordedYet extends Notice {
  constructor(readonly keptAs: string) {
    super(t("These points cannot be collected yet. Your wallet keeps the code, so try again later."));
  }
}

async function scanned({ chain }: Session): Promise<Bill | Voucher> {
  const link = location.hash;
  const read = (chains: string[]): Bill | Voucher | null => {
    try {
      return parseCode(link, chains);
    } catch {
      return null;
    }
  };

  // A printed voucher outlives its chain.
  const code = read([chain.chainId]) ?? read(await chain.lineage());
  if (!code) throw unknownCode();
  return code;
}

export function Scan(): VNode {
  const { chain } = useSession();
  const open = (text: string): void => {
    const [, to, query] = /^(?:wmall:)?(wmall1\w+)(\?.*)?$/.exec(text) ?? [];
    const request = Object.fromEntries(new URLSearchParams(query));
    const screen = to
      ? link("give", { ...request, to })
      : /\/app\/(#(pay|redeem|collect|give|recover|product|contract|invite)\?\S+)$/.exec(text)?.[1];
    if (!screen || (query && request.chain !== chain.chainId.slice(0, 16))) throw unknownCode();
    location.replace(screen);
  };
  return (
    <Page title={t("Scan")}>
      <Scanner onCode={open} />
      <p class="hint">{t("Point the camera at the code on the till or on your receipt.")}</p>
      <details>
        <summary>{t("Paste a link instead")}</summary>
        <Form button={t("Continue")} submit={({ code }) => open(code)}>
          <Field name="code" label={t("Link")} />
        </Form>
      </details>
    </Page>
  );
}

export function Collect(): VNode {
  const session = useSession();
  const collected = useLoad(async () => {
    const voucher = (await scanned(session)) as Voucher;
    // The till's screen moves on, so the code is kept until the ledger has given a result.
    const kept = `voucher.${voucher.merchant}.${voucher.reference}`;
    save(kept, location.hash);
    const points = await session.pointsOf(voucher.merchant);
    const { events, isRepeat } = await session.chain.collect(session.key, voucher).catch((error: WmallError) => {
      if (["already_claimed", "above_sale"].includes(error.resultName ?? "")) save(kept, null);
      throw NOT_RECORDED.includes(error.resultName ?? "") ? new NotRecordedYet(kept) : error;
    });
    save(kept, null);
    const [units = voucher.units] = events.flatMap((event) =>
      "points" in event && "recorded" in event.points ? [event.points.recorded.units] : [],
    );
    const has = (kind: string): boolean => events.some((event) => "ledger" in event && kind in event.ledger);
    const note = has("burn")
      ? t("They first make up for the points of an earlier refund.")
      : !isRepeat && !has("transfer") && t("You can spend them after the shop's return period.");
    return { amount: quantity(points, units), isRepeat, note };
  });

  const { error, reload } = collected;
  useEffect(() => {
    const retry = error instanceof NotRecordedYet ? setTimeout(reload, 5000) : undefined;
    return () => clearTimeout(retry);
  }, [error]);

  return (
    <Page title={t("Collect points")}>
      <Await of={collected}>
        {({ amount, isRepeat, note }) => (
          <Outcome kind="done" title={isRepeat ? t("Already in your wallet") : t("Collected")}>
            <strong class="figure">{amount}</strong>
            {note && <p>{note}</p>}
          </Outcome>
        )}
      </Await>
      <a class="button primary" href="#">
        {t("Back to wallet")}
      </a>
      {error instanceof NotRecordedYet && (
        <a class="button quiet" href="#" onClick={() => save(error.keptAs, null)}>
          {t("Discard")}
        </a>
      )}
    </Page>
  );
}

export function Pay(): VNode {
  const session = useSession();
  const found = useLoad(async () => {
    const { untilMs, ...bill } = (await scanned(session)) as Bill;
    const [shop, paid] = await Promise.all([session.name(bill.merchant), session.chain.billPayment(bill, session.key.address)]);
    if (!paid && untilMs < session.chain.now()) throw new Notice(t("This code has expired. Ask the cashier for a new one."));
    return {
      bill,
      untilMs,
      shop,
      paid,
      amount: bill.in_points ? quantity(await session.pointsOf(bill.merchant), bill.units) : billAmount(bill),
    };
  });
  return (
    <Page title={t("Payment")} back="#">
      <Await of={found}>
        {({ bill, untilMs, shop, paid, amount }) => {
          if (paid)
            return (
              <Outcome kind="done" title={t("You have already paid this")}>
                <p>
                  {shop} · {amount} · {time(paid.at_ms)}
                </p>
              </Outcome>
            );
          const confirm = (convert: MallConversion[]): VNode => (
            <Confirm
              button={t("Pay")}
              payment={{ action: { bills: { pay: { bill, convert, until_ms: BigInt(untilMs) } } }, title: shop, amount }}
            />
          );
          return (
            <>
              <Heading name={shop} amount={amount} />
              {bill.in_points ? (
                confirm([])
              ) : (
                <PayWith isAtTill total={bill.units} merchant={bill.merchant}>
                  {confirm}
                </PayWith>
              )}
            </>
          );
        }}
      </Await>
    </Page>
  );
}
