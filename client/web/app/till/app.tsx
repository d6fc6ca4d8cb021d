/** Finds the shop that has approved this till, and shows its screens. */

import type { VNode } from "preact";
import { useEffect } from "preact/hooks";
import { addressOf } from "../session.js";
import { load, save } from "../storage.js";
import { Await, Code, Copy, Page, Router, useLoad, useSession, type Screens, type Tab } from "../ui.js";
import { t } from "../words.js";
import { Award } from "./award.js";
import { keptBills, watchBills } from "./bills.js";
import { sendQueuedCash } from "./cash.js";
import { BillScreen, Charge } from "./charge.js";
import { Day } from "./day.js";
import { Members } from "./members.js";
import { sendQueuedAwards } from "./queue.js";
import { RefundByHand } from "./refund-by-hand.js";
import { Refund } from "./refund.js";
import { ShopContext, namedEmployers, openShop } from "./shop.js";

const SCREENS: Screens = {
  "": Charge,
  bill: BillScreen,
  award: Award,
  members: Members,
  refund: RefundByHand,
  sales: Refund,
  day: Day,
};
const TABS: Tab[] = [
  ["", "code", t("Charge")],
  ["award", "gift", t("Award")],
  ["members", "person", t("Cards")],
  ["sales", "undo", t("Refund")],
  ["day", "receipt", t("Today")],
];

/** Any merchant can put any account on its staff, so the cashier confirms the shop. */
function Approval({ onChoice }: { onChoice: () => void }): VNode {
  const session = useSession();
  const shops = useLoad(() => namedEmployers(session), [], 2000);
  const choose = (merchant: string): void => {
    // Release 0.3.0 stores the shop as a hexadecimal id.
    const previous = load<string>("merchant");
    if (!previous || addressOf(previous) !== merchant) {
      save("days", null);
      save("shift", null);
      save("shop", null);
      save("opened", session.chain.now());
    }
    save("merchant", merchant);
    onChoice();
  };
  return (
    <Page title={t("Set up this till")}>
      {keptBills().some(([, { state }]) => state === "waiting") && (
        <p class="card attention">{t("This till was removed. If a customer has just paid, the owner sees it under Today.")}</p>
      )}
      <Await of={shops}>
        {(all) =>
          all.map(([id, name]) => (
            <button class="primary" onClick={() => choose(id)}>
              {t("Work for {0}", name)}
            </button>
          ))
        }
      </Await>
      <p>{t("Ask the shop's owner to scan this code under Tills.")}</p>
      <div class="card centre">
        <Code text={session.key.address} />
        <Copy text={session.key.address} />
      </div>
    </Page>
  );
}

export function TillApp(): VNode {
  const session = useSession();
  const shop = useLoad(() => openShop(session), [], 60_000);
  const till = shop.value?.till;
  useEffect(() => {
    if (!till) return;

    watchBills(till);
    const timer = setInterval(() => [sendQueuedAwards, sendQueuedCash].forEach((send) => send(till)), 3000);
    return () => clearInterval(timer);
  }, [till]);

  if (shop.value === null) return <Approval onChoice={shop.reload} />;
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
