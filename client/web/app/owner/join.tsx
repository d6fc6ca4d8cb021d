/** The screens of a device that manages no shop yet: applying as a new shop, or joining an existing one. */

import { equalBytes } from "@noble/curves/utils.js";
import { randomBytes } from "@noble/hashes/utils.js";
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { Key, type WmallError } from "wmall";
import { Words } from "../backup.js";
import { Session } from "../session.js";
import { load, save } from "../storage.js";
import { namedEmployers } from "../till/shop.js";
import { Await, Code, Copy, Details, Field, Form, Outcome, Page, useLoad, useSession, type Ask, type Values } from "../ui.js";
import { seedOf } from "../vault.js";
import { t } from "../words.js";
import { post } from "./shared.js";

export function Apply(): VNode {
  const [seed] = useState(() => randomBytes(32));
  const [isWritten, setWritten] = useState(false);

  const send = async ({ phrase, name, contact }: Values, ask: Ask): Promise<void> => {
    // The device never stores the main key, so the paper copy counts. It may be from before a reload.
    const written = seedOf(phrase);
    if (!equalBytes(written, seed))
      ask(t("These are not the words that were just shown. Are they on your paper, and known only to you?"));

    const { address } = new Key(written);
    const applicant = await Session.open(written, address);
    try {
      if (applicant.mailbox) await post(applicant, "applications", new URLSearchParams({ name, contact }));
    } catch (error) {
      if ((error as WmallError).code !== "quota_exceeded") throw error;
      ask(t("Today's list of applications is full. Will you send your address to the council yourself?"));
    }

    save("applicant", address);
    location.assign("#");
  };

  return (
    <Page title={t("Apply as a new shop")} back="#">
      {!isWritten && (
        <>
          <p>
            {t(
              "These 24 words are your shop's main key. Write them on paper, and keep them safe. This device does not store them.",
            )}
          </p>
          <Words seed={seed} />
          <button class="primary" onClick={() => setWritten(true)}>
            {t("I have written them down")}
          </button>
        </>
      )}
      <div class="stack" hidden={!isWritten}>
        <Form button={t("Send the application")} submit={send}>
          <Field name="name" label={t("The shop's name")} />
          <Field name="contact" label={t("Your phone number or email")} hint={t("The council uses it to check who you are.")} />
          <Field name="phrase" kind="lines" label={t("The 24 words, in order")} />
        </Form>
        <button class="quiet" onClick={() => setWritten(false)}>
          {t("Show the words again")}
        </button>
      </div>
    </Page>
  );
}

function Application({ account }: { account: string }): VNode {
  const { chain, mailbox } = useSession();
  return (
    <Await of={useLoad(() => chain.tableEntry("members.members", account), [], 3000)}>
      {(member) =>
        member ? (
          <Outcome kind="done" title={t("{0} is admitted", member.name)} />
        ) : (
          <Outcome kind="waiting" title={t("Waiting for the council")}>
            <p>
              {mailbox
                ? t("The council will ask you to confirm this address.")
                : t("Send this address and your shop's name to the council.")}
            </p>
            <Copy text={account} />
          </Outcome>
        )
      }
    </Await>
  );
}

export function Join({ onChoice }: { onChoice: () => void }): VNode {
  const session = useSession();
  const applicant = load<string>("applicant");
  const shops = useLoad(() => namedEmployers(session), [], 3000);
  const choose = (merchant: string): void => {
    save("merchant", merchant);
    onChoice();
  };

  return (
    <Page title={t("Run your shop")}>
      {applicant && <Application account={applicant} />}
      {shops.value?.map(([id, name]) => (
        <button class="primary" onClick={() => choose(id)}>
          {t("Manage {0}", name)}
        </button>
      ))}
      <a class="button primary" href="#main-key">
        {t("Continue with the main key")}
      </a>
      <a class={applicant ? "button quiet" : "button"} href="#apply">
        {t("Apply as a new shop")}
      </a>
      <Details title={t("The main key is somewhere else")}>
        <p>{t("Ask its holder to appoint this address as a manager.")}</p>
        <div class="card centre">
          <Code text={session.key.address} />
          <Copy text={session.key.address} />
        </div>
      </Details>
    </Page>
  );
}
