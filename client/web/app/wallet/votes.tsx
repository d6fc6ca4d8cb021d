/** Locks WMALL, and votes in the association's elections and on its proposals. */

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import type { Action } from "wmall";
import type { GovPoll, GovProposal } from "wmall/generated";
import { addressOf, type Session } from "../session.js";
import { Await, Code, Field, Form, List, Page, Row, fullLink, link, useLoad, useSession, type Ask, type Values } from "../ui.js";
import { Notice, editable, number, t, time, typedOrZero } from "../words.js";
import { act } from "./payments.js";

const WMALL_DECIMALS = 6;
const PROPOSALS_PER_PAGE = 25;
/** The newest pages that are searched for open proposals. */
const MAX_PAGES = 8;

const wmall = (units: bigint): string => `${number(units, WMALL_DECIMALS)} WMALL`;

interface ListedProposal {
  id: number;
  stage: string;
  until_ms: number;
  motion: { title: string; electorate: string };
}

interface Association {
  proposals: number;
  election: { until_ms: number } | null;
}

interface Power {
  weight: number;
  lock: { locked: string; unlocking: string; unlock_ms: number };
}

interface Standing {
  mayVote: boolean;
  weight: number;
  locked: bigint;
  unlocking: bigint;
  unlockMs: number;
  balance: bigint;
  electionUntilMs: number;
  proposals: ListedProposal[];
}

async function openProposals(session: Session, count: number): Promise<ListedProposal[]> {
  const all: ListedProposal[] = [];
  for (let from = Math.max(1, count - MAX_PAGES * PROPOSALS_PER_PAGE + 1); from <= count; from += PROPOSALS_PER_PAGE) {
    all.push(...(await session.query<ListedProposal[]>("gov", { proposals: { from } })));
  }

  return all.filter(({ stage, motion }) => stage === "voting" && motion.electorate === "weight").reverse();
}

async function readStanding(session: Session): Promise<Standing> {
  const { chain } = session;
  const account = session.key.address;
  const asset = await chain.tableEntry("equity.wmall", null);
  if (asset === null) throw new Notice(t("This service is not open yet."));

  const [isCertified, member, power, association, balance] = await Promise.all([
    chain.queryIfKnown("gov", { is_certified: { account, at_ms: chain.now() } }),
    chain.tableEntry("members.members", account),
    session.query<Power>("gov", { power: account }),
    session.query<Association>("gov", "association"),
    chain.balance(account, asset),
  ]);

  return {
    mayVote: !!isCertified || !!member,
    weight: power.weight,
    locked: BigInt(power.lock.locked),
    unlocking: BigInt(power.lock.unlocking),
    unlockMs: power.lock.unlock_ms,
    balance,
    electionUntilMs: association.election?.until_ms ?? 0,
    proposals: await openProposals(session, association.proposals),
  };
}

function LockForm({ standing: { locked, balance }, onDone }: { standing: Standing; onDone: () => void }): VNode {
  const session = useSession();

  const submit = async ({ total }: Values, ask: Ask): Promise<void> => {
    const units = typedOrZero(total, WMALL_DECIMALS);
    if (units > locked) {
      const days = Math.ceil(Number(await session.chain.parameter("gov.unlock_s")) / 86_400);
      ask(t("Locked WMALL returns {0} days after you unlock it. Continue?", days));
    }

    await act(session, { gov: { lock: { units } } });
    onDone();
  };

  return (
    <Form isMinor button={t("Lock WMALL")} submit={submit}>
      <Field
        name="total"
        kind="amount"
        label={t("Total to keep locked")}
        value={editable(locked, WMALL_DECIMALS)}
        hint={t("You have {0} more. Your weight is the square root of the total.", wmall(balance))}
      />
    </Form>
  );
}

