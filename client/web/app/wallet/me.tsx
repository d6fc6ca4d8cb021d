/** The wallet's own code, its backup and its memberships. */

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { Key } from "wmall";
import { Words } from "../backup.js";
import { Erase, UnlockForm } from "../entrance.js";
import { load, save } from "../storage.js";
import { Await, Code, Copy, Field, Form, Page, Row, fullLink, useLoad, useSession } from "../ui.js";
import type { Vault } from "../vault.js";
import { t } from "../words.js";
import { act } from "./payments.js";

export function Me(): VNode {
  const { chain } = useSession();
  const franchise = useLoad(() => chain.queryIfKnown("gov", "franchise") as Promise<{ voter_issuer: string | null } | null>);

  return (
    <Page title={t("Me")}>
      <div class="card list">
        <Row href="#messages" title={t("Messages")} note={t("From shops, and about your orders.")} />
        <Row href="#rewards" title={t("Invitations and rewards")} note={t("Invite friends, and earn WMALL.")} />
        {franchise.value?.voter_issuer && (
          <Row href="#votes" title={t("Your vote")} note={t("Lock WMALL, and vote in the association.")} />
        )}
        <Row href="#code" title={t("My code")} note={t("Friends and shops scan it to give you points.")} />
        <Row href="#phrase" title={t("Recovery phrase")} note={t("Keep your points if you lose this phone.")} />
        <Row href="#guardians" title={t("Guardians")} note={t("People who can help you back in.")} />
        <Row href="#membership" title={t("Link a member card")} note={t("Bring the points of your card here.")} />
      </div>
      <button onClick={() => location.reload()}>{t("Lock")}</button>
      <Erase />
      <p class="hint">{t("This device verifies your balances against ledger {0}.", chain.chainId.slice(0, 16))}</p>
    </Page>
  );
}

export function MyCode(): VNode {
  const to = useSession().key.address;
  return (
    <Page title={t("My code")} back="#">
      <div class="card centre">
        <p>{t("Friends and shops scan it to give you points.")}</p>
        <Code text={fullLink("give", { to })} />
        <Copy text={to} />
      </div>
    </Page>
  );
}

export function Phrase(): VNode {
  const { address } = useSession().key;
  const [seed, setSeed] = useState<Uint8Array>();
  const vault = load<Vault>("vault");
  return (
    <Page title={t("Recovery phrase")} back="#me">
      <p>
        {t("Write these 24 words on paper, in order. Anyone who has them can spend your points, and no shop will ask for them.")}
      </p>
      {!seed && vault && <UnlockForm vault={vault} onOpen={setSeed} />}
      {seed && (
        <>
          <Words seed={seed} />
          {new Key(seed).address !== address && (
            <p class="card">
              {t("Write down this address too:")} <code>{address}</code>
            </p>
          )}
          <a class="button primary" href="#" onClick={() => save("has-backup", true)}>
            {t("I have written them down")}
          </a>
        </>
      )}
    </Page>
  );
}

export function Membership(): VNode {
  const session = useSession();
  return (
    <Page title={t("Link a member card")} back="#me">
      <p>{t("Show your card and this code to the cashier, and then choose the shop.")}</p>
      <Code text={fullLink("give", { to: session.key.address })} />
      <Await of={useLoad(() => session.members("merchant"))}>
        {(shops) => (
          <Form
            button={t("Confirm")}
            submit={({ merchant }) => act(session, { points: { accept_link: { merchant } } }).then(() => location.assign("#"))}
          >
            <Field name="merchant" label={t("Shop")} options={shops} />
          </Form>
        )}
      </Await>
    </Page>
  );
}
