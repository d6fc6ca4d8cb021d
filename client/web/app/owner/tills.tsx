/** Approves and removes tills, and hands them the member secret. */

import type { VNode } from "preact";
import type { Action, MemberSecret } from "wmall";
import { tillIdOf } from "wmall/takings";
import { AddressField } from "../scanner.js";
import { typedAddress } from "../session.js";
import { LoadSecret, useShop } from "../till/shop.js";
import { Await, Code, Details, Field, List, Page, useLoad, useSession, type Ask, type Values } from "../ui.js";
import { Notice, editable, number, t, typedAmount } from "../words.js";
import { ActionForm, staffOf } from "./shared.js";

function ShareSecret({ secret }: { secret: MemberSecret }): VNode {
  const text = new TextDecoder().decode(secret.toFile());
  return (
    <>
      <p>{t("A till scans this under Cards. It reveals the balance of any member number, so show it to nobody else.")}</p>
      <Code text={text} />
      <a class="button" download="member.secret" href={`data:application/octet-stream,${encodeURIComponent(text)}`}>
        {t("Save it as a file")}
      </a>
    </>
  );
}

export function Tills(): VNode {
  const session = useSession();
  const merchant = session.account;
  const { points, secret } = useShop();
  const tills = useLoad(async () => (await staffOf(session, merchant, "all_staff")).filter(({ right }) => right === "till"));
  const own = useLoad(() => staffOf(session, merchant, "managers")).value?.find(({ account }) => account === session.key.address);
  const limitHint =
    own &&
    t("Your daily key and its tills can move {0} points a day together.", number(BigInt(own.daily_limit), points.decimals));

  const setTill = (account: string, limit: string | null): Action => ({
    members: { set_till: { merchant, account, daily_limit: limit === null ? null : typedAmount(limit, points.decimals) } },
  });
  const approve = ({ account, limit }: Values): Action => {
    if (account.includes("#")) throw new Notice(t("This is not a till's code."));
    return setTill(typedAddress(account), limit);
  };
  const remove = (account: string, ask: Ask): Action => {
    ask(t("Till {0} stops working at once. Continue?", tillIdOf(account)));
    return setTill(account, null);
  };

  return (
    <Page title={t("Tills")} back="#more">
      <Await of={tills}>
        {(all) => (
          <List empty={t("No till is approved yet.")}>
            {all.map(({ account, daily_limit }) => (
              <Details key={account} title={t("Till {0}", tillIdOf(account))}>
                <code>{account}</code>
                <ActionForm isMinor button={t("Save")} action={({ changed }) => setTill(account, changed)}>
                  <Field
                    name="changed"
                    kind="amount"
                    label={t("Points per day")}
                    value={editable(BigInt(daily_limit), points.decimals)}
                  />
                </ActionForm>
                <ActionForm isMinor button={t("Remove")} action={(_, ask) => remove(account, ask)} onDone={tills.reload} />
              </Details>
            ))}
          </List>
        )}
      </Await>
      <ActionForm button={t("Approve the till")} action={approve} onDone={tills.reload}>
        <AddressField
          name="account"
          label={t("The till's code")}
          hint={t("Open {0} on the till to get it.", `${location.origin}/app/till`)}
        />
        <Field name="limit" kind="amount" label={t("Points per day")} value="10000" hint={limitHint} />
      </ActionForm>
      <Details title={t("The shop's member secret")}>{secret ? <ShareSecret secret={secret} /> : <LoadSecret />}</Details>
    </Page>
  );
}
