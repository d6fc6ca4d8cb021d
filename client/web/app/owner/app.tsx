/** Finds the shop that this device manages, and shows its screens. */

import type { VNode } from "preact";
import { Erase } from "../entrance.js";
import { quantity, type Session } from "../session.js";
import { load } from "../storage.js";
import { Refund } from "../till/refund.js";
import { RefundByHand } from "../till/refund-by-hand.js";
import { ShopContext, openShop } from "../till/shop.js";
import { Await, Details, Page, Router, Row, route, useEvent, useLoad, useSession, type Screens, type Tab } from "../ui.js";
import { Conversation, Inbox } from "../wallet/messages.js";
import { t } from "../words.js";
import { Coupons } from "./coupons.js";
import { TransferForm } from "./funds.js";
import { EditProduct, Goods } from "./goods.js";
import { Apply, Join } from "./join.js";
import { MainKey } from "./main-key.js";
import { LoadAddressSecret, ShopOrder, ShopOrders } from "./orders.js";
import { PointsSettings } from "./points.js";
import { addressSecrets, staffOf, unconfirmedName } from "./shared.js";
import { Statements } from "./statements.js";
import { Tills } from "./tills.js";
import { Today } from "./today.js";
import { Upload } from "./upload.js";

function DailyFunds(): VNode | null {
  const session = useSession();
  const { value: holdings = [], reload } = useLoad(() => session.holdings());
  if (holdings.length === 0 && !load(unconfirmedName(session, "transfer"))) return null;

  return (
    <Details title={t("This daily key holds {0}", holdings.map((held) => quantity(held, held.units)).join(", "))}>
      <TransferForm to={session.account} onDone={reload} />
    </Details>
  );
}

function More(): VNode {
  useEvent("storage");
  return (
    <Page title={t("Manage")}>
      <div class="card list">
        <Row href="#tills" title={t("Tills")} note={t("Approve or remove a till.")} />
        <Row href="#points" title={t("Earning rule and rate")} note={t("What customers earn, and what a point is worth.")} />
        <Row href="#coupons" title={t("Coupons")} note={t("Discounts on online orders.")} />
        <Row href="#upload" title={t("Upload sales")} note={t("From WeChat Pay, Alipay or your own system.")} />
        <Row href="#statements" title={t("Statements")} note={t("Your deposit and your points, by period.")} />
        <Row href="#main-key" title={t("Main key")} note={t("Money, limits, and opening the online shop.")} />
      </div>
      <DailyFunds />
      {!load("address-secrets") && <LoadAddressSecret />}
      <button onClick={() => location.reload()}>{t("Lock")}</button>
      <Erase />
    </Page>
  );
}

const SCREENS: Screens = {
  "": Today,
  sales: Refund,
  refund: RefundByHand,
  orders: ShopOrders,
  order: ShopOrder,
  goods: Goods,
  product: EditProduct,
  messages: Inbox,
  thread: Conversation,
  more: More,
  tills: Tills,
  points: PointsSettings,
  coupons: Coupons,
  upload: Upload,
  statements: Statements,
};
const TABS: Tab[] = [
  ["", "wallet", t("Today")],
  ["orders", "receipt", t("Orders")],
  ["goods", "shop", t("Goods")],
  ["messages", "chat", t("Messages")],
  ["more", "person", t("Manage")],
];

async function openAsManager(session: Session): ReturnType<typeof openShop> {
  const shop = await openShop(session);
  if (!shop) return null;

  const { merchant } = shop.till.program;
  const managers = await staffOf(session, merchant, "managers");
  if (!managers.some(({ account }) => account === session.key.address)) return null;

  session.manage(merchant, await addressSecrets(session));
  return shop;
}

export function OwnerApp(): VNode {
  const session = useSession();
  const shop = useLoad(() => openAsManager(session), [], 60_000);
  useEvent("hashchange");

  const [screen] = route();
  if (screen === "main-key") return <MainKey onChange={shop.reload} />;
  if (shop.value === null) return screen === "apply" ? <Apply /> : <Join onChoice={shop.reload} />;
  if (!shop.value)
    return (
      <Page title={document.title}>
        <Await of={shop}>{() => null}</Await>
      </Page>
    );

  return (
    <ShopContext.Provider value={{ ...shop.value, reopen: shop.reload }}>
      <Router screens={SCREENS} tabs={TABS} />
    </ShopContext.Provider>
  );
}
