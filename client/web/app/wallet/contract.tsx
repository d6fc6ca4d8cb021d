/**
 * Calls a contract from a shop's link: `#contract?id=1&method=buy&amount=5.00&arg=first&arg=second`. The amount is in
 * POINT. If it is empty, the customer enters it.
 */

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { newReference } from "../session.js";
import { Await, Field, Form, Page, Row, useLoad, useSession, type Values } from "../ui.js";
import { Notice, POINT_DECIMALS, money, t, typedAmount } from "../words.js";
import { Confirm, Heading } from "./payments.js";

function Review({ id, method, amount }: { id: string; method: string; amount?: string }): VNode {
  const session = useSession();
  const args = new URLSearchParams(location.hash.replace(/^[^?]*/, "")).getAll("arg");
  const found = useLoad(async () => {
    const contract = /^\d{1,9}$/.test(id) && (await session.chain.tableEntry("contracts.contracts", BigInt(id)));
    if (!contract || !contract.methods.includes(method))
      throw new Notice(t("This code is incomplete, or not meant for this wallet."));
    const pay = amount ? { asset: await session.moneyAsset(), units: typedAmount(amount, POINT_DECIMALS) } : undefined;
    const { output, limit } = await session.chain.queryContract(
      { contract: contract.id, method, args, pay },
      session.key.address,
    );
    const reference = newReference();
    const call = { contract: contract.id, method, arguments: args, funds: pay ?? null };
    const title = `${await session.name(contract.owner)} · ${contract.name}`;
    return {
      output,
      payment: { action: { contracts: { call: { call, limit, reference } } }, reference, title, amount: money(pay?.units ?? 0n) },
    };
  });
  return (
    <Await of={found}>
      {({ output, payment }) => (
        <>
          <Heading name={payment.title} amount={payment.amount} />
          <div class="card list">
            <Row title={t("Action")} note={[method, ...args].join(" ")} />
            {output && <Row title={t("Expected result")} note={output} />}
          </div>
          <Confirm payment={payment} button={amount ? t("Pay") : t("Continue")} />
        </>
      )}
    </Await>
  );
}

export function CallContract({ params }: { params: Values }): VNode {
  const [amount, setAmount] = useState(params.amount);
  return (
    <Page title={t("Promotion")} back="#">
      {amount === "" ? (
        <Form button={t("Continue")} submit={(values) => typedAmount(values.amount, POINT_DECIMALS) && setAmount(values.amount)}>
          <Field name="amount" kind="amount" label={t("Amount in POINT")} />
        </Form>
      ) : (
        <Review id={params.id} method={params.method} amount={amount} />
      )}
    </Page>
  );
}
