/** Invitations, rewards in WMALL, and the monthly statements. */

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import type { WmallError } from "wmall";
import { typedAddress, type Session } from "../session.js";
import { load, save } from "../storage.js";
import { Await, Code, Copy, Form, Page, Row, fullLink, useLoad, useSession, type Values } from "../ui.js";
import { money, number, t } from "../words.js";
import { act } from "./payments.js";

const wmall = (units: bigint): string => `${number(units, 6)} WMALL`;
const LINES: Record<string, [string, (units: bigint) => string] | undefined> = {
  commissions: [t("Commissions"), money],
  activity_rewards: [t("Rewards for your purchases"), wmall],
  invitation_rewards: [t("Rewards for invitations"), wmall],
  rewards_claimed: [t("Rewards collected"), wmall],
};

/** A new wallet cannot send anything yet, so it keeps an accepted invitation until its first checkout. */
export async function acceptKeptInvitation(session: Session): Promise<void> {
  const referrer = load<string>("invitation");
  if (!referrer) return;
  try {
    await act(session, { growth: { accept: { referrer } } });
    save("invitation", null);
  } catch (error) {
    if (!["has_referrer", "own_invitation"].includes((error as WmallError).resultName ?? "")) return;
    save("invitation", null);
    throw error;
  }
}

export function Invite({ params }: { params: Values }): VNode {
  const session = useSession();
  const [isAccepted, setAccepted] = useState(false);
  const accept = async (): Promise<void> => {
    save("invitation", typedAddress(params.by));
    await acceptKeptInvitation(session);
    setAccepted(true);
  };
  return (
    <Page title={t("Invitation")} back="#">
      <Await of={useLoad(async () => session.name(typedAddress(params.by ?? "")))}>
        {(name) =>
          isAccepted ? (
            <>
              <p class="card">{t("You have accepted the invitation. It applies from your next order.")}</p>
              <a class="button primary" href="#shop">
                {t("Shops")}
              </a>
            </>
          ) : (
            <Form button={t("Accept the invitation")} submit={accept}>
              <p>{t("{0} will earn from your orders and fees, and so can estimate them. This costs you nothing, and cannot be changed.", name)}</p>
            </Form>
          )
        }
      </Await>
    </Page>
  );
}

export function Rewards(): VNode {
  const session = useSession();
  const by = session.key.address;
  const found = useLoad(() => Promise.all([session.chain.contributor(by), session.chain.creditRating(by, "buyer")]));
  return (
    <Page title={t("Invitations and rewards")} back="#me">
      <div class="card centre">
        <p>{t("Invite friends, and earn WMALL.")}</p>
        <Code text={fullLink("invite", { by })} />
        <Copy text={fullLink("invite", { by })} />
      </div>
      <Await of={found}>
        {([{ invited, claimable, statements }, { score }]) => (
          <>
            {claimable !== "0" && (
              <Form button={t("Collect {0}", wmall(BigInt(claimable)))} submit={() => act(session, { growth: "claim" }).then(found.reload)} />
            )}
            <div class="card list">
              <Row title={t("Friends invited")}>{String(invited)}</Row>
              <Row title={t("Credit rating: {0} of 100", score)} />
              {statements.flatMap(({ month, lines }) =>
                lines.map(({ heading, units }) => {
                  const line = LINES[heading];
                  return (
                    line && (
                      <Row title={line[0]} note={month}>
                        {line[1](BigInt(units))}
                      </Row>
                    )
                  );
                }),
              )}
            </div>
          </>
        )}
      </Await>
    </Page>
  );
}