export function Votes(): VNode {
  const session = useSession();
  const found = useLoad(() => readStanding(session));

  return (
    <Page title={t("Your vote")} back="#me">
      <Await of={found}>
        {(standing) => (
          <>
            {!standing.mayVote && (
              <div class="card centre attention">
                <p>{t("To vote, show this code to the association's certifier. Each person has one vote.")}</p>
                <Code text={fullLink("give", { to: session.key.address })} />
              </div>
            )}
            <div class="card list">
              <Row title={t("Your weight")}>{String(standing.weight)}</Row>
              {standing.unlocking > 0n && (
                <Row title={t("Unlocking")} note={time(standing.unlockMs)}>
                  {wmall(standing.unlocking)}
                </Row>
              )}
            </div>
            {(standing.mayVote || standing.locked > 0n) && <LockForm standing={standing} onDone={found.reload} />}
            <List empty={t("No vote is open.")}>
              {[
                ...(standing.electionUntilMs > session.chain.now()
                  ? [<Row href="#election" title={t("Vote in the election")} note={time(standing.electionUntilMs)} />]
                  : []),
                ...standing.proposals.map(({ id, motion, until_ms }) => (
                  <Row href={link("proposal", { id: String(id) })} title={motion.title} note={time(until_ms)} />
                )),
              ]}
            </List>
          </>
        )}
      </Await>
    </Page>
  );
}

/** A form that sends a ballot, and then says that it counts. */
function BallotForm({ action, children }: { action: (values: Values) => Action; children: VNode | VNode[] }): VNode {
  const session = useSession();
  const [isCounted, setCounted] = useState(false);

  const submit = async (values: Values): Promise<void> => {
    setCounted(false);
    await act(session, action(values));
    setCounted(true);
  };

  return (
    <Form button={t("Vote")} submit={submit}>
      {children}
      <p class={isCounted ? "credit" : "hint"} role="status">
        {isCounted ? t("Your vote is counted.") : t("This replaces your earlier vote.")}
      </p>
    </Form>
  );
}

async function readProposal({ chain }: Session, id: string): Promise<[GovProposal, GovPoll | null]> {
  const proposal = /^\d{1,18}$/.test(id) && (await chain.tableEntry("gov.proposals", BigInt(id)));
  if (!proposal) throw new Notice(t("No vote is open."));
  return [proposal, await chain.tableEntry("gov.polls", BigInt(id))];
}

export function Proposal({ params: { id = "" } }: { params: Values }): VNode {
  const session = useSession();
  const choices: [string, string][] = [
    ["yes", t("For")],
    ["no", t("Against")],
  ];

  return (
    <Page title={t("Proposal")} back="#votes">
      <Await of={useLoad(() => readProposal(session, id))}>
        {([{ id: proposal, motion, until_ms }, poll]) => (
          <>
            <div class="card stack">
              <h2>{motion.title}</h2>
              <p>{motion.text}</p>
              <small>{time(until_ms)}</small>
            </div>
            {motion.measures.length > 0 && (
              <a class="card attention" href={`/proposals/${proposal}`} target="_blank">
                {t("If it passes, it changes the ledger. Read what it does.")}
              </a>
            )}
            {poll ? (
              <BallotForm action={({ ballot }) => ({ gov: { cast: { proposal, ballot: ballot.normalize("NFKC") } } })}>
                <List empty="">
                  {poll.options.map((option, index) => (
                    <Row title={`${index + 1}. ${option}`} />
                  ))}
                </List>
                <Field
                  name="ballot"
                  label={t("Ballot")}
                  hint={t("For ranked choice, list the options' numbers with the best first, such as 2,1.")}
                />
              </BallotForm>
            ) : (
              <BallotForm action={({ choice }) => ({ gov: { vote: { proposal, approves: choice === "yes" } } })}>
                <Field name="choice" label={t("Your vote")} options={choices} />
              </BallotForm>
            )}
          </>
        )}
      </Await>
    </Page>
  );
}

async function readCandidates(session: Session): Promise<[address: string, name: string][]> {
  const all = (await session.chain.tableEntry("gov.candidates", null)) ?? [];
  const standing = all.filter(({ is_retiring }) => !is_retiring).map(({ member }) => addressOf(member));
  return Promise.all(standing.map(async (member) => [member, await session.name(member)]));
}

export function Election(): VNode {
  const session = useSession();
  const elect = (values: Values): Action => {
    const candidates = Object.keys(values);
    if (candidates.length === 0) throw new Notice(t("Choose at least one candidate."));
    return { gov: { elect: { candidates } } };
  };

  return (
    <Page title={t("Vote in the election")} back="#votes">
      <p>{t("Each candidate that you choose gets your whole weight.")}</p>
      <Await of={useLoad(() => readCandidates(session))}>
        {(all) => (
          <BallotForm action={elect}>
            {all.map(([member, name]) => (
              <label class="row">
                <input type="checkbox" name={member} />
                {name}
              </label>
            ))}
          </BallotForm>
        )}
      </Await>
    </Page>
  );
}
