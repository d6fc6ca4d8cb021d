/** The wallet's screens. */

import type { VNode } from "preact";
import { useEffect } from "preact/hooks";
import { Router, useSession, type Screens, type Tab } from "../ui.js";
import { t } from "../words.js";
import { Receipt } from "./activity.js";
import { Checkout } from "./checkout.js";
import { Collect, Pay, Scan } from "./codes.js";
import { CallContract } from "./contract.js";
import { Guardians, Recover } from "./guardians.js";
import { Home } from "./home.js";
import { Me, Membership, MyCode, Phrase } from "./me.js";
import { Conversation, Inbox } from "./messages.js";
import { Convert, Give, Withdraw } from "./moves.js";
import { Order, Orders, Return } from "./orders.js";
import { PaymentScreen } from "./payments.js";
import { resume } from "./pending.js";
import { Invite, Rewards } from "./rewards.js";
import { Cart, Product, Storefront } from "./shop.js";
import { Election, Proposal, Votes } from "./votes.js";

const SCREENS: Screens = {
  "": Home,
  receipt: Receipt,
  scan: Scan,
  collect: Collect,
  pay: Pay,
  redeem: Pay,
  payment: PaymentScreen,
  contract: CallContract,
  give: Give,
  convert: Convert,
  withdraw: Withdraw,
  shop: Storefront,
  product: Product,
  cart: Cart,
  checkout: Checkout,
  orders: Orders,
  order: Order,
  return: Return,
  me: Me,
  messages: Inbox,
  thread: Conversation,
  rewards: Rewards,
  invite: Invite,
  votes: Votes,
  proposal: Proposal,
  election: Election,
  code: MyCode,
  phrase: Phrase,
  membership: Membership,
  guardians: Guardians,
  recover: Recover,
};
const TABS: Tab[] = [
  ["", "wallet", t("Wallet")],
  ["shop", "shop", t("Shops")],
  ["scan", "scan", t("Scan")],
  ["orders", "receipt", t("Orders")],
  ["me", "person", t("Me")],
];

export function WalletApp(): VNode {
  const session = useSession();
  useEffect(() => resume(session), []);
  return <Router screens={SCREENS} tabs={TABS} />;
}
