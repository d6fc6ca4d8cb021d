/** The inbox with the notices of orders, and one conversation. */

import type { VNode } from "preact";
import { useRef, useState } from "preact/hooks";
import type { Envelope, Letter, Mailbox, Relation, Thread } from "wmall";
import { MAX_MESSAGE_BYTES } from "wmall/rules";
import type { Session } from "../session.js";
import { role } from "../storage.js";
import { Await, Field, Form, List, Page, Row, link, useLoad, useSession, type Values } from "../ui.js";
import { Notice, short, t, time } from "../words.js";
import { STATES } from "./orders.js";

const NOTICES_MS = 30 * 86_400_000;
const isCustomer = role === "wallet";
const RESEND_MS = 9 * 60_000;
const textOf = ({ text }: Letter): string =>
  text ?? (isCustomer ? t("This message was for your former key.") : t("This device has no key for this message."));

/** Turns messages on, if they are not. */
async function registered({ mailbox }: Session): Promise<Mailbox> {
  if (!mailbox) throw new Notice(t("This service has no messages."));
  if (isCustomer && !(await mailbox.isRegistered())) await mailbox.register();
  return mailbox;
}

function More({ screen, params, next }: { screen: string; params: Values; next: string | null }): VNode | null {
  if (!next) return null;
  return (
    <a class="button" href={link(screen, { ...params, after: next })}>
      {t("Show more")}
    </a>
  );
}

export function Inbox({ params }: { params: Values }): VNode {
  const session = useSession();
  const own = session.account;
  const isOn = useLoad(async () => !isCustomer || session.mailbox?.isRegistered());
  const notices = useLoad(() => session.chain.orderNotices(own, session.chain.now() - NOTICES_MS), [], 15_000);
  const read = async (): Promise<{ rows: VNode[]; next: string | null }> => {
    const { letters = [], next = null } = (await session.mailbox?.read(null, params.after)) ?? {};
    const rows = new Map<string, VNode>();
    for (const letter of letters) {
      const other = letter.from === own ? letter.to : letter.from;
      const href = link("thread", letter.order ? { order: String(letter.order) } : { with: other });
      const title = (await session.name(other)) + (letter.order ? ` · ${t("Order {0}", letter.order)}` : "");
      if (!rows.has(href)) rows.set(href, <Row href={href} title={title} note={[...textOf(letter)].slice(0, 60).join("")} />);
    }
    return { rows: [...rows.values()], next };
  };
  return (
    <Page title={t("Messages")} back={isCustomer ? "#me" : undefined}>
      {isOn.value === false && <Form button={t("Turn on messages")} submit={() => registered(session).then(isOn.reload)} />}
      <Await of={useLoad(read, [], 15_000)}>
        {({ rows, next }) => (
          <>
            <List empty={t("Nothing yet.")}>{rows}</List>
            <More screen="messages" params={params} next={next} />
          </>
        )}
      </Await>
      <h2>{t("Order updates")}</h2>
      <Await of={notices}>
        {(all) => (
          <List empty={t("Nothing yet.")}>
            {all.slice(0, 30).map(({ order, state, at_ms }) => (
              <Row
                href={link("order", { id: String(order) })}
                title={`${t("Order {0}", order)} · ${STATES[state]}`}
                note={time(at_ms)}
              />
            ))}
          </List>
        )}
      </Await>
    </Page>
  );
}

function Compose({ thread, onSent }: { thread: Thread; onSent: () => void }): VNode {
  const session = useSession();
  const attempt = useRef<{ text: string; envelope: Envelope } | null>(null);
  const send = async ({ text }: Values): Promise<void> => {
    const mailbox = await registered(session);
    if (new Blob([text]).size > MAX_MESSAGE_BYTES) throw new Notice(t("The message is too long."));
    // After a lost response, the same envelope is stored only once.
    if (attempt.current?.text !== text || session.chain.now() - attempt.current.envelope.sent_ms > RESEND_MS) {
      attempt.current = { text, envelope: await mailbox.seal(thread, text) };
    }
    await mailbox.send(attempt.current.envelope);
    onSent();
  };
  return (
    <Form button={t("Send message")} submit={send}>
      <Field
        name="text"
        kind="lines"
        label={t("Your message")}
        hint={isCustomer ? t("It is encrypted. The shop can reply until you block it.") : undefined}
      />
    </Form>
  );
}

function Consent({ other }: { other: string }): VNode | null {
  const session = useSession();
  const { value: contacts, reload } = useLoad(async () => session.mailbox?.contacts());
  const button = (text: string, relation: Relation): VNode => (
    <Form
      key={text}
      isMinor
      button={text}
      submit={async () => (await registered(session)).relate(other, relation).then(reload)}
    />
  );
  if (!contacts) return null;
  if (contacts.blocked.includes(other)) return button(t("Unblock"), "neutral");
  return (
    <>
      {contacts.following.includes(other) ? button(t("Unfollow"), "neutral") : button(t("Follow"), "follow")}
      {button(t("Block this account"), "block")}
    </>
  );
}

function Disclose({ order }: { order: number }): VNode {
  const session = useSession();
  const [count, setCount] = useState<number>();
  const arbiters = useLoad(() => session.members("arbiter")).value ?? [];
  return (
    <Form
      isMinor
      button={t("Show these messages to the arbiter")}
      submit={async ({ arbiter }) => setCount(await session.mailbox?.disclose(order, arbiter))}
    >
      <Field name="arbiter" label={t("Arbiter")} options={arbiters} />
      {count !== undefined && <p class="hint">{t("Messages shown: {0}", count)}</p>}
    </Form>
  );
}

export function Conversation({ params }: { params: Values }): VNode {
  const session = useSession();
  const thread: Thread = params.order ? { order: Number(params.order) } : { with: params.with };
  const [sent, setSent] = useState(0);
  const party = useLoad(async () => {
    const [order] = params.order ? await session.chain.mallOrder(BigInt(params.order)) : [];
    const other = (isCustomer ? order?.merchant : order?.buyer) ?? params.with;
    return { other, name: await session.name(other), isDisputed: order?.state === "disputed" };
  });
  const page = useLoad(
    async () => (await session.mailbox?.read(thread, params.after)) ?? { letters: [], next: null },
    [sent],
    8000,
  );
  const show = (letter: Letter): VNode => (
    <div class="card">
      <small>
        {letter.from === session.account ? t("Me") : letter.from === party.value?.other ? party.value.name : short(letter.from)} ·{" "}
        {time(letter.sentMs)}
        {!letter.isVerified && ` · ${t("Sender not verified")}`}
      </small>
      <p class="prose">{textOf(letter)}</p>
    </div>
  );
  return (
    <Page title={party.value?.name ?? t("Messages")} back="#messages">
      <Compose key={`compose ${sent}`} thread={thread} onSent={() => setSent(sent + 1)} />
      <Await of={page}>
        {({ letters, next }) => (
          <>
            {letters.map(show)}
            <More screen="thread" params={params} next={next} />
          </>
        )}
      </Await>
      {party.value?.isDisputed && <Disclose order={Number(params.order)} />}
      {isCustomer && party.value && <Consent key={`consent ${sent}`} other={party.value.other} />}
    </Page>
  );
}
