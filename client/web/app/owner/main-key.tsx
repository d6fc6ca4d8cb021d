/** The tasks that need the member's main key. The key is in memory only while this screen is open. */

import { equalBytes } from "@noble/curves/utils.js";
import type { VNode } from "preact";
import { useRef, useState } from "preact/hooks";
import { Key, type Action } from "wmall";
import type { MallShop, PointsProgram } from "wmall/generated";
import { AddressField } from "../scanner.js";
import { Session, typedAddress } from "../session.js";
import { save } from "../storage.js";
import {
  Await,
  Copy,
  Details,
  Field,
  FileField,
  Form,
  Page,
  Row,
  SessionContext,
  smallFile,
  useLoad,
  useSession,
  type Ask,
  type Values,
} from "../ui.js";
import { seal, seedOf } from "../vault.js";
import { Notice, POINT_DECIMALS, editable, money, short, t, typedAmount, typedOrZero } from "../words.js";
import { DepositForm, OpenShopForm, TransferForm, WithdrawForm } from "./funds.js";
import { RateForm, postedPrices, useCurrencyOptions, type PostedPrice } from "./points.js";
import { ActionForm, keepAddressSecret, staffOf, type Staff } from "./shared.js";

interface Business {
  name: string;
  balance: bigint;
  /** The deposit that a new member must pay, or null once it has. */
  firstDeposit: bigint | null;
  program: PointsProgram | null;
  /** The price that was posted last. */
  price?: PostedPrice;
  /** The code of the foreign currency of its prices and tills. */
  currency?: string;
  shop: MallShop | null;
  managers: Staff[];
}

async function readBusiness(session: Session): Promise<Business> {
  const { chain, account } = session;
  const member = await chain.tableEntry("members.members", account);
  if (!member) throw new Notice(t("The council has not admitted this key's shop yet."));

  const minimum = await chain.parameter("settlement.min_deposit");
  const required = member.deposit > minimum ? member.deposit : minimum;
  return {
    name: member.name,
    balance: await chain.balance(account, await session.moneyAsset()),
    firstDeposit: (await chain.query("settlement", { deposit: account })) ? null : required,
    program: await chain.tableEntry("points.programs", account),
    price: (await postedPrices(session, account)).at(-1),
    currency: (await chain.shopCurrency(account))?.currency.code,
    shop: await chain.tableEntry("mall.shops", account),
    managers: await staffOf(session, account, "managers"),
  };
}

/** Gives this device the secrets that read member numbers, addresses and messages. Neither can sign. */
async function keepSecrets(session: Session, program: PointsProgram): Promise<void> {
  const { seed, key } = session;
  const secret = key.memberSecret();
  if (equalBytes(secret.fingerprint, program.fingerprint)) save("secret", await seal(seed, secret.toFile()));

  for (const one of [key, ...key.previous]) await keepAddressSecret(session, one.addressSecret());
  save("merchant", key.address);
  save("applicant", null);
}

function CreatePointsForm({ onDone }: { onDone: () => void }): VNode {
  const { fingerprint } = useSession().key.memberSecret();
  const create = ({ name, symbol }: Values): Action => ({
    points: { create: { name, symbol: symbol.normalize("NFKC").toUpperCase(), decimals: 0, fingerprint } },
  });
  return (
    <ActionForm button={t("Create the points")} action={create} onDone={onDone}>
      <Field name="name" label={t("The name of your points")} hint={t("Up to 32 characters.")} />
      <Field name="symbol" label={t("Symbol")} hint={t("A few capital letters, such as TEA.")} />
    </ActionForm>
  );
}

function AppointForm({ device, program, onDone }: { device: string; program: PointsProgram; onDone: () => void }): VNode {
  const { mailbox } = useSession();
  const appoint = async ({ account, amount, points }: Values): Promise<Action> => {
    const limits = { daily_amount: typedOrZero(amount, POINT_DECIMALS), daily_points: typedAmount(points, program.decimals) };

    // Customers can write only to a shop that has published a reader key.
    if (mailbox && !(await mailbox.isRegistered())) await mailbox.register();
    return { members: { appoint_manager: { account: typedAddress(account), ...limits } } };
  };

  return (
    <ActionForm button={t("Approve the daily key")} action={appoint} onDone={onDone}>
      <AddressField
        name="account"
        label={t("The daily key's address")}
        value={device}
        hint={t("This is this device, unless you change it.")}
      />
      <Field
        name="points"
        kind="amount"
        label={t("Points per day")}
        value="50000"
        hint={t("For the daily key and all its tills together.")}
      />
      <Field name="amount" kind="amount" label={t("POINT per day for refunds")} value="1000" />
    </ActionForm>
  );
}

function CurrencyChoice({ current, onDone }: { current?: string; onDone: () => void }): VNode | null {
  const options = useCurrencyOptions();
  if (options.length === 1) return null;

  const choose = ({ currency }: Values, ask: Ask): Action => {
    ask(t("Prices, delivery fees and coupons keep their numbers. A shop with products is closed, so that you can correct them before you open it again."));
    return { mall: { set_currency: { currency: currency || null } } };
  };

  return (
    <Details title={t("Currency")}>
      <ActionForm button={t("Choose currency")} action={choose} onDone={onDone}>
        <Field name="currency" label={t("Currency")} options={options} value={current} hint={t("Reload the tills afterwards.")} />
      </ActionForm>
    </Details>
  );
}

