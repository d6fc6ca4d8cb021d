/** Client of the Wmall ledger. It verifies receipts and balances against the genesis. */

export { parseAccount } from "./addresses.js";
export { parseAmount, showAmount } from "./amounts.js";
export { Client, type Award, type ClientOptions, type ContractCall, type Funding, type PurchaseOptions } from "./client.js";
export { costOf, payoutOf, showMoney, type Currency, type ForeignCurrency } from "./currencies.js";
export { addressObject, openAddress, sealAddress, type SealedAddress } from "./delivery.js";
export { WmallError } from "./errors.js";
export type { Action, DecodedEvent } from "./generated.js";
export { Key, MemberSecret } from "./keys.js";
export type { ActivityPage, AssetInfo, Balance, HistoryOptions, HistoryPage } from "./reader.js";
export { decodeAction, encodeAction, encodeTransaction, type Executed, type Place } from "./receipts.js";
export { codeLink, parseCode, type Bill, type Voucher } from "./codes.js";
export { Explorer, type ExplorerConfig } from "./explorer.js";
export type { Transport } from "./rpc.js";
export type { Signers } from "./sending.js";
export { Till, type LimitsLeft } from "./till.js";
export { recordsOf, takingsOf } from "./sales.js";
export type { SaleMoney, SaleMovement, SalePoints, SaleRecord, SalesReport, Takings } from "./sales.js";
export type { TillEntry, TillKind, TillReport, TillSale } from "./takings.js";
export { Mailbox, type Envelope, type Letter, type Relation, type Thread } from "./mailbox.js";
export { Shop, type ShopCustomer } from "./shop.js";
export type { Contributor, CreditRating, OrderNotice } from "./reader.js";
