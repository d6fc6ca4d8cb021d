/** Naming guardians, and acting as one. */

import { bech32m } from "@scure/base";
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import type { RecoveryGuardians } from "wmall/generated";
import { AddressField } from "../scanner.js";
import { addressOf, typedAddress, type Session } from "../session.js";
import { Await, Code, Field, Form, List, Outcome, Page, Row, fullLink, useLoad, useSession, type Values } from "../ui.js";
import { Notice, short, t, time } from "../words.js";
import { act } from "./payments.js";

interface Protection {
  guardians: RecoveryGuardians;
  requests: { due_ms: number | null }[];
}

const DAY_S = 86_400;

export const protection = (session: Session): Promise<Protection> =>
  session.query("recovery", { protection: session.key.address });
const guarded = (session: Session, account: string): Promise<Protection | null> =>
  session.query("recovery", { guarded: { account, guardian: session.key.address } });

/** Returns the accounts that have named this one as a guardian within its last 2,000 transactions, with the time. */
async function wards(session: Session): Promise<[string, number][]> {
  const found = new Map<string, number>();
  let before = null;
  for (let pages = 0; pages === 0 || (before && pages < 20); pages++) {
    const { entries, next } = await session.chain.activity(session.key.address, before);
    for (const { action, sender, timeMs } of entries) {
      if (action && sender && "recovery" in action && !found.has(sender) && (await guarded(session, sender)))
        found.set(sender, timeMs);
    }
    before = next;
  }
  return [...found];
}

export function Guardians(): VNode {
  const session = useSession();
  const own = useLoad(() => protection(session));
  const others = useLoad(() => wards(session)).value ?? [];
  const set = async (accounts: string[], delay_s: number): Promise<void> => {
    await act(session, {
      recovery: { set_guardians: { accounts, threshold: accounts.length && Math.floor(accounts.length / 2) + 1, delay_s } },
    });
    own.reload();
  };
  const add = (known: string[], { account, days }: Values): Promise<void> => {
    if (typedAddress(account) === session.key.address) throw new Notice(t("This is your own wallet."));
    return set([...new Set([...known, typedAddress(account)])], Number(days) * DAY_S);
  };
  return (
    <Page title={t("Guardians")} back="#me">
      <p>
        {t(
          "If you lose your phone, more than half of your guardians can move your wallet to a new one. You can object during the waiting period.",
        )}
      </p>
      <Await of={own}>
        {({ guardians: { accounts, delay_s } }) => (
          <>
            <List empty={t("You have no guardians.")}>
              {accounts.map((id) => (
                <Row title={short(addressOf(id))}>
                  <Form
                    isMinor
                    button={t("Remove")}
                    submit={() =>
                      set(
                        accounts.filter((other) => other !== id),
                        delay_s,
                      )
                    }
                  />
                </Row>
              ))}
            </List>
            <Form key={accounts.length} button={t("Add guardian")} submit={(values) => add(accounts.map(addressOf), values)}>
              <AddressField name="account" label={t("Their wallet's address")} />
              <Field
                name="days"
                label={t("Waiting period")}
                options={[...new Set([Math.ceil(delay_s / DAY_S) || 7, 3, 7, 30])].map((days) => [
                  String(days),
                  t("{0} days", days),
                ])}
              />
            </Form>
          </>
        )}
      </Await>
      {others.length > 0 && <h2>{t("You are a guardian of")}</h2>}
      {others.map(([to, since]) => (
        <details class="card centre">
          <summary>
            {short(to)} · {time(since)}
          </summary>
          <Code text={fullLink("give", { to })} />
          <code>{to}</code>
        </details>
      ))}
    </Page>
  );
}

export function Recover({ params: { account, key } }: { params: Values }): VNode {
  const session = useSession();
  const [outcome, setOutcome] = useState<string>();
  const agree = async (): Promise<void> => {
    await act(session, { recovery: { recover: { account, key: bech32m.decodeToBytes(key).bytes } } });
    const due = (await guarded(session, account))?.requests.find(({ due_ms }) => due_ms)?.due_ms;
    setOutcome(due ? t("The wallet moves on {0}.", time(due)) : t("The wallet moves once enough guardians have agreed."));
  };
  return (
    <Page title={t("Help to recover a wallet")} back="#">
      {outcome ? (
        <Outcome kind="done" title={t("Done")}>
          <p>{outcome}</p>
        </Outcome>
      ) : (
        <Form button={t("The owner is here with me")} submit={agree}>
          <p class="alert">
            {t("The phone that showed this code gets the whole wallet. Agree only if its owner asks you in person.")}
          </p>
          <code class="card">{account}</code>
        </Form>
      )}
    </Page>
  );
}