function Tasks({ business, device, onDone }: { business: Business; device: string; onDone: () => void }): VNode {
  const { account } = useSession();
  const { firstDeposit, program, price, shop, managers } = business;
  const step = (number: number, title: string, form: VNode): VNode => (
    <div key={number} class="stack">
      <h2>{t("Step {0} of 4: {1}", number, title)}</h2>
      {form}
    </div>
  );

  if (firstDeposit !== null) return step(1, t("Deposit"), <DepositForm amount={editable(firstDeposit)} onDone={onDone} />);
  if (!program) return step(2, t("Points"), <CreatePointsForm onDone={onDone} />);
  if (!price) return step(3, t("Rate"), <RateForm merchant={account} onDone={onDone} />);

  const appointment = <AppointForm device={device} program={program} onDone={onDone} />;
  if (!managers.some((manager) => manager.account === device)) return step(4, t("Daily keys"), appointment);

  const dismiss = (manager: string, ask: Ask): Action => {
    ask(t("This also removes the tills that it has approved. Continue?"));
    return { members: { dismiss: { account: manager } } };
  };
  return (
    <>
      <div class="card list">
        <Details title={t("Online shop")}>
          <OpenShopForm shop={shop} decimals={program.decimals} onDone={onDone} />
        </Details>
        <Details title={t("Rate")}>
          <RateForm merchant={account} current={price} onDone={onDone} />
        </Details>
        <CurrencyChoice current={business.currency} onDone={onDone} />
        <Details title={t("Top up the deposit")}>
          <DepositForm onDone={onDone} />
        </Details>
        <Details title={t("Fund a daily key or a till")}>
          <TransferForm to={device} onDone={onDone} />
        </Details>
        <Details title={t("Withdraw to a bank")}>
          <WithdrawForm onDone={onDone} />
        </Details>
        <Details title={t("Daily keys")}>
          {managers
            .filter((manager) => manager.account !== device)
            .map((manager) => (
              <ActionForm
                key={manager.account}
                isMinor
                button={t("Remove {0}", short(manager.account))}
                action={(_, ask) => dismiss(manager.account, ask)}
                onDone={onDone}
              />
            ))}
          {appointment}
        </Details>
      </div>
      <a class="button primary" href="#">
        {t("Put the main key away")}
      </a>
    </>
  );
}

function Unlocked({ device, onChange }: { device: string; onChange: () => void }): VNode {
  const session = useSession();
  const hasSecrets = useRef(false);
  const found = useLoad(
    async () => {
      const business = await readBusiness(session);
      if (!hasSecrets.current && business.program && business.managers.some(({ account }) => account === device)) {
        await keepSecrets(session, business.program);
        hasSecrets.current = true;
        onChange();
      }
      return business;
    },
    [],
    5000,
  );

  return (
    <Await of={found}>
      {(business) => (
        <>
          <div class="card list">
            <Row title={business.name}>
              <strong>{money(business.balance)}</strong>
            </Row>
            <Details title={t("How to get POINT")}>
              <p>{t("Pay money to one of the consortium's providers, and give it this address.")}</p>
              <Copy text={session.account} />
            </Details>
          </div>
          <Tasks business={business} device={device} onDone={found.reload} />
        </>
      )}
    </Await>
  );
}

export function MainKey({ onChange }: { onChange: () => void }): VNode {
  const daily = useSession();
  const [main, setMain] = useState<Session>();
  const [files, setFiles] = useState<File[]>([]);

  const open = async (key: Key, replaced = ""): Promise<void> => {
    const account = replaced ? typedAddress(replaced) : key.address;
    setMain(await Session.open(daily.seed, account, key.forAccount(account)));
  };
  const readFile = (): Promise<Key> =>
    smallFile(files)
      .then(Key.parse)
      .catch(() => {
        throw new Notice(t("This is not an unencrypted key file."));
      });

  return (
    <Page title={t("Main key")} back="#">
      {main ? (
        <SessionContext.Provider value={main}>
          <Unlocked device={daily.key.address} onChange={onChange} />
        </SessionContext.Provider>
      ) : (
        <>
          <p>
            {t(
              "The main key controls all the shop's money. Enter it only at your consortium's own address. It is forgotten when you leave this screen.",
            )}
          </p>
          <Form button={t("Use this phrase")} submit={({ phrase, replaced }) => open(new Key(seedOf(phrase)), replaced)}>
            <Field name="phrase" kind="lines" label={t("The 24 words, in order")} />
            <Field name="replaced" isOptional label={t("The shop's address")} hint={t("Only if the main key was replaced.")} />
          </Form>
          <Form isMinor button={t("Use this file")} submit={async () => open(await readFile())}>
            <FileField name="key" label={t("Or its key file")} onFiles={setFiles} />
          </Form>
        </>
      )}
    </Page>
  );
}
