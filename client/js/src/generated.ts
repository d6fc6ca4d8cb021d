/** Generated from the Rust types by `make codecs`. Do not edit. */

export type Body = { module: number; payload: Uint8Array };
export type Unsigned = { version: number; chain: Uint8Array; sender: string; lane: number; nonce: bigint; valid_until_ms: bigint; max_fee: bigint; fee_payer: string | null; signatures: number; body: Body };
export type Signed = { key: Uint8Array; signature: Uint8Array };
export type Transaction = { unsigned: Unsigned; signatures: Array<Signed> };
export type Event = { module: number; topic: string; data: Uint8Array };
export type Receipt = { id: string; code: number; fee: bigint; events: Array<Event> };
export type Header = { sequence: bigint; epoch: bigint; time: bigint; parent: Uint8Array; proposal: Uint8Array; count: number; transactions: Uint8Array; receipts: Uint8Array; writes: Uint8Array };
export type FeeRule = { asset: number; base: bigint; per_byte: bigint; per_leaf: bigint };
export type Parameters = { checkpoint_interval: bigint; archive_bound: bigint; max_batches: number; max_batch_bytes: number; fees: FeeRule };
export type Checkpoint = { sequence: bigint; epoch: bigint; time: bigint; block: Uint8Array; history: Uint8Array; state: Uint8Array; leaves: bigint; validators: Array<Uint8Array>; next: [bigint, Array<Uint8Array>] | null; parameters: Parameters };
export type VoteKind =
  | "prepare"
  | "commit"
  | "checkpoint";
export type Vote = { epoch: bigint; kind: VoteKind; view: bigint; sequence: bigint; digest: Uint8Array };
export type Certificate = { vote: Vote; signers: Uint8Array; signatures: Array<Uint8Array> };
export type CertifiedCheckpoint = { checkpoint: Checkpoint; certificate: Certificate };
export type FinalReceipt = { receipt: Receipt; index: number; in_block: Array<Uint8Array>; header: Header; in_history: Array<Uint8Array>; checkpoint: CertifiedCheckpoint };
export type KeyProof = { beside: Array<Uint8Array>; leaf: [Uint8Array, Uint8Array] | null };
export type AccountProof = { beside: Array<Uint8Array>; leaves: Array<[Uint8Array, Uint8Array]> };
export type Account = { id: string; keys: Array<Uint8Array>; threshold: number; nonces: Array<bigint> };
export type Holding = { asset: number; balance: bigint; entries: bigint; head: Uint8Array };
export type Asset = { name: string; decimals: number; issuer: string; supply: bigint };
export type FirstValidator = { key: Uint8Array; address: string };
export type HoldState =
  | "placed"
  | "captured"
  | "voided"
  | "expired";
export type HoldTerms = { payer: string; payee: string; asset: number; units: bigint; until_ms: bigint };
export type LedgerEvent =
  | { transfer: { asset: number; from: string; to: string; units: bigint } }
  | { issue: { asset: number; to: string; units: bigint } }
  | { burn: { asset: number; from: string; units: bigint } }
  | { fee: { asset: number; from: string; units: bigint } }
  | { hold: { hold: bigint; state: HoldState; terms: HoldTerms } }
  | { scheduled: { by: string; module: number; at_ms: bigint; height: bigint; index: number } };
export type Stream = { module: number; asset: number; idle: Array<Uint8Array>; earning: bigint; index: bigint; pending: bigint; from_ms: bigint; until_ms: bigint };
export type Share = { deposited: bigint; index: bigint; accrued: bigint };
export type AssetTerms = { symbol: string; cap: bigint | null; freezable: boolean };
export type FailedAction = { body: Body; code: number; height: bigint; time: bigint };
export type Freeze = { since_ms: bigint; claims: number | null; has_new_key: boolean };
export type Hold = { module: number; terms: HoldTerms; expiry: bigint };
export type AssetsAct =
  | { transfer: { asset: number; outputs: Array<[string, bigint]> } }
  | { create: { name: string; decimals: number } }
  | { issue: { asset: number; to: string; units: bigint } }
  | { burn: { asset: number; units: bigint } }
  | { schedule: { asset: number; to: string; units: bigint; at_ms: bigint } }
  | { cancel: { transaction: string; at_ms: bigint } };
export type AssetsAssetCreated = { asset: number };
export type BillsBill = { merchant: string; reference: string; units: bigint; in_points: boolean };
export type MallConversion = { merchant: string; units: bigint; limit: bigint };
export type BillsAct =
  | { pay: { bill: BillsBill; convert: Array<MallConversion>; until_ms: bigint } };
export type BillsPayment = { merchant: string; payer: string; transaction: string; at_ms: bigint };
export type BillsEvent =
  | { repeated: BillsPayment };
export type ChannelsSide =
  | { lock: { asset: number } }
  | { vouchers: { symbol: string; decimals: number } }
  | { bound_vouchers: { of: number; symbol: string; decimals: number } };
export type ChannelsAct =
  | { connect: { peer: Uint8Array; epoch: bigint; validators: Array<Uint8Array>; side: ChannelsSide } }
  | { follow: { peer: Uint8Array; checkpoint: Uint8Array } }
  | { send: { peer: Uint8Array; to: string; units: bigint; timeout_ms: bigint; reference: string } }
  | { claim: { peer: Uint8Array; id: bigint; proof: Uint8Array } }
  | { settle: { id: bigint; proof: Uint8Array } }
  | { pause: { peer: Uint8Array; paused: boolean } }
  | { repoint: { peer: Uint8Array; successor: Uint8Array; validators: Array<Uint8Array> } };
export type ChannelsTransfer = { id: bigint; peer: Uint8Array; from: string; to: string; units: bigint; is_return: boolean; deadline_ms: bigint };
export type ChannelsEvent =
  | { sent: ChannelsTransfer }
  | { claimed: ChannelsTransfer }
  | { delivered: ChannelsTransfer }
  | { refunded: ChannelsTransfer };
export type ChannelsPeer = { chain: Uint8Array; epoch: bigint; validators: Array<Uint8Array>; asset: number; is_voucher: boolean; locked: bigint };
export type ChannelsLink = { peer: Uint8Array; own: Uint8Array; trusted: Uint8Array; bound: number | null; is_paused: boolean };
export type ContractsFunds = { asset: number; units: bigint };
export type ContractsCall = { contract: number; method: string; arguments: Array<string>; funds: ContractsFunds | null };
export type ContractsAct =
  | { deploy: { name: string; code: Uint8Array; arguments: Array<string> } }
  | { call: { call: ContractsCall; limit: bigint; reference: string } }
  | { set_enabled: { contract: number; is_enabled: boolean } }
  | { set_approved: { contract: number; is_approved: boolean } }
  | { stop: { contract: number } }
  | { return: { contract: number; to: string; funds: ContractsFunds } }
  | { release: { contract: number; to: string; funds: ContractsFunds } };
export type ContractsEvent =
  | { deployed: { contract: number } }
  | { emitted: { contract: number; owner: string; topic: string; text: string } }
  | { returned: { output: string; work: bigint } }
  | { paid: { contract: number; owner: string; payer: string; funds: ContractsFunds; reference: string } };
export type ContractsContract = { id: number; name: string; owner: string; code: Uint8Array; methods: Array<string>; load_work: bigint; is_enabled: boolean; is_script: boolean; is_approved: boolean };
export type ContractsSlot = { key: string; value: string };
export type CouncilReady = { key: Uint8Array; epoch: bigint; address: string; signature: Uint8Array };
export type CouncilSupport = { key: Uint8Array; newest: number; signature: Uint8Array };
export type CouncilAct =
  | { membership: { keys: Array<Uint8Array>; joining: Array<CouncilReady> } }
  | { parameters: Parameters }
  | { upgrade: { protocol: number; support: Array<CouncilSupport> } }
  | { module_parameters: Array<[string, bigint]> }
  | { permit: { account: string; permitted: boolean } }
  | { spend_fees: { asset: number; to: string; units: bigint } };
export type CredentialsIssuer = { key: Uint8Array; attributes: Array<string> };
export type CredentialsWeeklyCertificate = { holder: string; week: bigint; values: Array<string>; signature: Uint8Array };
export type CredentialsAllowance = { asset: number; units: bigint; budget: bigint };
export type CredentialsPurposeTerms = { issuer: string; requires: Array<string | null>; until_ms: bigint; options: Array<string>; allowance: CredentialsAllowance | null };
export type CredentialsPurposeId = { owner: string; name: string };
export type CredentialsEnrol = { purpose: CredentialsPurposeId; issuer: string; issuer_key: Uint8Array; week: bigint; disclosed: Array<string | null>; pseudonym: Uint8Array; proof: Uint8Array };
export type CredentialsAct =
  | { found: CredentialsIssuer }
  | { apply: { issuer: string; request: Uint8Array; backup: Uint8Array } }
  | { certify: { certificates: Array<CredentialsWeeklyCertificate> } }
  | { open: { name: string; terms: CredentialsPurposeTerms } }
  | { enrol: CredentialsEnrol }
  | { pay: { purpose: CredentialsPurposeId; asset: number; units: bigint; reference: string } }
  | { vote: { purpose: CredentialsPurposeId; option: number } }
  | { return_budget: { name: string } };
export type CredentialsEvent =
  | { paid: { pseudonym: Uint8Array } };
export type CredentialsHolder = { issuer: string; account: string; request: Uint8Array; backup: Uint8Array; certificates: Array<CredentialsWeeklyCertificate> };
export type CredentialsPurpose = { terms: CredentialsPurposeTerms; enrolled: bigint; votes: Array<bigint> };
export type CurrenciesCurrency = { code: string; symbol: string; decimals: number };
export type CurrenciesReportedRate = { currency: string; price: bigint };
export type CurrenciesAct =
  | { name: CurrenciesCurrency }
  | { list: CurrenciesCurrency }
  | { set_reporters: { accounts: Array<string> } }
  | { post: { as_of_ms: bigint; rates: Array<CurrenciesReportedRate> } }
  | { retire: { currency: string } };
export type CurrenciesCurrencyRate = { price: bigint; bid: bigint; ask: bigint; until_ms: bigint; is_bounded: boolean; day: bigint; opening: bigint };
export type CurrenciesForeignCurrency = { currency: CurrenciesCurrency; rate: CurrenciesCurrencyRate | null };
export type DutiesAct =
  | { address: string }
  | { rejoin: { nonce: bigint } }
  | { evidence: Uint8Array };
export type DutiesEquivocation = { epoch: bigint; validator: number };
export type EquityIncome = { dividends: bigint; buyback: bigint; treasury: bigint; claimed: bigint };
export type EquityBeneficiaries = { financing: string; community: string; research: string; business: string; marketing: string; team: string };
export type EquityCommittee = { keys: Array<Uint8Array>; threshold: number };
export type EquityAct =
  | { create: { symbol: string; beneficiaries: EquityBeneficiaries; committee: EquityCommittee } }
  | "list"
  | "claim"
  | { spend: { asset: number; to: string; units: bigint } }
  | { set_committee: EquityCommittee }
  | { elect_committee: EquityCommittee }
  | { appoint_chair: { account: string; daily_point: bigint; daily_wmall: bigint } }
  | { pay_as_chair: { asset: number; to: string; units: bigint; reference: string } };
export type EquityAllocation =
  | "financing"
  | "community"
  | "research"
  | "business"
  | "foundation"
  | "marketing"
  | "team"
  | "validators";
export type EquityGrant = { allocation: EquityAllocation; beneficiary: string; released: bigint };
export type EquityChair = { account: string; daily_point: bigint; daily_wmall: bigint; day: bigint; paid_point: bigint; paid_wmall: bigint };
export type EquityCommitteeTerm = { keys: Array<Uint8Array>; threshold: number; until_ms: bigint; grace_until_ms: bigint; chair: EquityChair | null };
export type EvmToken = { evm_chain: bigint; address: Uint8Array; deployment: Uint8Array };
export type EvmSignatory = { account: string; address: Uint8Array };
export type EvmMandate = { number: bigint; signers: Array<EvmSignatory>; daily_limit: bigint; minimum: bigint };
export type EvmAttestation =
  | { approve: { transfer: string; signature: Uint8Array } }
  | { minted: { transfer: string } }
  | { expired: { transfer: string; block: bigint; time_s: bigint } }
  | { burnt: { number: bigint; to: string; units: bigint } }
  | { endorse: { signature: Uint8Array } }
  | { installed: { token: EvmToken; mandate: EvmMandate } }
  | { resume: { pause: bigint; signature: Uint8Array } };
export type EvmVaultQuote = { coin: Uint8Array; price: bigint; decimals: number; minimum: bigint };
export type EvmAct =
  | { appoint: { token: EvmToken; mandate: EvmMandate } }
  | { halt: { is_halted: boolean } }
  | { send: { to: Uint8Array; units: bigint; timeout_s: number; reference: string } }
  | { attest: Array<EvmAttestation> }
  | "pause"
  | { report: { is_healthy: boolean } }
  | { open_vault: { evm_chain: bigint; address: Uint8Array; quote: EvmVaultQuote } }
  | { cover: { units: bigint } };
export type EvmBridge = { ledger: Uint8Array; token: EvmToken; mandate: EvmMandate | null; next: EvmMandate | null; appointed_ms: bigint; paused_by: string | null; pauses: bigint; is_halted: boolean; transfers: bigint; next_burn: bigint; pending: bigint; minted: bigint; released: bigint; day: bigint; sent_today: bigint; released_today: bigint };
export type EvmProgress =
  | "open"
  | "minted"
  | "refunded";
export type EvmOutbound = { id: string; number: bigint; to: Uint8Array; units: bigint; sent_ms: bigint; deadline_s: bigint; progress: EvmProgress };
export type EvmBurn = { to: string; units: bigint; released: bigint };
export type EvmVault = { gateway: string; member: number; evm_chain: bigint; address: Uint8Array; quote: EvmVaultQuote; first_payout: bigint };
export type ExchangeFeeMode =
  | "settled"
  | "spread";
export type ExchangePosted = { price: bigint; from_ms: bigint; until_ms: bigint };
export type ExchangeRate = { mode: ExchangeFeeMode; current: ExchangePosted; next: ExchangePosted | null; recent: Array<ExchangePosted> };
export type ExchangeForeignRate = { merchant: string; currency: string; rate: ExchangeRate };
export type ExchangeAct =
  | { set_rate: { merchant: string; price: bigint; valid_for_ms: bigint } }
  | { set_mode: { merchant: string; mode: ExchangeFeeMode } }
  | { sell: { merchant: string; units: bigint; limit: bigint; reference: string } }
  | { buy: { merchant: string; units: bigint; limit: bigint; reference: string } }
  | { convert: { from: string; to: string; units: bigint; limit: bigint; reference: string } }
  | { set_foreign_rate: { merchant: string; currency: string; price: bigint; valid_for_ms: bigint } };
export type ExchangeEvent =
  | { rate: { asset: number; mode: ExchangeFeeMode; current: ExchangePosted; next: ExchangePosted | null } }
  | { sold: { asset: number; units: bigint; point: bigint } }
  | { bought: { asset: number; units: bigint; point: bigint } };
export type GovCandidate = { member: string; key: Uint8Array; address: string; stake: bigint; is_retiring: boolean };
export type GovNodeOwner = { member: string; stake: bigint };
export type GovMemberClass =
  | "enterprise"
  | "non_profit"
  | "academic"
  | "partner"
  | "regulator"
  | "consumer_representative";
export type GovClassTerms = { class: GovMemberClass; reserved_seats: number; stake: bigint | null };
export type GovElection = { number: number; from_ms: bigint; until_ms: bigint; next_ms: bigint; votes: Array<[string, bigint]> };
export type GovLock = { locked: bigint; unlocking: bigint; unlock_ms: bigint; group: string };
export type GovVoter = { locked: bigint; weight: bigint; regrouped_ms: bigint };
export type GovNode = { key: Uint8Array; address: string; signature: Uint8Array };
export type WmallElectorate =
  | "seats"
  | "weight";
export type GovMeasure = { module: number; payload: Uint8Array };
export type GovMotion = { title: string; text: string; electorate: WmallElectorate; measures: Array<GovMeasure> };
export type GovAct =
  | "hand_over"
  | { lock: { units: bigint } }
  | { set_group: { member: string; group: string } }
  | { stand: GovNode }
  | "retire"
  | { follow: GovNode }
  | { elect: { candidates: Array<string> } }
  | { propose: GovMotion }
  | { vote: { proposal: bigint; approves: boolean } }
  | { answer: { roll_call: bigint; connected: Array<Uint8Array> } }
  | { cancel: { proposal: bigint } }
  | { propose_poll: { motion: GovMotion; script: number; options: Array<string> } }
  | { cast: { proposal: bigint; ballot: string } }
  | { set_voter_issuer: { issuer: string | null } }
  | { set_class: { member: string; class: GovMemberClass } }
  | { set_class_terms: GovClassTerms }
  | "recount";
export type GovEvent =
  | { proposed: { proposal: bigint } };
export type GovPoll = { script: number; options: Array<string>; ballots: number; turnout: bigint; winner: number | null };
export type GovStage =
  | "voting"
  | "rejected"
  | "passed"
  | "executed"
  | "failed";
export type GovSeatVote = { key: Uint8Array; approves: boolean };
export type GovProposal = { id: bigint; proposer: string; motion: GovMotion; deposit: bigint; stage: GovStage; from_ms: bigint; until_ms: bigint; due_ms: bigint; yes: bigint; no: bigint; needed: bigint; seats: Array<GovSeatVote> };
export type GovRollCall = { number: bigint; answered: Array<Uint8Array>; seen: Array<[Uint8Array, number]> };
export type GovPresence = { key: Uint8Array; misses: number };
export type GrowthCampaign = { community: bigint; marketing: bigint; rate_bps: number; half_life_ms: bigint; price: bigint };
export type GrowthPool =
  | "community"
  | "marketing";
export type GrowthAct =
  | { start: GrowthCampaign }
  | { fund: { pool: GrowthPool; units: bigint; reference: string } }
  | { reclaim: { pool: GrowthPool } }
  | { accept: { referrer: string } }
  | "claim";
export type IssuersAct =
  | { create: { name: string; decimals: number; terms: AssetTerms } }
  | { set_symbol: { asset: number; symbol: string } }
  | { set_issuer: { asset: number; issuer: string } }
  | { freeze: { asset: number; account: string; frozen: boolean } };
export type IssuersEvent =
  | { defined: { asset: number; symbol: string } }
  | { issuer_changed: { asset: number; issuer: string } }
  | { frozen: { asset: number; account: string; frozen: boolean } };
export type KeysSetKeys = { keys: Array<Uint8Array>; threshold: number };
export type MallFulfilment =
  | "shipping"
  | "pickup"
  | "service";
export type MallCharges = { goods: bigint; discount: bigint; delivery_fee: bigint; coupon: string; fulfilment: MallFulfilment; method: string; location: string };
export type MallTerms = { address_key: Uint8Array; address_bucket: string; referral_bps: number; earn: bigint };
export type MallAttribute = { name: string; value: string };
export type MallDetails = { code: string; name: string; category: string; attributes: Array<MallAttribute>; return_days: number; description: Uint8Array | null; images: Array<Uint8Array> };
export type MallVariant = { sku: string; name: string; price: bigint | null; limit: number | null; stock: number | null };
export type MallListing = { details: MallDetails; variants: Array<MallVariant> };
export type MallStockChange =
  | { add: number }
  | { remove: number }
  | { set: number };
export type MallUnits = { sku: string; quantity: number };
export type MallPurchase = { merchant: string; lines: Array<MallUnits>; max_total: bigint; min_return_days: number; convert: Array<MallConversion>; address: Uint8Array | null; referrer: string | null; reference: string };
export type MallStep =
  | "accept"
  | { reject: { reason: string } }
  | "cancel"
  | { ship: { tracking: string } }
  | "receive"
  | { return: { lines: Array<MallUnits>; reason: string } }
  | { refund: { restock: boolean } }
  | { dispute: { reason: string } }
  | { rule: { refund: bigint; penalty: bigint; reason: string } }
  | "close"
  | { rate: { sku: string; stars: number } }
  | { refund_all: { restock: boolean } }
  | "withdraw_return";
export type MallTarget =
  | "banner"
  | { keyword: string };
export type MallChoices = { method: string; coupon: string };
export type MallDeliveryMethod = { name: string; is_pickup: boolean; fee: bigint; free_from: bigint | null; location: string };
export type MallVerification = { purpose: CredentialsPurposeId; is_anonymous: boolean };
export type MallPolicy = { methods: Array<MallDeliveryMethod>; locations: Array<string>; verification: MallVerification | null; second_level_bps: number };
export type MallSalePrice = { price: bigint; from_ms: bigint; until_ms: bigint };
export type MallMarkdown = { sku: string; sale: MallSalePrice | null };
export type MallDiscount =
  | { amount: bigint }
  | { share: number };
export type MallCoupon = { code: string; discount: MallDiscount; min_total: bigint; from_ms: bigint; until_ms: bigint; max_uses: number | null; per_buyer: number | null };
export type MallMovement =
  | "receipt"
  | "count"
  | "write_off"
  | { move_to: string };
export type MallReportPrices = { market: bigint; category: bigint; product: bigint };
export type MallDetail =
  | "market"
  | "category"
  | "product";
export type BillsRefund = { lines: Array<MallUnits>; units: bigint | null; restock: boolean; reference: string };
export type MallShopRules = { return_voids_coupon: boolean; only_invited_referrers: boolean };
export type MallPriceChange =
  | { products: Array<MallListing> }
  | { markdowns: Array<MallMarkdown> }
  | { coupon: MallCoupon }
  | { policy: MallPolicy };
export type BillsCashNote = { merchant: string; sale: string; currency: string | null; units: bigint; is_refund: boolean; reference: string };
export type MallAct =
  | { open: MallTerms }
  | "close"
  | "unstake"
  | { list: { merchant: string; products: Array<MallListing> } }
  | { delist: { merchant: string; skus: Array<string> } }
  | { stock: { merchant: string; sku: string; change: MallStockChange; reference: string } }
  | { place: MallPurchase }
  | { update: { order: bigint; step: MallStep } }
  | { bid: { merchant: string; target: MallTarget; product: string; units: bigint } }
  | { buy_report: { merchant: string; until_ms: bigint; limit: bigint } }
  | { checkout: { purchase: MallPurchase; choices: MallChoices } }
  | { set_policy: { merchant: string; policy: MallPolicy } }
  | { set_sales: { merchant: string; markdowns: Array<MallMarkdown> } }
  | { set_services: { merchant: string; skus: Array<string>; is_service: boolean } }
  | { set_coupon: { merchant: string; coupon: MallCoupon } }
  | { end_coupon: { merchant: string; code: string } }
  | { inventory: { merchant: string; location: string; movement: MallMovement; lines: Array<MallUnits>; reference: string } }
  | { block: { merchant: string; buyer: string; is_blocked: boolean } }
  | { offer_reports: MallReportPrices }
  | { share_sales: { provider: string | null } }
  | { buy_provider_report: { member: string; provider: string; until_ms: bigint; detail: MallDetail; limit: bigint } }
  | { refund: { order: bigint; refund: BillsRefund } }
  | { set_rules: { merchant: string; rules: MallShopRules } }
  | { refund_bill: { bill: BillsBill; refund: BillsRefund } }
  | { cancel_bill: { bill: BillsBill; as_till: boolean } }
  | { set_currency: { currency: string | null } }
  | { in_currency: { currency: string; merchant: string; change: MallPriceChange } }
  | { note_cash: BillsCashNote };
export type MallOrderState =
  | "placed"
  | "accepted"
  | "shipped"
  | "received"
  | "returning"
  | "disputed"
  | "closed"
  | "returned"
  | "rejected"
  | "cancelled"
  | "expired";
export type MallEvent =
  | { order: { order: bigint; state: MallOrderState } };
export type MallDelivery = { bucket: string; digest: Uint8Array };
export type MallPayout = { proceeds: bigint; fee: bigint; commission: bigint; points: bigint };
export type MallChange = { state: MallOrderState; at_ms: bigint; note: string };
export type MallOrder = { id: bigint; buyer: string; merchant: string; state: MallOrderState; deadline_ms: bigint | null; total: bigint; refunded: bigint; delivery: MallDelivery | null; referrer: string | null; fee_bps: number; referral_bps: number; earn: bigint; payout: MallPayout | null; history: Array<MallChange>; timer: bigint };
export type MallLine = { sku: string; product: number; price: bigint; quantity: number; returning: number; returned: number; return_days: number; stars: number | null; category: bigint; is_limited: boolean };
export type MallLateRefunds = { units: bigint; quantities: Array<number> };
export type MallRatings = { count: bigint; stars: bigint };
export type MallShop = { merchant: string; is_open: boolean; stake: bigint; terms: MallTerms; ratings: MallRatings };
export type MallProduct = { id: number; merchant: string; details: MallDetails; skus: Array<string>; ratings: MallRatings };
export type MarketPair = { decimals: number; bids: number; asks: number; auction_ms: bigint | null; auctions: bigint };
export type MarketSide =
  | "buy"
  | "sell";
export type MarketCommission = { broker: string; bps: number };
export type MarketTerms = { asset: number; side: MarketSide; units: bigint; price: bigint; commission: MarketCommission | null };
export type MarketOrder = { id: bigint; owner: string; terms: MarketTerms; until_ms: bigint; firm_ms: bigint; height: bigint; transaction: string };
export type MarketQuantity = { asset: number; units: bigint };
export type MarketOffer = { subscription_limit: bigint; redemption_limit: bigint; floor: bigint; ceiling: bigint };
export type MarketAct =
  | { place: { terms: MarketTerms; valid_for_ms: bigint; reference: string } }
  | { cancel: { order: bigint } }
  | { swap: { with: string; give: MarketQuantity; take: MarketQuantity; reference: string } }
  | { trade_with_treasury: { side: MarketSide; units: bigint; limit: bigint; reference: string } }
  | { set_offer: MarketOffer };
export type MarketAuction = { time_ms: bigint; price: bigint; units: bigint };
export type MembersRole =
  | "merchant"
  | "gateway"
  | "market_maker"
  | "broker"
  | "arbiter"
  | "holder"
  | "community";
export type MembersStatus =
  | "active"
  | "suspended"
  | "revoked";
export type MembersRight =
  | "till"
  | "finance"
  | "rates";
export type MembersTillSettings = { amount_per_point: bigint; usual_max_amount: bigint; time_zone: string; day_start_minute: number };
export type MembersAct =
  | { admit: { account: string; name: string; roles: Array<MembersRole>; deposit: bigint } }
  | { set_status: { account: string; status: MembersStatus } }
  | { delegate: { account: string; right: MembersRight; daily_limit: bigint } }
  | { dismiss: { account: string } }
  | { sponsor: { account: string; units: number } }
  | "leave"
  | { set_data_provider: { account: string; is_admitted: boolean } }
  | { appoint_manager: { account: string; daily_amount: bigint; daily_points: bigint } }
  | { set_till: { merchant: string; account: string; daily_limit: bigint | null } }
  | { set_till_settings: { merchant: string; settings: MembersTillSettings } }
  | { approve_till: { merchant: string; account: string; daily_points: bigint; daily_refunds: bigint } };
export type MembersMember = { account: string; id: number; name: string; roles: Array<MembersRole>; status: MembersStatus; deposit: bigint };
export type MembersEvent =
  | { member: MembersMember }
  | { staff: { merchant: string; account: string; right: MembersRight | null } };
export type PaymentsNote = { memo: string; reference: string };
export type PaymentsAct =
  | { transfer: { asset: number; to: string; units: bigint; note: PaymentsNote } }
  | { issue: { asset: number; to: string; units: bigint; note: PaymentsNote } }
  | { hold: { asset: number; to: string; units: bigint; duration_ms: bigint; note: PaymentsNote } }
  | { capture: { hold: bigint; units: bigint } }
  | { void: { hold: bigint } };
export type PaymentsReferenced = { content: Uint8Array; transaction: string; height: bigint; hold: bigint | null };
export type PaymentsEvent =
  | { repeated: PaymentsReferenced };
export type PointsCustomer =
  | { account: string }
  | { member: Uint8Array };
export type PointsChange =
  | { award: { customer: PointsCustomer; units: bigint } }
  | { reverse: { sale: string; units: bigint | null } }
  | { deduct: { member: Uint8Array; units: bigint } }
  | { redeem: { member: Uint8Array; units: bigint } };
export type PointsEntry = { reference: string; change: PointsChange };
export type PointsAct =
  | { create: { symbol: string; name: string; decimals: number; fingerprint: Uint8Array } }
  | { record: { merchant: string; entries: Array<PointsEntry> } }
  | { redeem: { merchant: string; units: bigint; reference: string } }
  | { offer_link: { merchant: string; member: Uint8Array; account: string } }
  | { accept_link: { merchant: string } }
  | { return: { merchant: string; units: bigint; reference: string } }
  | { set_pending: { seconds: number } }
  | { rekey: { fingerprint: Uint8Array; moves: Array<[Uint8Array, Uint8Array]> } }
  | { claim: { merchant: string; sale: string; voucher: string; units: bigint } };
export type PointsEvent =
  | { created: { merchant: string; asset: number } }
  | { recorded: { asset: number; customer: PointsCustomer; units: bigint; debt: bigint } }
  | { repeated: { transaction: string; height: bigint } }
  | { linked: { asset: number; member: Uint8Array; account: string } };
export type PointsProgram = { merchant: string; asset: number; decimals: number; fingerprint: Uint8Array; held: bigint; debt: bigint };
export type PointsCard = { balance: bigint; debt: bigint; account: string | null; forwarded: bigint; offered: string | null };
export type PointsRecorded = { content: Uint8Array; transaction: string; height: bigint; customer: PointsCustomer; reversible: bigint | null };
export type PointsMemberTotals = { debt: bigint; pending: bigint; links: bigint };
export type PrivateAct =
  | { register: { key: Uint8Array } }
  | { create: { collection: string; bucket: string } }
  | { set_member: { collection: string; account: string; is_member: boolean } }
  | { commit: { collection: string; id: Uint8Array } }
  | { purge: { collection: string; id: Uint8Array } };
export type PrivateCollection = { number: number; owner: string; bucket: string; members: Array<string> };
export type PrivatePrivateRecord = { collection: string; id: Uint8Array; author: string; time_ms: bigint; purged_ms: bigint | null };
export type RecordsRecord = { topic: string; data: Uint8Array };
export type RecordsRecorded = { transaction: string };
export type RecoveryGuardians = { accounts: Array<string>; threshold: number; delay_s: number };
export type RecoveryAct =
  | { rotate: { key: Uint8Array; reader_key: Uint8Array; address_key: Uint8Array } }
  | { set_guardians: RecoveryGuardians }
  | { recover: { account: string; key: Uint8Array } }
  | "object";
export type ReserveFunds = { currency: string; held: bigint; reserved: bigint; first_payout: bigint };
export type CurrenciesMoney = { currency: string; units: bigint };
export type ReserveAct =
  | { open: { symbol: string } }
  | { list: { merchant: string; ceiling: bigint; haircut_bps: number } }
  | { attest: { to: string; units: bigint; reference: string } }
  | { withdraw: { gateway: string; units: bigint; reference: string } }
  | { pay: { withdrawal: bigint } }
  | { decline: { withdrawal: bigint } }
  | { mint: { merchant: string; units: bigint; limit: bigint; reference: string } }
  | { redeem: { merchant: string; units: bigint; limit: bigint; reference: string } }
  | { correct: { gateway: string; reference: string; units: bigint } }
  | { move: { from: string; to: string; units: bigint } }
  | { liquidate: { merchant: string } }
  | { write_off: { merchant: string; units: bigint; reference: string } }
  | { cancel: { gateway: string; withdrawal: bigint } }
  | { name_currency: { held: CurrenciesMoney } }
  | { attest_foreign: { to: string; money: CurrenciesMoney; reference: string } }
  | { top_up: { money: CurrenciesMoney; reference: string } }
  | { take_surplus: { money: CurrenciesMoney; reference: string } }
  | { transfer: { to: string; units: bigint; reference: string } }
  | { restate: { gateway: string; recorded: CurrenciesMoney; held: CurrenciesMoney; reference: string } }
  | { transfer_funds: { to: string; units: bigint; sent: CurrenciesMoney | null; received: CurrenciesMoney | null; reference: string } }
  | { withdraw_foreign: { gateway: string; money: CurrenciesMoney; limit: bigint; reference: string } }
  | { correct_foreign: { gateway: string; reference: string; money: CurrenciesMoney } };
export type ReserveGateway = { account: string; id: number; attested: bigint; pending: bigint; day: bigint; today: bigint };
export type ReserveWithdrawal = { id: bigint; holder: string; units: bigint; fee: bigint; reference: string; until_ms: bigint };
export type ReserveListing = { merchant: string; asset: number; ceiling: bigint; haircut_bps: number; points: bigint; minted: bigint };
export type RewardsBudget = { trade: bigint; storage: bigint };
export type RewardsAttestors = { accounts: Array<string>; threshold: number };
export type RewardsRegistration = { disk: Uint8Array; account: string; signed_ms: bigint; signature: Uint8Array };
export type RewardsNodeFigures = { node: string; disk: Uint8Array; unprotected_bytes: bigint; single_bytes: bigint; double_bytes: bigint; passed: number; failed: number; availability_bps: number };
export type RewardsAct =
  | { set_budget: RewardsBudget }
  | { set_attestors: RewardsAttestors }
  | { join: { community: string | null } }
  | { register: Array<RewardsRegistration> }
  | { report: { period: number; nodes: Array<RewardsNodeFigures> } }
  | "claim";
export type RewardsPeriod = { number: number; from_ms: bigint; until_ms: bigint; fees: bigint; trade_reward: bigint; storage_reward: bigint; is_unattested: boolean };
export type RewardsEarnings = { claimable: bigint; fees: bigint; period: number; community: string | null };
export type RewardsNodeReward = { figures: RewardsNodeFigures; account: string | null; reward: bigint };
export type SettlementLiability = { opening: bigint; awarded: bigint; bought: bigint; redeemed: bigint; sold: bigint; reversed: bigint; burnt: bigint; closing: bigint; pending: bigint; value: bigint; cover: bigint; pending_s: number; claim_until_ms: bigint | null };
export type SettlementAct =
  | { deposit: { merchant: string; units: bigint; reference: string } }
  | { withdraw: { merchant: string; units: bigint; reference: string } }
  | { dispute: { merchant: string; period: number; reason: string } }
  | { rule: { merchant: string; period: number; refund: bigint; reason: string } };
export type SettlementEvent =
  | { closed: { merchant: string; period: number; hash: Uint8Array; required: bigint; cover_by_ms: bigint | null } }
  | { disputed: { merchant: string; period: number } }
  | { paid: { merchant: string; period: number; payout: bigint; refund: bigint } };
export type SettlementLineKind =
  | "points_sold"
  | "points_bought"
  | "fee"
  | "deposit"
  | "withdrawal"
  | "payout"
  | "refund"
  | "sales"
  | "returns"
  | "mall_fee"
  | "commissions"
  | "proceeds";
export type SettlementLine = { kind: SettlementLineKind; count: bigint; units: bigint };
export type SettlementPeriod = { merchant: string; name: string; number: number; from_ms: bigint; until_ms: bigint; opening: bigint; closing: bigint; lines: Array<SettlementLine>; previous: Uint8Array };
export type SettlementDeposit = { required: bigint; cover_by_ms: bigint | null; withheld: bigint; volumes: Array<bigint>; fee_remainder: bigint; open: SettlementPeriod };
export type SettlementRuling = { arbiter: string; refund: bigint; reason: string };
export type SettlementStatement = { period: SettlementPeriod; hash: Uint8Array; pay_at_ms: bigint; dispute: string | null; ruling: SettlementRuling | null; paid: bigint | null };
export type ShieldedOutput = { owner: string; commitment: Uint8Array; for_owner: Uint8Array; for_auditor: Uint8Array };
export type ShieldedMove = { asset: number; spend: Array<bigint>; shield: bigint; outputs: Array<ShieldedOutput>; unshield: bigint; offset: Uint8Array; auditor: string | null; reference: string; proof: Uint8Array };
export type ShieldedAct =
  | { enable: { asset: number; auditor: string | null } }
  | { move: ShieldedMove };
export type ShieldedPool = { asset: number; auditor: string | null; total: bigint };
export type ShieldedHiddenNote = { id: bigint; asset: number; from: string; output: ShieldedOutput };
export type Action =
  | { assets: AssetsAct }
  | { records: RecordsRecord }
  | { keys: KeysSetKeys }
  | { council: CouncilAct }
  | { duties: DutiesAct }
  | { issuers: IssuersAct }
  | { payments: PaymentsAct }
  | { members: MembersAct }
  | { points: PointsAct }
  | { reserve: ReserveAct }
  | { exchange: ExchangeAct }
  | { settlement: SettlementAct }
  | { equity: EquityAct }
  | { rewards: RewardsAct }
  | { market: MarketAct }
  | { gov: GovAct }
  | { mall: MallAct }
  | { channels: ChannelsAct }
  | { private: PrivateAct }
  | { credentials: CredentialsAct }
  | { shielded: ShieldedAct }
  | { recovery: RecoveryAct }
  | { bills: BillsAct }
  | { contracts: ContractsAct }
  | { evm: EvmAct }
  | { growth: GrowthAct }
  | { currencies: CurrenciesAct };
export type DecodedEvent =
  | { ledger: LedgerEvent }
  | { assets: AssetsAssetCreated }
  | { records: RecordsRecorded }
  | { duties: DutiesEquivocation }
  | { issuers: IssuersEvent }
  | { payments: PaymentsEvent }
  | { members: MembersEvent }
  | { points: PointsEvent }
  | { exchange: ExchangeEvent }
  | { settlement: SettlementEvent }
  | { gov: GovEvent }
  | { mall: MallEvent }
  | { channels: ChannelsEvent }
  | { credentials: CredentialsEvent }
  | { bills: BillsEvent }
  | { contracts: ContractsEvent };

export interface Types {
  Body: Body;
  Unsigned: Unsigned;
  Signed: Signed;
  Transaction: Transaction;
  Event: Event;
  Receipt: Receipt;
  Header: Header;
  FeeRule: FeeRule;
  Parameters: Parameters;
  Checkpoint: Checkpoint;
  VoteKind: VoteKind;
  Vote: Vote;
  Certificate: Certificate;
  CertifiedCheckpoint: CertifiedCheckpoint;
  FinalReceipt: FinalReceipt;
  KeyProof: KeyProof;
  AccountProof: AccountProof;
  Account: Account;
  Holding: Holding;
  Asset: Asset;
  FirstValidator: FirstValidator;
  HoldState: HoldState;
  HoldTerms: HoldTerms;
  LedgerEvent: LedgerEvent;
  Stream: Stream;
  Share: Share;
  AssetTerms: AssetTerms;
  FailedAction: FailedAction;
  Freeze: Freeze;
  Hold: Hold;
  AssetsAct: AssetsAct;
  AssetsAssetCreated: AssetsAssetCreated;
  BillsBill: BillsBill;
  MallConversion: MallConversion;
  BillsAct: BillsAct;
  BillsPayment: BillsPayment;
  BillsEvent: BillsEvent;
  ChannelsSide: ChannelsSide;
  ChannelsAct: ChannelsAct;
  ChannelsTransfer: ChannelsTransfer;
  ChannelsEvent: ChannelsEvent;
  ChannelsPeer: ChannelsPeer;
  ChannelsLink: ChannelsLink;
  ContractsFunds: ContractsFunds;
  ContractsCall: ContractsCall;
  ContractsAct: ContractsAct;
  ContractsEvent: ContractsEvent;
  ContractsContract: ContractsContract;
  ContractsSlot: ContractsSlot;
  CouncilReady: CouncilReady;
  CouncilSupport: CouncilSupport;
  CouncilAct: CouncilAct;
  CredentialsIssuer: CredentialsIssuer;
  CredentialsWeeklyCertificate: CredentialsWeeklyCertificate;
  CredentialsAllowance: CredentialsAllowance;
  CredentialsPurposeTerms: CredentialsPurposeTerms;
  CredentialsPurposeId: CredentialsPurposeId;
  CredentialsEnrol: CredentialsEnrol;
  CredentialsAct: CredentialsAct;
  CredentialsEvent: CredentialsEvent;
  CredentialsHolder: CredentialsHolder;
  CredentialsPurpose: CredentialsPurpose;
  CurrenciesCurrency: CurrenciesCurrency;
  CurrenciesReportedRate: CurrenciesReportedRate;
  CurrenciesAct: CurrenciesAct;
  CurrenciesCurrencyRate: CurrenciesCurrencyRate;
  CurrenciesForeignCurrency: CurrenciesForeignCurrency;
  DutiesAct: DutiesAct;
  DutiesEquivocation: DutiesEquivocation;
  EquityIncome: EquityIncome;
  EquityBeneficiaries: EquityBeneficiaries;
  EquityCommittee: EquityCommittee;
  EquityAct: EquityAct;
  EquityAllocation: EquityAllocation;
  EquityGrant: EquityGrant;
  EquityChair: EquityChair;
  EquityCommitteeTerm: EquityCommitteeTerm;
  EvmToken: EvmToken;
  EvmSignatory: EvmSignatory;
  EvmMandate: EvmMandate;
  EvmAttestation: EvmAttestation;
  EvmVaultQuote: EvmVaultQuote;
  EvmAct: EvmAct;
  EvmBridge: EvmBridge;
  EvmProgress: EvmProgress;
  EvmOutbound: EvmOutbound;
  EvmBurn: EvmBurn;
  EvmVault: EvmVault;
  ExchangeFeeMode: ExchangeFeeMode;
  ExchangePosted: ExchangePosted;
  ExchangeRate: ExchangeRate;
  ExchangeForeignRate: ExchangeForeignRate;
  ExchangeAct: ExchangeAct;
  ExchangeEvent: ExchangeEvent;
  GovCandidate: GovCandidate;
  GovNodeOwner: GovNodeOwner;
  GovMemberClass: GovMemberClass;
  GovClassTerms: GovClassTerms;
  GovElection: GovElection;
  GovLock: GovLock;
  GovVoter: GovVoter;
  GovNode: GovNode;
  WmallElectorate: WmallElectorate;
  GovMeasure: GovMeasure;
  GovMotion: GovMotion;
  GovAct: GovAct;
  GovEvent: GovEvent;
  GovPoll: GovPoll;
  GovStage: GovStage;
  GovSeatVote: GovSeatVote;
  GovProposal: GovProposal;
  GovRollCall: GovRollCall;
  GovPresence: GovPresence;
  GrowthCampaign: GrowthCampaign;
  GrowthPool: GrowthPool;
  GrowthAct: GrowthAct;
  IssuersAct: IssuersAct;
  IssuersEvent: IssuersEvent;
  KeysSetKeys: KeysSetKeys;
  MallFulfilment: MallFulfilment;
  MallCharges: MallCharges;
  MallTerms: MallTerms;
  MallAttribute: MallAttribute;
  MallDetails: MallDetails;
  MallVariant: MallVariant;
  MallListing: MallListing;
  MallStockChange: MallStockChange;
  MallUnits: MallUnits;
  MallPurchase: MallPurchase;
  MallStep: MallStep;
  MallTarget: MallTarget;
  MallChoices: MallChoices;
  MallDeliveryMethod: MallDeliveryMethod;
  MallVerification: MallVerification;
  MallPolicy: MallPolicy;
  MallSalePrice: MallSalePrice;
  MallMarkdown: MallMarkdown;
  MallDiscount: MallDiscount;
  MallCoupon: MallCoupon;
  MallMovement: MallMovement;
  MallReportPrices: MallReportPrices;
  MallDetail: MallDetail;
  BillsRefund: BillsRefund;
  MallShopRules: MallShopRules;
  MallPriceChange: MallPriceChange;
  BillsCashNote: BillsCashNote;
  MallAct: MallAct;
  MallOrderState: MallOrderState;
  MallEvent: MallEvent;
  MallDelivery: MallDelivery;
  MallPayout: MallPayout;
  MallChange: MallChange;
  MallOrder: MallOrder;
  MallLine: MallLine;
  MallLateRefunds: MallLateRefunds;
  MallRatings: MallRatings;
  MallShop: MallShop;
  MallProduct: MallProduct;
  MarketPair: MarketPair;
  MarketSide: MarketSide;
  MarketCommission: MarketCommission;
  MarketTerms: MarketTerms;
  MarketOrder: MarketOrder;
  MarketQuantity: MarketQuantity;
  MarketOffer: MarketOffer;
  MarketAct: MarketAct;
  MarketAuction: MarketAuction;
  MembersRole: MembersRole;
  MembersStatus: MembersStatus;
  MembersRight: MembersRight;
  MembersTillSettings: MembersTillSettings;
  MembersAct: MembersAct;
  MembersMember: MembersMember;
  MembersEvent: MembersEvent;
  PaymentsNote: PaymentsNote;
  PaymentsAct: PaymentsAct;
  PaymentsReferenced: PaymentsReferenced;
  PaymentsEvent: PaymentsEvent;
  PointsCustomer: PointsCustomer;
  PointsChange: PointsChange;
  PointsEntry: PointsEntry;
  PointsAct: PointsAct;
  PointsEvent: PointsEvent;
  PointsProgram: PointsProgram;
  PointsCard: PointsCard;
  PointsRecorded: PointsRecorded;
  PointsMemberTotals: PointsMemberTotals;
  PrivateAct: PrivateAct;
  PrivateCollection: PrivateCollection;
  PrivatePrivateRecord: PrivatePrivateRecord;
  RecordsRecord: RecordsRecord;
  RecordsRecorded: RecordsRecorded;
  RecoveryGuardians: RecoveryGuardians;
  RecoveryAct: RecoveryAct;
  ReserveFunds: ReserveFunds;
  CurrenciesMoney: CurrenciesMoney;
  ReserveAct: ReserveAct;
  ReserveGateway: ReserveGateway;
  ReserveWithdrawal: ReserveWithdrawal;
  ReserveListing: ReserveListing;
  RewardsBudget: RewardsBudget;
  RewardsAttestors: RewardsAttestors;
  RewardsRegistration: RewardsRegistration;
  RewardsNodeFigures: RewardsNodeFigures;
  RewardsAct: RewardsAct;
  RewardsPeriod: RewardsPeriod;
  RewardsEarnings: RewardsEarnings;
  RewardsNodeReward: RewardsNodeReward;
  SettlementLiability: SettlementLiability;
  SettlementAct: SettlementAct;
  SettlementEvent: SettlementEvent;
  SettlementLineKind: SettlementLineKind;
  SettlementLine: SettlementLine;
  SettlementPeriod: SettlementPeriod;
  SettlementDeposit: SettlementDeposit;
  SettlementRuling: SettlementRuling;
  SettlementStatement: SettlementStatement;
  ShieldedOutput: ShieldedOutput;
  ShieldedMove: ShieldedMove;
  ShieldedAct: ShieldedAct;
  ShieldedPool: ShieldedPool;
  ShieldedHiddenNote: ShieldedHiddenNote;
}

/** The key and the value of each table. */
export interface Tables {
  "ledger.retired-keys": [[string, Uint8Array], bigint];
  "ledger.stream": [null, Stream];
  "ledger.shares": [Uint8Array, Share];
  "ledger.asset-terms": [number, AssetTerms];
  "ledger.symbols": [string, number];
  "ledger.frozen": [[number, Uint8Array], null];
  "ledger.failed-actions": [null, Array<FailedAction>];
  "ledger.suspended": [null, Array<string>];
  "ledger.freezes": [string, Freeze];
  "ledger.holds": [bigint, Hold];
  "ledger.permits": [string, null];
  "ledger.predecessors": [null, Array<Uint8Array>];
  "bills.payments": [BillsBill, BillsPayment];
  "channels.peers": [Uint8Array, ChannelsPeer];
  "channels.outbox": [bigint, ChannelsTransfer];
  "channels.claimed": [[Uint8Array, bigint], null];
  "channels.links": [Uint8Array, ChannelsLink];
  "channels.bound-outbox": [bigint, [ChannelsTransfer, number]];
  "contracts.contracts": [bigint, ContractsContract];
  "contracts.code": [Uint8Array, Uint8Array];
  "contracts.slots": [bigint, ContractsSlot];
  "credentials.issuers": [string, CredentialsIssuer];
  "credentials.holders": [bigint, CredentialsHolder];
  "credentials.purposes": [CredentialsPurposeId, CredentialsPurpose];
  "currencies.point-currency": [null, CurrenciesCurrency];
  "currencies.foreign": [string, CurrenciesForeignCurrency];
  "currencies.reporters": [null, Array<string>];
  "equity.income": [null, EquityIncome];
  "equity.grants": [null, Array<EquityGrant>];
  "equity.committee-term": [null, EquityCommitteeTerm];
  "evm.bridge": [null, EvmBridge];
  "evm.transfers": [string, EvmOutbound];
  "evm.burns": [bigint, EvmBurn];
  "evm.vaults": [bigint, EvmVault];
  "exchange.foreign-rates": [bigint, ExchangeForeignRate];
  "exchange.rates": [string, ExchangeRate];
  "gov.candidates": [null, Array<GovCandidate>];
  "gov.nodes": [Uint8Array, GovNodeOwner];
  "gov.offenders": [Uint8Array, null];
  "gov.classes": [string, GovMemberClass];
  "gov.class-terms": [null, Array<GovClassTerms>];
  "gov.election": [null, GovElection];
  "gov.ranking": [null, Array<string>];
  "gov.locks": [string, GovLock];
  "gov.voters": [string, GovVoter];
  "gov.polls": [bigint, GovPoll];
  "gov.proposals": [bigint, GovProposal];
  "gov.failures": [bigint, number];
  "gov.roll-call": [null, GovRollCall];
  "gov.presence": [null, Array<GovPresence>];
  "mall.charges": [bigint, MallCharges];
  "mall.currencies": [string, string];
  "mall.orders": [bigint, MallOrder];
  "mall.lines": [bigint, Array<MallLine>];
  "mall.policies": [string, MallPolicy];
  "mall.foreign-policies": [string, MallPolicy];
  "mall.shop-rules": [string, MallShopRules];
  "mall.late-refunds": [bigint, MallLateRefunds];
  "mall.coupon-minimums": [bigint, bigint];
  "mall.shops": [string, MallShop];
  "mall.products": [bigint, MallProduct];
  "market.pairs": [number, MarketPair];
  "market.orders": [bigint, MarketOrder];
  "market.auctions": [bigint, MarketAuction];
  "market.offer": [null, MarketOffer];
  "members.till-settings": [string, MembersTillSettings];
  "members.members": [string, MembersMember];
  "payments.references": [[string, string], PaymentsReferenced];
  "reserve.point": [null, number];
  "points.programs": [string, PointsProgram];
  "points.merchants": [bigint, string];
  "points.cards": [bigint, PointsCard];
  "points.entries": [[string, string], PointsRecorded];
  "points.pending-units": [bigint, bigint];
  "points.member-totals": [bigint, PointsMemberTotals];
  "private.readers": [string, Uint8Array];
  "private.collections": [string, PrivateCollection];
  "private.records": [bigint, PrivatePrivateRecord];
  "reserve.funds": [bigint, ReserveFunds];
  "reserve.withdrawal-amounts": [bigint, CurrenciesMoney];
  "reserve.gateways": [bigint, ReserveGateway];
  "reserve.withdrawals": [bigint, ReserveWithdrawal];
  "reserve.payouts": [bigint, ReserveWithdrawal];
  "reserve.payout-counts": [number, bigint];
  "reserve.basket": [bigint, ReserveListing];
  "rewards.budget": [null, RewardsBudget];
  "rewards.open-period": [null, RewardsPeriod];
  "rewards.periods": [bigint, RewardsPeriod];
  "rewards.earnings": [string, RewardsEarnings];
  "rewards.attestors": [null, RewardsAttestors];
  "rewards.payouts": [Uint8Array, [string, bigint]];
  "rewards.node-rewards": [bigint, Array<RewardsNodeReward>];
  "settlement.liabilities": [bigint, SettlementLiability];
  "settlement.deposits": [bigint, SettlementDeposit];
  "settlement.statements": [bigint, SettlementStatement];
  "shielded.pools": [bigint, ShieldedPool];
  "shielded.notes": [bigint, ShieldedHiddenNote];
  "equity.wmall": [null, number];
  "equity.listed": [null, bigint];
  "gov.handed-over": [null, bigint];
}

/** The name of a primitive or of a type above, or a constructor. */
export type Layout =
  | string
  | ["fixed", number]
  | ["array", Layout, number]
  | ["list" | "option", Layout]
  | ["tuple", Layout[]]
  | ["struct" | "enum", { [name: string]: Layout }];

export const LAYOUTS: Record<string, Layout> = {
    "Body": ["struct", {"module": "u16", "payload": "bytes"}],
    "Unsigned": ["struct", {"version": "u8", "chain": ["fixed", 32], "sender": "account", "lane": "u8", "nonce": "u64", "valid_until_ms": "u64", "max_fee": "u64", "fee_payer": ["option", "account"], "signatures": "u8", "body": "Body"}],
    "Signed": ["struct", {"key": ["fixed", 32], "signature": ["fixed", 64]}],
    "Transaction": ["struct", {"unsigned": "Unsigned", "signatures": ["list", "Signed"]}],
    "Event": ["struct", {"module": "u16", "topic": "string", "data": "bytes"}],
    "Receipt": ["struct", {"id": "id", "code": "u16", "fee": "u64", "events": ["list", "Event"]}],
    "Header": ["struct", {"sequence": "u64", "epoch": "u64", "time": "u64", "parent": ["fixed", 32], "proposal": ["fixed", 32], "count": "u32", "transactions": ["fixed", 32], "receipts": ["fixed", 32], "writes": ["fixed", 32]}],
    "FeeRule": ["struct", {"asset": "u32", "base": "u64", "per_byte": "u64", "per_leaf": "u64"}],
    "Parameters": ["struct", {"checkpoint_interval": "u64", "archive_bound": "u64", "max_batches": "u32", "max_batch_bytes": "u32", "fees": "FeeRule"}],
    "Checkpoint": ["struct", {"sequence": "u64", "epoch": "u64", "time": "u64", "block": ["fixed", 32], "history": ["fixed", 32], "state": ["fixed", 32], "leaves": "u64", "validators": ["list", ["fixed", 32]], "next": ["option", ["tuple", ["u64", ["list", ["fixed", 32]]]]], "parameters": "Parameters"}],
    "VoteKind": ["enum", {
        "prepare": "unit",
        "commit": "unit",
        "checkpoint": "unit",
    }],
    "Vote": ["struct", {"epoch": "u64", "kind": "VoteKind", "view": "u64", "sequence": "u64", "digest": ["fixed", 32]}],
    "Certificate": ["struct", {"vote": "Vote", "signers": "bytes", "signatures": ["list", ["fixed", 64]]}],
    "CertifiedCheckpoint": ["struct", {"checkpoint": "Checkpoint", "certificate": "Certificate"}],
    "FinalReceipt": ["struct", {"receipt": "Receipt", "index": "u32", "in_block": ["list", ["fixed", 32]], "header": "Header", "in_history": ["list", ["fixed", 32]], "checkpoint": "CertifiedCheckpoint"}],
    "KeyProof": ["struct", {"beside": ["list", ["fixed", 32]], "leaf": ["option", ["tuple", [["fixed", 32], "bytes"]]]}],
    "AccountProof": ["struct", {"beside": ["list", ["fixed", 32]], "leaves": ["list", ["tuple", [["fixed", 32], "bytes"]]]}],
    "Account": ["struct", {"id": "account", "keys": ["list", ["fixed", 32]], "threshold": "u8", "nonces": ["array", "u64", 16]}],
    "Holding": ["struct", {"asset": "u32", "balance": "u64", "entries": "u64", "head": ["fixed", 32]}],
    "Asset": ["struct", {"name": "string", "decimals": "u8", "issuer": "account", "supply": "u64"}],
    "FirstValidator": ["struct", {"key": ["fixed", 32], "address": "string"}],
    "HoldState": ["enum", {
        "placed": "unit",
        "captured": "unit",
        "voided": "unit",
        "expired": "unit",
    }],
    "HoldTerms": ["struct", {"payer": "account", "payee": "account", "asset": "u32", "units": "u64", "until_ms": "u64"}],
    "LedgerEvent": ["enum", {
        "transfer": ["struct", {"asset": "u32", "from": "account", "to": "account", "units": "u64"}],
        "issue": ["struct", {"asset": "u32", "to": "account", "units": "u64"}],
        "burn": ["struct", {"asset": "u32", "from": "account", "units": "u64"}],
        "fee": ["struct", {"asset": "u32", "from": "account", "units": "u64"}],
        "hold": ["struct", {"hold": "u64", "state": "HoldState", "terms": "HoldTerms"}],
        "scheduled": ["struct", {"by": "id", "module": "u16", "at_ms": "u64", "height": "u64", "index": "u32"}],
    }],
    "Stream": ["struct", {"module": "u16", "asset": "u32", "idle": ["list", ["fixed", 16]], "earning": "u64", "index": "u128", "pending": "u64", "from_ms": "u64", "until_ms": "u64"}],
    "Share": ["struct", {"deposited": "u64", "index": "u128", "accrued": "u128"}],
    "AssetTerms": ["struct", {"symbol": "string", "cap": ["option", "u64"], "freezable": "bool"}],
    "FailedAction": ["struct", {"body": "Body", "code": "u16", "height": "u64", "time": "u64"}],
    "Freeze": ["struct", {"since_ms": "u64", "claims": ["option", "u32"], "has_new_key": "bool"}],
    "Hold": ["struct", {"module": "u16", "terms": "HoldTerms", "expiry": "u128"}],
    "AssetsAct": ["enum", {
        "transfer": ["struct", {"asset": "u32", "outputs": ["list", ["tuple", ["account", "u64"]]]}],
        "create": ["struct", {"name": "string", "decimals": "u8"}],
        "issue": ["struct", {"asset": "u32", "to": "account", "units": "u64"}],
        "burn": ["struct", {"asset": "u32", "units": "u64"}],
        "schedule": ["struct", {"asset": "u32", "to": "account", "units": "u64", "at_ms": "u64"}],
        "cancel": ["struct", {"transaction": "id", "at_ms": "u64"}],
    }],
    "AssetsAssetCreated": ["struct", {"asset": "u32"}],
    "BillsBill": ["struct", {"merchant": "account", "reference": "string", "units": "u64", "in_points": "bool"}],
    "MallConversion": ["struct", {"merchant": "account", "units": "u64", "limit": "u64"}],
    "BillsAct": ["enum", {
        "pay": ["struct", {"bill": "BillsBill", "convert": ["list", "MallConversion"], "until_ms": "u64"}],
    }],
    "BillsPayment": ["struct", {"merchant": "account", "payer": "account", "transaction": "id", "at_ms": "u64"}],
    "BillsEvent": ["enum", {
        "repeated": "BillsPayment",
    }],
    "ChannelsSide": ["enum", {
        "lock": ["struct", {"asset": "u32"}],
        "vouchers": ["struct", {"symbol": "string", "decimals": "u8"}],
        "bound_vouchers": ["struct", {"of": "u32", "symbol": "string", "decimals": "u8"}],
    }],
    "ChannelsAct": ["enum", {
        "connect": ["struct", {"peer": ["fixed", 32], "epoch": "u64", "validators": ["list", ["fixed", 32]], "side": "ChannelsSide"}],
        "follow": ["struct", {"peer": ["fixed", 32], "checkpoint": "bytes"}],
        "send": ["struct", {"peer": ["fixed", 32], "to": "account", "units": "u64", "timeout_ms": "u64", "reference": "string"}],
        "claim": ["struct", {"peer": ["fixed", 32], "id": "u64", "proof": "bytes"}],
        "settle": ["struct", {"id": "u64", "proof": "bytes"}],
        "pause": ["struct", {"peer": ["fixed", 32], "paused": "bool"}],
        "repoint": ["struct", {"peer": ["fixed", 32], "successor": ["fixed", 32], "validators": ["list", ["fixed", 32]]}],
    }],
    "ChannelsTransfer": ["struct", {"id": "u64", "peer": ["fixed", 32], "from": "account", "to": "account", "units": "u64", "is_return": "bool", "deadline_ms": "u64"}],
    "ChannelsEvent": ["enum", {
        "sent": "ChannelsTransfer",
        "claimed": "ChannelsTransfer",
        "delivered": "ChannelsTransfer",
        "refunded": "ChannelsTransfer",
    }],
    "ChannelsPeer": ["struct", {"chain": ["fixed", 32], "epoch": "u64", "validators": ["list", ["fixed", 32]], "asset": "u32", "is_voucher": "bool", "locked": "u64"}],
    "ChannelsLink": ["struct", {"peer": ["fixed", 32], "own": ["fixed", 32], "trusted": ["fixed", 32], "bound": ["option", "u32"], "is_paused": "bool"}],
    "ContractsFunds": ["struct", {"asset": "u32", "units": "u64"}],
    "ContractsCall": ["struct", {"contract": "u32", "method": "string", "arguments": ["list", "string"], "funds": ["option", "ContractsFunds"]}],
    "ContractsAct": ["enum", {
        "deploy": ["struct", {"name": "string", "code": "bytes", "arguments": ["list", "string"]}],
        "call": ["struct", {"call": "ContractsCall", "limit": "u64", "reference": "string"}],
        "set_enabled": ["struct", {"contract": "u32", "is_enabled": "bool"}],
        "set_approved": ["struct", {"contract": "u32", "is_approved": "bool"}],
        "stop": ["struct", {"contract": "u32"}],
        "return": ["struct", {"contract": "u32", "to": "account", "funds": "ContractsFunds"}],
        "release": ["struct", {"contract": "u32", "to": "account", "funds": "ContractsFunds"}],
    }],
    "ContractsEvent": ["enum", {
        "deployed": ["struct", {"contract": "u32"}],
        "emitted": ["struct", {"contract": "u32", "owner": "account", "topic": "string", "text": "string"}],
        "returned": ["struct", {"output": "string", "work": "u64"}],
        "paid": ["struct", {"contract": "u32", "owner": "account", "payer": "account", "funds": "ContractsFunds", "reference": "string"}],
    }],
    "ContractsContract": ["struct", {"id": "u32", "name": "string", "owner": "account", "code": ["fixed", 32], "methods": ["list", "string"], "load_work": "u64", "is_enabled": "bool", "is_script": "bool", "is_approved": "bool"}],
    "ContractsSlot": ["struct", {"key": "string", "value": "string"}],
    "CouncilReady": ["struct", {"key": ["fixed", 32], "epoch": "u64", "address": "string", "signature": ["fixed", 64]}],
    "CouncilSupport": ["struct", {"key": ["fixed", 32], "newest": "u16", "signature": ["fixed", 64]}],
    "CouncilAct": ["enum", {
        "membership": ["struct", {"keys": ["list", ["fixed", 32]], "joining": ["list", "CouncilReady"]}],
        "parameters": "Parameters",
        "upgrade": ["struct", {"protocol": "u16", "support": ["list", "CouncilSupport"]}],
        "module_parameters": ["list", ["tuple", ["string", "u64"]]],
        "permit": ["struct", {"account": "account", "permitted": "bool"}],
        "spend_fees": ["struct", {"asset": "u32", "to": "account", "units": "u64"}],
    }],
    "CredentialsIssuer": ["struct", {"key": "bytes", "attributes": ["list", "string"]}],
    "CredentialsWeeklyCertificate": ["struct", {"holder": "account", "week": "u64", "values": ["list", "string"], "signature": "bytes"}],
    "CredentialsAllowance": ["struct", {"asset": "u32", "units": "u64", "budget": "u64"}],
    "CredentialsPurposeTerms": ["struct", {"issuer": "account", "requires": ["list", ["option", "string"]], "until_ms": "u64", "options": ["list", "string"], "allowance": ["option", "CredentialsAllowance"]}],
    "CredentialsPurposeId": ["struct", {"owner": "account", "name": "string"}],
    "CredentialsEnrol": ["struct", {"purpose": "CredentialsPurposeId", "issuer": "account", "issuer_key": "bytes", "week": "u64", "disclosed": ["list", ["option", "string"]], "pseudonym": "bytes", "proof": "bytes"}],
    "CredentialsAct": ["enum", {
        "found": "CredentialsIssuer",
        "apply": ["struct", {"issuer": "account", "request": "bytes", "backup": "bytes"}],
        "certify": ["struct", {"certificates": ["list", "CredentialsWeeklyCertificate"]}],
        "open": ["struct", {"name": "string", "terms": "CredentialsPurposeTerms"}],
        "enrol": "CredentialsEnrol",
        "pay": ["struct", {"purpose": "CredentialsPurposeId", "asset": "u32", "units": "u64", "reference": "string"}],
        "vote": ["struct", {"purpose": "CredentialsPurposeId", "option": "u8"}],
        "return_budget": ["struct", {"name": "string"}],
    }],
    "CredentialsEvent": ["enum", {
        "paid": ["struct", {"pseudonym": "bytes"}],
    }],
    "CredentialsHolder": ["struct", {"issuer": "account", "account": "account", "request": "bytes", "backup": "bytes", "certificates": ["list", "CredentialsWeeklyCertificate"]}],
    "CredentialsPurpose": ["struct", {"terms": "CredentialsPurposeTerms", "enrolled": "u64", "votes": ["list", "u64"]}],
    "CurrenciesCurrency": ["struct", {"code": "string", "symbol": "string", "decimals": "u8"}],
    "CurrenciesReportedRate": ["struct", {"currency": "string", "price": "u64"}],
    "CurrenciesAct": ["enum", {
        "name": "CurrenciesCurrency",
        "list": "CurrenciesCurrency",
        "set_reporters": ["struct", {"accounts": ["list", "account"]}],
        "post": ["struct", {"as_of_ms": "u64", "rates": ["list", "CurrenciesReportedRate"]}],
        "retire": ["struct", {"currency": "string"}],
    }],
    "CurrenciesCurrencyRate": ["struct", {"price": "u64", "bid": "u64", "ask": "u64", "until_ms": "u64", "is_bounded": "bool", "day": "u64", "opening": "u64"}],
    "CurrenciesForeignCurrency": ["struct", {"currency": "CurrenciesCurrency", "rate": ["option", "CurrenciesCurrencyRate"]}],
    "DutiesAct": ["enum", {
        "address": "string",
        "rejoin": ["struct", {"nonce": "u64"}],
        "evidence": "bytes",
    }],
    "DutiesEquivocation": ["struct", {"epoch": "u64", "validator": "u16"}],
    "EquityIncome": ["struct", {"dividends": "u64", "buyback": "u64", "treasury": "u64", "claimed": "u64"}],
    "EquityBeneficiaries": ["struct", {"financing": "account", "community": "account", "research": "account", "business": "account", "marketing": "account", "team": "account"}],
    "EquityCommittee": ["struct", {"keys": ["list", ["fixed", 32]], "threshold": "u8"}],
    "EquityAct": ["enum", {
        "create": ["struct", {"symbol": "string", "beneficiaries": "EquityBeneficiaries", "committee": "EquityCommittee"}],
        "list": "unit",
        "claim": "unit",
        "spend": ["struct", {"asset": "u32", "to": "account", "units": "u64"}],
        "set_committee": "EquityCommittee",
        "elect_committee": "EquityCommittee",
        "appoint_chair": ["struct", {"account": "account", "daily_point": "u64", "daily_wmall": "u64"}],
        "pay_as_chair": ["struct", {"asset": "u32", "to": "account", "units": "u64", "reference": "string"}],
    }],
    "EquityAllocation": ["enum", {
        "financing": "unit",
        "community": "unit",
        "research": "unit",
        "business": "unit",
        "foundation": "unit",
        "marketing": "unit",
        "team": "unit",
        "validators": "unit",
    }],
    "EquityGrant": ["struct", {"allocation": "EquityAllocation", "beneficiary": "account", "released": "u64"}],
    "EquityChair": ["struct", {"account": "account", "daily_point": "u64", "daily_wmall": "u64", "day": "u64", "paid_point": "u64", "paid_wmall": "u64"}],
    "EquityCommitteeTerm": ["struct", {"keys": ["list", ["fixed", 32]], "threshold": "u8", "until_ms": "u64", "grace_until_ms": "u64", "chair": ["option", "EquityChair"]}],
    "EvmToken": ["struct", {"evm_chain": "u64", "address": ["fixed", 20], "deployment": ["fixed", 32]}],
    "EvmSignatory": ["struct", {"account": "account", "address": ["fixed", 20]}],
    "EvmMandate": ["struct", {"number": "u64", "signers": ["list", "EvmSignatory"], "daily_limit": "u64", "minimum": "u64"}],
    "EvmAttestation": ["enum", {
        "approve": ["struct", {"transfer": "id", "signature": "bytes"}],
        "minted": ["struct", {"transfer": "id"}],
        "expired": ["struct", {"transfer": "id", "block": "u64", "time_s": "u64"}],
        "burnt": ["struct", {"number": "u64", "to": "account", "units": "u64"}],
        "endorse": ["struct", {"signature": "bytes"}],
        "installed": ["struct", {"token": "EvmToken", "mandate": "EvmMandate"}],
        "resume": ["struct", {"pause": "u64", "signature": "bytes"}],
    }],
    "EvmVaultQuote": ["struct", {"coin": ["fixed", 20], "price": "u64", "decimals": "u8", "minimum": "u64"}],
    "EvmAct": ["enum", {
        "appoint": ["struct", {"token": "EvmToken", "mandate": "EvmMandate"}],
        "halt": ["struct", {"is_halted": "bool"}],
        "send": ["struct", {"to": ["fixed", 20], "units": "u64", "timeout_s": "u32", "reference": "string"}],
        "attest": ["list", "EvmAttestation"],
        "pause": "unit",
        "report": ["struct", {"is_healthy": "bool"}],
        "open_vault": ["struct", {"evm_chain": "u64", "address": ["fixed", 20], "quote": "EvmVaultQuote"}],
        "cover": ["struct", {"units": "u64"}],
    }],
    "EvmBridge": ["struct", {"ledger": ["fixed", 32], "token": "EvmToken", "mandate": ["option", "EvmMandate"], "next": ["option", "EvmMandate"], "appointed_ms": "u64", "paused_by": ["option", "account"], "pauses": "u64", "is_halted": "bool", "transfers": "u64", "next_burn": "u64", "pending": "u64", "minted": "u64", "released": "u64", "day": "u64", "sent_today": "u64", "released_today": "u64"}],
    "EvmProgress": ["enum", {
        "open": "unit",
        "minted": "unit",
        "refunded": "unit",
    }],
    "EvmOutbound": ["struct", {"id": "id", "number": "u64", "to": ["fixed", 20], "units": "u64", "sent_ms": "u64", "deadline_s": "u64", "progress": "EvmProgress"}],
    "EvmBurn": ["struct", {"to": "account", "units": "u64", "released": "u64"}],
    "EvmVault": ["struct", {"gateway": "account", "member": "u32", "evm_chain": "u64", "address": ["fixed", 20], "quote": "EvmVaultQuote", "first_payout": "u64"}],
    "ExchangeFeeMode": ["enum", {
        "settled": "unit",
        "spread": "unit",
    }],
    "ExchangePosted": ["struct", {"price": "u64", "from_ms": "u64", "until_ms": "u64"}],
    "ExchangeRate": ["struct", {"mode": "ExchangeFeeMode", "current": "ExchangePosted", "next": ["option", "ExchangePosted"], "recent": ["list", "ExchangePosted"]}],
    "ExchangeForeignRate": ["struct", {"merchant": "account", "currency": "string", "rate": "ExchangeRate"}],
    "ExchangeAct": ["enum", {
        "set_rate": ["struct", {"merchant": "account", "price": "u64", "valid_for_ms": "u64"}],
        "set_mode": ["struct", {"merchant": "account", "mode": "ExchangeFeeMode"}],
        "sell": ["struct", {"merchant": "account", "units": "u64", "limit": "u64", "reference": "string"}],
        "buy": ["struct", {"merchant": "account", "units": "u64", "limit": "u64", "reference": "string"}],
        "convert": ["struct", {"from": "account", "to": "account", "units": "u64", "limit": "u64", "reference": "string"}],
        "set_foreign_rate": ["struct", {"merchant": "account", "currency": "string", "price": "u64", "valid_for_ms": "u64"}],
    }],
    "ExchangeEvent": ["enum", {
        "rate": ["struct", {"asset": "u32", "mode": "ExchangeFeeMode", "current": "ExchangePosted", "next": ["option", "ExchangePosted"]}],
        "sold": ["struct", {"asset": "u32", "units": "u64", "point": "u64"}],
        "bought": ["struct", {"asset": "u32", "units": "u64", "point": "u64"}],
    }],
    "GovCandidate": ["struct", {"member": "account", "key": ["fixed", 32], "address": "string", "stake": "u64", "is_retiring": "bool"}],
    "GovNodeOwner": ["struct", {"member": "account", "stake": "u64"}],
    "GovMemberClass": ["enum", {
        "enterprise": "unit",
        "non_profit": "unit",
        "academic": "unit",
        "partner": "unit",
        "regulator": "unit",
        "consumer_representative": "unit",
    }],
    "GovClassTerms": ["struct", {"class": "GovMemberClass", "reserved_seats": "u8", "stake": ["option", "u64"]}],
    "GovElection": ["struct", {"number": "u32", "from_ms": "u64", "until_ms": "u64", "next_ms": "u64", "votes": ["list", ["tuple", ["account", "u64"]]]}],
    "GovLock": ["struct", {"locked": "u64", "unlocking": "u64", "unlock_ms": "u64", "group": "string"}],
    "GovVoter": ["struct", {"locked": "u64", "weight": "u64", "regrouped_ms": "u64"}],
    "GovNode": ["struct", {"key": ["fixed", 32], "address": "string", "signature": ["fixed", 64]}],
    "WmallElectorate": ["enum", {
        "seats": "unit",
        "weight": "unit",
    }],
    "GovMeasure": ["struct", {"module": "u16", "payload": "bytes"}],
    "GovMotion": ["struct", {"title": "string", "text": "string", "electorate": "WmallElectorate", "measures": ["list", "GovMeasure"]}],
    "GovAct": ["enum", {
        "hand_over": "unit",
        "lock": ["struct", {"units": "u64"}],
        "set_group": ["struct", {"member": "account", "group": "string"}],
        "stand": "GovNode",
        "retire": "unit",
        "follow": "GovNode",
        "elect": ["struct", {"candidates": ["list", "account"]}],
        "propose": "GovMotion",
        "vote": ["struct", {"proposal": "u64", "approves": "bool"}],
        "answer": ["struct", {"roll_call": "u64", "connected": ["list", ["fixed", 32]]}],
        "cancel": ["struct", {"proposal": "u64"}],
        "propose_poll": ["struct", {"motion": "GovMotion", "script": "u32", "options": ["list", "string"]}],
        "cast": ["struct", {"proposal": "u64", "ballot": "string"}],
        "set_voter_issuer": ["struct", {"issuer": ["option", "account"]}],
        "set_class": ["struct", {"member": "account", "class": "GovMemberClass"}],
        "set_class_terms": "GovClassTerms",
        "recount": "unit",
    }],
    "GovEvent": ["enum", {
        "proposed": ["struct", {"proposal": "u64"}],
    }],
    "GovPoll": ["struct", {"script": "u32", "options": ["list", "string"], "ballots": "u32", "turnout": "u64", "winner": ["option", "u8"]}],
    "GovStage": ["enum", {
        "voting": "unit",
        "rejected": "unit",
        "passed": "unit",
        "executed": "unit",
        "failed": "unit",
    }],
    "GovSeatVote": ["struct", {"key": ["fixed", 32], "approves": "bool"}],
    "GovProposal": ["struct", {"id": "u64", "proposer": "account", "motion": "GovMotion", "deposit": "u64", "stage": "GovStage", "from_ms": "u64", "until_ms": "u64", "due_ms": "u64", "yes": "u64", "no": "u64", "needed": "u64", "seats": ["list", "GovSeatVote"]}],
    "GovRollCall": ["struct", {"number": "u64", "answered": ["list", ["fixed", 32]], "seen": ["list", ["tuple", [["fixed", 32], "u16"]]]}],
    "GovPresence": ["struct", {"key": ["fixed", 32], "misses": "u32"}],
    "GrowthCampaign": ["struct", {"community": "u64", "marketing": "u64", "rate_bps": "u16", "half_life_ms": "u64", "price": "u64"}],
    "GrowthPool": ["enum", {
        "community": "unit",
        "marketing": "unit",
    }],
    "GrowthAct": ["enum", {
        "start": "GrowthCampaign",
        "fund": ["struct", {"pool": "GrowthPool", "units": "u64", "reference": "string"}],
        "reclaim": ["struct", {"pool": "GrowthPool"}],
        "accept": ["struct", {"referrer": "account"}],
        "claim": "unit",
    }],
    "IssuersAct": ["enum", {
        "create": ["struct", {"name": "string", "decimals": "u8", "terms": "AssetTerms"}],
        "set_symbol": ["struct", {"asset": "u32", "symbol": "string"}],
        "set_issuer": ["struct", {"asset": "u32", "issuer": "account"}],
        "freeze": ["struct", {"asset": "u32", "account": "account", "frozen": "bool"}],
    }],
    "IssuersEvent": ["enum", {
        "defined": ["struct", {"asset": "u32", "symbol": "string"}],
        "issuer_changed": ["struct", {"asset": "u32", "issuer": "account"}],
        "frozen": ["struct", {"asset": "u32", "account": "account", "frozen": "bool"}],
    }],
    "KeysSetKeys": ["struct", {"keys": ["list", ["fixed", 32]], "threshold": "u8"}],
    "MallFulfilment": ["enum", {
        "shipping": "unit",
        "pickup": "unit",
        "service": "unit",
    }],
    "MallCharges": ["struct", {"goods": "u64", "discount": "u64", "delivery_fee": "u64", "coupon": "string", "fulfilment": "MallFulfilment", "method": "string", "location": "string"}],
    "MallTerms": ["struct", {"address_key": ["fixed", 32], "address_bucket": "string", "referral_bps": "u16", "earn": "u64"}],
    "MallAttribute": ["struct", {"name": "string", "value": "string"}],
    "MallDetails": ["struct", {"code": "string", "name": "string", "category": "string", "attributes": ["list", "MallAttribute"], "return_days": "u16", "description": ["option", ["fixed", 32]], "images": ["list", ["fixed", 32]]}],
    "MallVariant": ["struct", {"sku": "string", "name": "string", "price": ["option", "u64"], "limit": ["option", "u32"], "stock": ["option", "u32"]}],
    "MallListing": ["struct", {"details": "MallDetails", "variants": ["list", "MallVariant"]}],
    "MallStockChange": ["enum", {
        "add": "u32",
        "remove": "u32",
        "set": "u32",
    }],
    "MallUnits": ["struct", {"sku": "string", "quantity": "u32"}],
    "MallPurchase": ["struct", {"merchant": "account", "lines": ["list", "MallUnits"], "max_total": "u64", "min_return_days": "u16", "convert": ["list", "MallConversion"], "address": ["option", ["fixed", 32]], "referrer": ["option", "account"], "reference": "string"}],
    "MallStep": ["enum", {
        "accept": "unit",
        "reject": ["struct", {"reason": "string"}],
        "cancel": "unit",
        "ship": ["struct", {"tracking": "string"}],
        "receive": "unit",
        "return": ["struct", {"lines": ["list", "MallUnits"], "reason": "string"}],
        "refund": ["struct", {"restock": "bool"}],
        "dispute": ["struct", {"reason": "string"}],
        "rule": ["struct", {"refund": "u64", "penalty": "u64", "reason": "string"}],
        "close": "unit",
        "rate": ["struct", {"sku": "string", "stars": "u8"}],
        "refund_all": ["struct", {"restock": "bool"}],
        "withdraw_return": "unit",
    }],
    "MallTarget": ["enum", {
        "banner": "unit",
        "keyword": "string",
    }],
    "MallChoices": ["struct", {"method": "string", "coupon": "string"}],
    "MallDeliveryMethod": ["struct", {"name": "string", "is_pickup": "bool", "fee": "u64", "free_from": ["option", "u64"], "location": "string"}],
    "MallVerification": ["struct", {"purpose": "CredentialsPurposeId", "is_anonymous": "bool"}],
    "MallPolicy": ["struct", {"methods": ["list", "MallDeliveryMethod"], "locations": ["list", "string"], "verification": ["option", "MallVerification"], "second_level_bps": "u16"}],
    "MallSalePrice": ["struct", {"price": "u64", "from_ms": "u64", "until_ms": "u64"}],
    "MallMarkdown": ["struct", {"sku": "string", "sale": ["option", "MallSalePrice"]}],
    "MallDiscount": ["enum", {
        "amount": "u64",
        "share": "u16",
    }],
    "MallCoupon": ["struct", {"code": "string", "discount": "MallDiscount", "min_total": "u64", "from_ms": "u64", "until_ms": "u64", "max_uses": ["option", "u32"], "per_buyer": ["option", "u32"]}],
    "MallMovement": ["enum", {
        "receipt": "unit",
        "count": "unit",
        "write_off": "unit",
        "move_to": "string",
    }],
    "MallReportPrices": ["struct", {"market": "u64", "category": "u64", "product": "u64"}],
    "MallDetail": ["enum", {
        "market": "unit",
        "category": "unit",
        "product": "unit",
    }],
    "BillsRefund": ["struct", {"lines": ["list", "MallUnits"], "units": ["option", "u64"], "restock": "bool", "reference": "string"}],
    "MallShopRules": ["struct", {"return_voids_coupon": "bool", "only_invited_referrers": "bool"}],
    "MallPriceChange": ["enum", {
        "products": ["list", "MallListing"],
        "markdowns": ["list", "MallMarkdown"],
        "coupon": "MallCoupon",
        "policy": "MallPolicy",
    }],
    "BillsCashNote": ["struct", {"merchant": "account", "sale": "string", "currency": ["option", "string"], "units": "u64", "is_refund": "bool", "reference": "string"}],
    "MallAct": ["enum", {
        "open": "MallTerms",
        "close": "unit",
        "unstake": "unit",
        "list": ["struct", {"merchant": "account", "products": ["list", "MallListing"]}],
        "delist": ["struct", {"merchant": "account", "skus": ["list", "string"]}],
        "stock": ["struct", {"merchant": "account", "sku": "string", "change": "MallStockChange", "reference": "string"}],
        "place": "MallPurchase",
        "update": ["struct", {"order": "u64", "step": "MallStep"}],
        "bid": ["struct", {"merchant": "account", "target": "MallTarget", "product": "string", "units": "u64"}],
        "buy_report": ["struct", {"merchant": "account", "until_ms": "u64", "limit": "u64"}],
        "checkout": ["struct", {"purchase": "MallPurchase", "choices": "MallChoices"}],
        "set_policy": ["struct", {"merchant": "account", "policy": "MallPolicy"}],
        "set_sales": ["struct", {"merchant": "account", "markdowns": ["list", "MallMarkdown"]}],
        "set_services": ["struct", {"merchant": "account", "skus": ["list", "string"], "is_service": "bool"}],
        "set_coupon": ["struct", {"merchant": "account", "coupon": "MallCoupon"}],
        "end_coupon": ["struct", {"merchant": "account", "code": "string"}],
        "inventory": ["struct", {"merchant": "account", "location": "string", "movement": "MallMovement", "lines": ["list", "MallUnits"], "reference": "string"}],
        "block": ["struct", {"merchant": "account", "buyer": "account", "is_blocked": "bool"}],
        "offer_reports": "MallReportPrices",
        "share_sales": ["struct", {"provider": ["option", "account"]}],
        "buy_provider_report": ["struct", {"member": "account", "provider": "account", "until_ms": "u64", "detail": "MallDetail", "limit": "u64"}],
        "refund": ["struct", {"order": "u64", "refund": "BillsRefund"}],
        "set_rules": ["struct", {"merchant": "account", "rules": "MallShopRules"}],
        "refund_bill": ["struct", {"bill": "BillsBill", "refund": "BillsRefund"}],
        "cancel_bill": ["struct", {"bill": "BillsBill", "as_till": "bool"}],
        "set_currency": ["struct", {"currency": ["option", "string"]}],
        "in_currency": ["struct", {"currency": "string", "merchant": "account", "change": "MallPriceChange"}],
        "note_cash": "BillsCashNote",
    }],
    "MallOrderState": ["enum", {
        "placed": "unit",
        "accepted": "unit",
        "shipped": "unit",
        "received": "unit",
        "returning": "unit",
        "disputed": "unit",
        "closed": "unit",
        "returned": "unit",
        "rejected": "unit",
        "cancelled": "unit",
        "expired": "unit",
    }],
    "MallEvent": ["enum", {
        "order": ["struct", {"order": "u64", "state": "MallOrderState"}],
    }],
    "MallDelivery": ["struct", {"bucket": "string", "digest": ["fixed", 32]}],
    "MallPayout": ["struct", {"proceeds": "u64", "fee": "u64", "commission": "u64", "points": "u64"}],
    "MallChange": ["struct", {"state": "MallOrderState", "at_ms": "u64", "note": "string"}],
    "MallOrder": ["struct", {"id": "u64", "buyer": "account", "merchant": "account", "state": "MallOrderState", "deadline_ms": ["option", "u64"], "total": "u64", "refunded": "u64", "delivery": ["option", "MallDelivery"], "referrer": ["option", "account"], "fee_bps": "u16", "referral_bps": "u16", "earn": "u64", "payout": ["option", "MallPayout"], "history": ["list", "MallChange"], "timer": "u128"}],
    "MallLine": ["struct", {"sku": "string", "product": "u32", "price": "u64", "quantity": "u32", "returning": "u32", "returned": "u32", "return_days": "u16", "stars": ["option", "u8"], "category": "u64", "is_limited": "bool"}],
    "MallLateRefunds": ["struct", {"units": "u64", "quantities": ["list", "u32"]}],
    "MallRatings": ["struct", {"count": "u64", "stars": "u64"}],
    "MallShop": ["struct", {"merchant": "account", "is_open": "bool", "stake": "u64", "terms": "MallTerms", "ratings": "MallRatings"}],
    "MallProduct": ["struct", {"id": "u32", "merchant": "account", "details": "MallDetails", "skus": ["list", "string"], "ratings": "MallRatings"}],
    "MarketPair": ["struct", {"decimals": "u8", "bids": "u16", "asks": "u16", "auction_ms": ["option", "u64"], "auctions": "u64"}],
    "MarketSide": ["enum", {
        "buy": "unit",
        "sell": "unit",
    }],
    "MarketCommission": ["struct", {"broker": "account", "bps": "u16"}],
    "MarketTerms": ["struct", {"asset": "u32", "side": "MarketSide", "units": "u64", "price": "u64", "commission": ["option", "MarketCommission"]}],
    "MarketOrder": ["struct", {"id": "u64", "owner": "account", "terms": "MarketTerms", "until_ms": "u64", "firm_ms": "u64", "height": "u64", "transaction": "id"}],
    "MarketQuantity": ["struct", {"asset": "u32", "units": "u64"}],
    "MarketOffer": ["struct", {"subscription_limit": "u64", "redemption_limit": "u64", "floor": "u64", "ceiling": "u64"}],
    "MarketAct": ["enum", {
        "place": ["struct", {"terms": "MarketTerms", "valid_for_ms": "u64", "reference": "string"}],
        "cancel": ["struct", {"order": "u64"}],
        "swap": ["struct", {"with": "account", "give": "MarketQuantity", "take": "MarketQuantity", "reference": "string"}],
        "trade_with_treasury": ["struct", {"side": "MarketSide", "units": "u64", "limit": "u64", "reference": "string"}],
        "set_offer": "MarketOffer",
    }],
    "MarketAuction": ["struct", {"time_ms": "u64", "price": "u64", "units": "u64"}],
    "MembersRole": ["enum", {
        "merchant": "unit",
        "gateway": "unit",
        "market_maker": "unit",
        "broker": "unit",
        "arbiter": "unit",
        "holder": "unit",
        "community": "unit",
    }],
    "MembersStatus": ["enum", {
        "active": "unit",
        "suspended": "unit",
        "revoked": "unit",
    }],
    "MembersRight": ["enum", {
        "till": "unit",
        "finance": "unit",
        "rates": "unit",
    }],
    "MembersTillSettings": ["struct", {"amount_per_point": "u64", "usual_max_amount": "u64", "time_zone": "string", "day_start_minute": "u16"}],
    "MembersAct": ["enum", {
        "admit": ["struct", {"account": "account", "name": "string", "roles": ["list", "MembersRole"], "deposit": "u64"}],
        "set_status": ["struct", {"account": "account", "status": "MembersStatus"}],
        "delegate": ["struct", {"account": "account", "right": "MembersRight", "daily_limit": "u64"}],
        "dismiss": ["struct", {"account": "account"}],
        "sponsor": ["struct", {"account": "account", "units": "u32"}],
        "leave": "unit",
        "set_data_provider": ["struct", {"account": "account", "is_admitted": "bool"}],
        "appoint_manager": ["struct", {"account": "account", "daily_amount": "u64", "daily_points": "u64"}],
        "set_till": ["struct", {"merchant": "account", "account": "account", "daily_limit": ["option", "u64"]}],
        "set_till_settings": ["struct", {"merchant": "account", "settings": "MembersTillSettings"}],
        "approve_till": ["struct", {"merchant": "account", "account": "account", "daily_points": "u64", "daily_refunds": "u64"}],
    }],
    "MembersMember": ["struct", {"account": "account", "id": "u32", "name": "string", "roles": ["list", "MembersRole"], "status": "MembersStatus", "deposit": "u64"}],
    "MembersEvent": ["enum", {
        "member": "MembersMember",
        "staff": ["struct", {"merchant": "account", "account": "account", "right": ["option", "MembersRight"]}],
    }],
    "PaymentsNote": ["struct", {"memo": "string", "reference": "string"}],
    "PaymentsAct": ["enum", {
        "transfer": ["struct", {"asset": "u32", "to": "account", "units": "u64", "note": "PaymentsNote"}],
        "issue": ["struct", {"asset": "u32", "to": "account", "units": "u64", "note": "PaymentsNote"}],
        "hold": ["struct", {"asset": "u32", "to": "account", "units": "u64", "duration_ms": "u64", "note": "PaymentsNote"}],
        "capture": ["struct", {"hold": "u64", "units": "u64"}],
        "void": ["struct", {"hold": "u64"}],
    }],
    "PaymentsReferenced": ["struct", {"content": ["fixed", 32], "transaction": "id", "height": "u64", "hold": ["option", "u64"]}],
    "PaymentsEvent": ["enum", {
        "repeated": "PaymentsReferenced",
    }],
    "PointsCustomer": ["enum", {
        "account": "account",
        "member": ["fixed", 16],
    }],
    "PointsChange": ["enum", {
        "award": ["struct", {"customer": "PointsCustomer", "units": "u64"}],
        "reverse": ["struct", {"sale": "string", "units": ["option", "u64"]}],
        "deduct": ["struct", {"member": ["fixed", 16], "units": "u64"}],
        "redeem": ["struct", {"member": ["fixed", 16], "units": "u64"}],
    }],
    "PointsEntry": ["struct", {"reference": "string", "change": "PointsChange"}],
    "PointsAct": ["enum", {
        "create": ["struct", {"symbol": "string", "name": "string", "decimals": "u8", "fingerprint": ["fixed", 32]}],
        "record": ["struct", {"merchant": "account", "entries": ["list", "PointsEntry"]}],
        "redeem": ["struct", {"merchant": "account", "units": "u64", "reference": "string"}],
        "offer_link": ["struct", {"merchant": "account", "member": ["fixed", 16], "account": "account"}],
        "accept_link": ["struct", {"merchant": "account"}],
        "return": ["struct", {"merchant": "account", "units": "u64", "reference": "string"}],
        "set_pending": ["struct", {"seconds": "u32"}],
        "rekey": ["struct", {"fingerprint": ["fixed", 32], "moves": ["list", ["tuple", [["fixed", 16], ["fixed", 16]]]]}],
        "claim": ["struct", {"merchant": "account", "sale": "string", "voucher": "account", "units": "u64"}],
    }],
    "PointsEvent": ["enum", {
        "created": ["struct", {"merchant": "account", "asset": "u32"}],
        "recorded": ["struct", {"asset": "u32", "customer": "PointsCustomer", "units": "u64", "debt": "u64"}],
        "repeated": ["struct", {"transaction": "id", "height": "u64"}],
        "linked": ["struct", {"asset": "u32", "member": ["fixed", 16], "account": "account"}],
    }],
    "PointsProgram": ["struct", {"merchant": "account", "asset": "u32", "decimals": "u8", "fingerprint": ["fixed", 32], "held": "u64", "debt": "u64"}],
    "PointsCard": ["struct", {"balance": "u64", "debt": "u64", "account": ["option", "account"], "forwarded": "u64", "offered": ["option", "account"]}],
    "PointsRecorded": ["struct", {"content": ["fixed", 32], "transaction": "id", "height": "u64", "customer": "PointsCustomer", "reversible": ["option", "u64"]}],
    "PointsMemberTotals": ["struct", {"debt": "u64", "pending": "u64", "links": "u64"}],
    "PrivateAct": ["enum", {
        "register": ["struct", {"key": ["fixed", 32]}],
        "create": ["struct", {"collection": "string", "bucket": "string"}],
        "set_member": ["struct", {"collection": "string", "account": "account", "is_member": "bool"}],
        "commit": ["struct", {"collection": "string", "id": ["fixed", 32]}],
        "purge": ["struct", {"collection": "string", "id": ["fixed", 32]}],
    }],
    "PrivateCollection": ["struct", {"number": "u32", "owner": "account", "bucket": "string", "members": ["list", "account"]}],
    "PrivatePrivateRecord": ["struct", {"collection": "string", "id": ["fixed", 32], "author": "account", "time_ms": "u64", "purged_ms": ["option", "u64"]}],
    "RecordsRecord": ["struct", {"topic": "string", "data": "bytes"}],
    "RecordsRecorded": ["struct", {"transaction": "id"}],
    "RecoveryGuardians": ["struct", {"accounts": ["list", "account"], "threshold": "u8", "delay_s": "u32"}],
    "RecoveryAct": ["enum", {
        "rotate": ["struct", {"key": ["fixed", 32], "reader_key": ["fixed", 32], "address_key": ["fixed", 32]}],
        "set_guardians": "RecoveryGuardians",
        "recover": ["struct", {"account": "account", "key": ["fixed", 32]}],
        "object": "unit",
    }],
    "ReserveFunds": ["struct", {"currency": "string", "held": "u64", "reserved": "u64", "first_payout": "u64"}],
    "CurrenciesMoney": ["struct", {"currency": "string", "units": "u64"}],
    "ReserveAct": ["enum", {
        "open": ["struct", {"symbol": "string"}],
        "list": ["struct", {"merchant": "account", "ceiling": "u64", "haircut_bps": "u16"}],
        "attest": ["struct", {"to": "account", "units": "u64", "reference": "string"}],
        "withdraw": ["struct", {"gateway": "account", "units": "u64", "reference": "string"}],
        "pay": ["struct", {"withdrawal": "u64"}],
        "decline": ["struct", {"withdrawal": "u64"}],
        "mint": ["struct", {"merchant": "account", "units": "u64", "limit": "u64", "reference": "string"}],
        "redeem": ["struct", {"merchant": "account", "units": "u64", "limit": "u64", "reference": "string"}],
        "correct": ["struct", {"gateway": "account", "reference": "string", "units": "u64"}],
        "move": ["struct", {"from": "account", "to": "account", "units": "u64"}],
        "liquidate": ["struct", {"merchant": "account"}],
        "write_off": ["struct", {"merchant": "account", "units": "u64", "reference": "string"}],
        "cancel": ["struct", {"gateway": "account", "withdrawal": "u64"}],
        "name_currency": ["struct", {"held": "CurrenciesMoney"}],
        "attest_foreign": ["struct", {"to": "account", "money": "CurrenciesMoney", "reference": "string"}],
        "top_up": ["struct", {"money": "CurrenciesMoney", "reference": "string"}],
        "take_surplus": ["struct", {"money": "CurrenciesMoney", "reference": "string"}],
        "transfer": ["struct", {"to": "account", "units": "u64", "reference": "string"}],
        "restate": ["struct", {"gateway": "account", "recorded": "CurrenciesMoney", "held": "CurrenciesMoney", "reference": "string"}],
        "transfer_funds": ["struct", {"to": "account", "units": "u64", "sent": ["option", "CurrenciesMoney"], "received": ["option", "CurrenciesMoney"], "reference": "string"}],
        "withdraw_foreign": ["struct", {"gateway": "account", "money": "CurrenciesMoney", "limit": "u64", "reference": "string"}],
        "correct_foreign": ["struct", {"gateway": "account", "reference": "string", "money": "CurrenciesMoney"}],
    }],
    "ReserveGateway": ["struct", {"account": "account", "id": "u32", "attested": "u64", "pending": "u64", "day": "u64", "today": "u64"}],
    "ReserveWithdrawal": ["struct", {"id": "u64", "holder": "account", "units": "u64", "fee": "u64", "reference": "string", "until_ms": "u64"}],
    "ReserveListing": ["struct", {"merchant": "account", "asset": "u32", "ceiling": "u64", "haircut_bps": "u16", "points": "u64", "minted": "u64"}],
    "RewardsBudget": ["struct", {"trade": "u64", "storage": "u64"}],
    "RewardsAttestors": ["struct", {"accounts": ["list", "account"], "threshold": "u8"}],
    "RewardsRegistration": ["struct", {"disk": ["fixed", 32], "account": "account", "signed_ms": "u64", "signature": ["fixed", 64]}],
    "RewardsNodeFigures": ["struct", {"node": "string", "disk": ["fixed", 32], "unprotected_bytes": "u64", "single_bytes": "u64", "double_bytes": "u64", "passed": "u32", "failed": "u32", "availability_bps": "u16"}],
    "RewardsAct": ["enum", {
        "set_budget": "RewardsBudget",
        "set_attestors": "RewardsAttestors",
        "join": ["struct", {"community": ["option", "account"]}],
        "register": ["list", "RewardsRegistration"],
        "report": ["struct", {"period": "u32", "nodes": ["list", "RewardsNodeFigures"]}],
        "claim": "unit",
    }],
    "RewardsPeriod": ["struct", {"number": "u32", "from_ms": "u64", "until_ms": "u64", "fees": "u64", "trade_reward": "u64", "storage_reward": "u64", "is_unattested": "bool"}],
    "RewardsEarnings": ["struct", {"claimable": "u64", "fees": "u64", "period": "u32", "community": ["option", "account"]}],
    "RewardsNodeReward": ["struct", {"figures": "RewardsNodeFigures", "account": ["option", "account"], "reward": "u64"}],
    "SettlementLiability": ["struct", {"opening": "u64", "awarded": "u64", "bought": "u64", "redeemed": "u64", "sold": "u64", "reversed": "u64", "burnt": "u64", "closing": "u64", "pending": "u64", "value": "u64", "cover": "u64", "pending_s": "u32", "claim_until_ms": ["option", "u64"]}],
    "SettlementAct": ["enum", {
        "deposit": ["struct", {"merchant": "account", "units": "u64", "reference": "string"}],
        "withdraw": ["struct", {"merchant": "account", "units": "u64", "reference": "string"}],
        "dispute": ["struct", {"merchant": "account", "period": "u32", "reason": "string"}],
        "rule": ["struct", {"merchant": "account", "period": "u32", "refund": "u64", "reason": "string"}],
    }],
    "SettlementEvent": ["enum", {
        "closed": ["struct", {"merchant": "account", "period": "u32", "hash": ["fixed", 32], "required": "u64", "cover_by_ms": ["option", "u64"]}],
        "disputed": ["struct", {"merchant": "account", "period": "u32"}],
        "paid": ["struct", {"merchant": "account", "period": "u32", "payout": "u64", "refund": "u64"}],
    }],
    "SettlementLineKind": ["enum", {
        "points_sold": "unit",
        "points_bought": "unit",
        "fee": "unit",
        "deposit": "unit",
        "withdrawal": "unit",
        "payout": "unit",
        "refund": "unit",
        "sales": "unit",
        "returns": "unit",
        "mall_fee": "unit",
        "commissions": "unit",
        "proceeds": "unit",
    }],
    "SettlementLine": ["struct", {"kind": "SettlementLineKind", "count": "u64", "units": "u64"}],
    "SettlementPeriod": ["struct", {"merchant": "account", "name": "string", "number": "u32", "from_ms": "u64", "until_ms": "u64", "opening": "u64", "closing": "u64", "lines": ["list", "SettlementLine"], "previous": ["fixed", 32]}],
    "SettlementDeposit": ["struct", {"required": "u64", "cover_by_ms": ["option", "u64"], "withheld": "u64", "volumes": ["array", "u64", 3], "fee_remainder": "u64", "open": "SettlementPeriod"}],
    "SettlementRuling": ["struct", {"arbiter": "account", "refund": "u64", "reason": "string"}],
    "SettlementStatement": ["struct", {"period": "SettlementPeriod", "hash": ["fixed", 32], "pay_at_ms": "u64", "dispute": ["option", "string"], "ruling": ["option", "SettlementRuling"], "paid": ["option", "u64"]}],
    "ShieldedOutput": ["struct", {"owner": "account", "commitment": ["fixed", 32], "for_owner": "bytes", "for_auditor": "bytes"}],
    "ShieldedMove": ["struct", {"asset": "u32", "spend": ["list", "u64"], "shield": "u64", "outputs": ["list", "ShieldedOutput"], "unshield": "u64", "offset": ["fixed", 32], "auditor": ["option", "account"], "reference": "string", "proof": "bytes"}],
    "ShieldedAct": ["enum", {
        "enable": ["struct", {"asset": "u32", "auditor": ["option", "account"]}],
        "move": "ShieldedMove",
    }],
    "ShieldedPool": ["struct", {"asset": "u32", "auditor": ["option", "account"], "total": "u64"}],
    "ShieldedHiddenNote": ["struct", {"id": "u64", "asset": "u32", "from": "account", "output": "ShieldedOutput"}],
};

/** The number of each module, and the layouts of its actions and events. */
export const MODULES: Record<string, [number, Layout, Layout]> = {
    "ledger": [0, ["enum", {}], "LedgerEvent"],
    "assets": [1, "AssetsAct", "AssetsAssetCreated"],
    "records": [2, "RecordsRecord", "RecordsRecorded"],
    "keys": [3, "KeysSetKeys", "unit"],
    "council": [4, "CouncilAct", "unit"],
    "duties": [5, "DutiesAct", "DutiesEquivocation"],
    "issuers": [6, "IssuersAct", "IssuersEvent"],
    "payments": [7, "PaymentsAct", "PaymentsEvent"],
    "members": [8, "MembersAct", "MembersEvent"],
    "points": [9, "PointsAct", "PointsEvent"],
    "reserve": [10, "ReserveAct", "unit"],
    "exchange": [11, "ExchangeAct", "ExchangeEvent"],
    "settlement": [12, "SettlementAct", "SettlementEvent"],
    "equity": [13, "EquityAct", "unit"],
    "rewards": [14, "RewardsAct", "unit"],
    "market": [15, "MarketAct", "unit"],
    "gov": [16, "GovAct", "GovEvent"],
    "mall": [17, "MallAct", "MallEvent"],
    "channels": [18, "ChannelsAct", "ChannelsEvent"],
    "private": [19, "PrivateAct", "unit"],
    "credentials": [20, "CredentialsAct", "CredentialsEvent"],
    "shielded": [21, "ShieldedAct", "unit"],
    "recovery": [22, "RecoveryAct", "unit"],
    "bills": [23, "BillsAct", "BillsEvent"],
    "contracts": [24, "ContractsAct", "ContractsEvent"],
    "evm": [25, "EvmAct", "unit"],
    "growth": [26, "GrowthAct", "unit"],
    "currencies": [27, "CurrenciesAct", "unit"],
};

/** The module and name of each table, and the layouts of its keys and values. */
export const TABLES: Record<keyof Tables, [number, string, Layout, Layout]> = {
    "ledger.retired-keys": [0, "retired-keys", ["tuple", ["account", ["fixed", 32]]], "u64"],
    "ledger.stream": [0, "stream", "unit", "Stream"],
    "ledger.shares": [0, "shares", ["fixed", 16], "Share"],
    "ledger.asset-terms": [0, "asset-terms", "u32", "AssetTerms"],
    "ledger.symbols": [0, "symbols", "string", "u32"],
    "ledger.frozen": [0, "frozen", ["tuple", ["u32", ["fixed", 16]]], "unit"],
    "ledger.failed-actions": [0, "failed-actions", "unit", ["list", "FailedAction"]],
    "ledger.suspended": [0, "suspended", "unit", ["list", "account"]],
    "ledger.freezes": [0, "freezes", "account", "Freeze"],
    "ledger.holds": [0, "holds", "position", "Hold"],
    "ledger.permits": [0, "permits", "account", "unit"],
    "ledger.predecessors": [0, "predecessors", "unit", ["list", ["fixed", 32]]],
    "bills.payments": [23, "payments", "BillsBill", "BillsPayment"],
    "channels.peers": [18, "peers", ["fixed", 32], "ChannelsPeer"],
    "channels.outbox": [18, "outbox", "position", "ChannelsTransfer"],
    "channels.claimed": [18, "claimed", ["tuple", [["fixed", 32], "u64"]], "unit"],
    "channels.links": [18, "links", ["fixed", 32], "ChannelsLink"],
    "channels.bound-outbox": [18, "bound-outbox", "position", ["tuple", ["ChannelsTransfer", "u32"]]],
    "contracts.contracts": [24, "contracts", "position", "ContractsContract"],
    "contracts.code": [24, "code", ["fixed", 32], "bytes"],
    "contracts.slots": [24, "slots", "position", "ContractsSlot"],
    "credentials.issuers": [20, "issuers", "account", "CredentialsIssuer"],
    "credentials.holders": [20, "holders", "position", "CredentialsHolder"],
    "credentials.purposes": [20, "purposes", "CredentialsPurposeId", "CredentialsPurpose"],
    "currencies.point-currency": [27, "point-currency", "unit", "CurrenciesCurrency"],
    "currencies.foreign": [27, "foreign", "string", "CurrenciesForeignCurrency"],
    "currencies.reporters": [27, "reporters", "unit", ["list", "account"]],
    "equity.income": [13, "income", "unit", "EquityIncome"],
    "equity.grants": [13, "grants", "unit", ["list", "EquityGrant"]],
    "equity.committee-term": [13, "committee-term", "unit", "EquityCommitteeTerm"],
    "evm.bridge": [25, "bridge", "unit", "EvmBridge"],
    "evm.transfers": [25, "transfers", "id", "EvmOutbound"],
    "evm.burns": [25, "burns", "u64", "EvmBurn"],
    "evm.vaults": [25, "vaults", "position", "EvmVault"],
    "exchange.foreign-rates": [11, "foreign-rates", "position", "ExchangeForeignRate"],
    "exchange.rates": [11, "rates", "account", "ExchangeRate"],
    "gov.candidates": [16, "candidates", "unit", ["list", "GovCandidate"]],
    "gov.nodes": [16, "nodes", ["fixed", 32], "GovNodeOwner"],
    "gov.offenders": [16, "offenders", ["fixed", 32], "unit"],
    "gov.classes": [16, "classes", "account", "GovMemberClass"],
    "gov.class-terms": [16, "class-terms", "unit", ["list", "GovClassTerms"]],
    "gov.election": [16, "election", "unit", "GovElection"],
    "gov.ranking": [16, "ranking", "unit", ["list", "account"]],
    "gov.locks": [16, "locks", "account", "GovLock"],
    "gov.voters": [16, "voters", "account", "GovVoter"],
    "gov.polls": [16, "polls", "position", "GovPoll"],
    "gov.proposals": [16, "proposals", "position", "GovProposal"],
    "gov.failures": [16, "failures", "position", "u16"],
    "gov.roll-call": [16, "roll-call", "unit", "GovRollCall"],
    "gov.presence": [16, "presence", "unit", ["list", "GovPresence"]],
    "mall.charges": [17, "charges", "position", "MallCharges"],
    "mall.currencies": [17, "currencies", "account", "string"],
    "mall.orders": [17, "orders", "position", "MallOrder"],
    "mall.lines": [17, "lines", "position", ["list", "MallLine"]],
    "mall.policies": [17, "policies", "account", "MallPolicy"],
    "mall.foreign-policies": [17, "foreign-policies", "account", "MallPolicy"],
    "mall.shop-rules": [17, "shop-rules", "account", "MallShopRules"],
    "mall.late-refunds": [17, "late-refunds", "position", "MallLateRefunds"],
    "mall.coupon-minimums": [17, "coupon-minimums", "position", "u64"],
    "mall.shops": [17, "shops", "account", "MallShop"],
    "mall.products": [17, "products", "position", "MallProduct"],
    "market.pairs": [15, "pairs", "u32", "MarketPair"],
    "market.orders": [15, "orders", "position", "MarketOrder"],
    "market.auctions": [15, "auctions", "position", "MarketAuction"],
    "market.offer": [15, "offer", "unit", "MarketOffer"],
    "members.till-settings": [8, "till-settings", "account", "MembersTillSettings"],
    "members.members": [8, "members", "account", "MembersMember"],
    "payments.references": [7, "references", ["tuple", ["account", "string"]], "PaymentsReferenced"],
    "reserve.point": [10, "point", "unit", "u32"],
    "points.programs": [9, "programs", "account", "PointsProgram"],
    "points.merchants": [9, "merchants", "position", "account"],
    "points.cards": [9, "cards", "position", "PointsCard"],
    "points.entries": [9, "entries", ["tuple", ["account", "string"]], "PointsRecorded"],
    "points.pending-units": [9, "pending-units", "position", "u64"],
    "points.member-totals": [9, "member-totals", "position", "PointsMemberTotals"],
    "private.readers": [19, "readers", "account", ["fixed", 32]],
    "private.collections": [19, "collections", "string", "PrivateCollection"],
    "private.records": [19, "records", "position", "PrivatePrivateRecord"],
    "reserve.funds": [10, "funds", "position", "ReserveFunds"],
    "reserve.withdrawal-amounts": [10, "withdrawal-amounts", "position", "CurrenciesMoney"],
    "reserve.gateways": [10, "gateways", "position", "ReserveGateway"],
    "reserve.withdrawals": [10, "withdrawals", "position", "ReserveWithdrawal"],
    "reserve.payouts": [10, "payouts", "position", "ReserveWithdrawal"],
    "reserve.payout-counts": [10, "payout-counts", "u32", "u64"],
    "reserve.basket": [10, "basket", "position", "ReserveListing"],
    "rewards.budget": [14, "budget", "unit", "RewardsBudget"],
    "rewards.open-period": [14, "open-period", "unit", "RewardsPeriod"],
    "rewards.periods": [14, "periods", "position", "RewardsPeriod"],
    "rewards.earnings": [14, "earnings", "account", "RewardsEarnings"],
    "rewards.attestors": [14, "attestors", "unit", "RewardsAttestors"],
    "rewards.payouts": [14, "payouts", ["fixed", 32], ["tuple", ["account", "u64"]]],
    "rewards.node-rewards": [14, "node-rewards", "position", ["list", "RewardsNodeReward"]],
    "settlement.liabilities": [12, "liabilities", "position", "SettlementLiability"],
    "settlement.deposits": [12, "deposits", "position", "SettlementDeposit"],
    "settlement.statements": [12, "statements", "position", "SettlementStatement"],
    "shielded.pools": [21, "pools", "position", "ShieldedPool"],
    "shielded.notes": [21, "notes", "position", "ShieldedHiddenNote"],
    "equity.wmall": [13, "wmall", "unit", "u32"],
    "equity.listed": [13, "listed", "unit", "u64"],
    "gov.handed-over": [16, "handed-over", "unit", "u64"],
};

/** The error code and the meaning of each result code. */
export const RESULT_CODES: Partial<Record<number, [string, string]>> = {
    1: ["no_effect", "the fee exceeds the transaction's limit or the payer's balance"],
    2: ["no_effect", "the transaction needs more work than the limit allows; split it"],
    3: ["no_effect", "the module may not use this account, table or operation"],
    4: ["no_effect", "the id is reserved, and cannot be an account"],
    5: ["no_effect", "the asset's issuer has frozen the paying account"],
    6: ["no_effect", "the supply would exceed the asset's cap"],
    7: ["no_effect", "on this chain, a new account needs an allowance; assets and records need a fee, a permitted sponsor, or the council's permission (`wmall chain council permit`)"],
    8: ["no_effect", "there is no such hold; it may have been captured or voided, or have expired"],
    9: ["no_effect", "a symbol has 2 to 12 capital letters and digits, and starts with a letter"],
    10: ["no_effect", "another asset has this symbol"],
    11: ["no_effect", "the proof is invalid, or was made for another transaction"],
    12: ["no_effect", "the account's allowance on this chain is too low for this transaction"],
    13: ["no_effect", "the account or the points are frozen, because the council has suspended their member"],
    14: ["no_effect", "this account belongs to a module or a contract, and takes no plain payments"],
    16: ["no_effect", "the chain has no such module"],
    17: ["no_effect", "the payload is malformed"],
    18: ["no_effect", "a value is zero, empty or out of range"],
    19: ["no_effect", "there is no such asset"],
    20: ["no_effect", "insufficient balance"],
    21: ["no_effect", "a balance or a supply would overflow"],
    22: ["no_effect", "only the asset's issuer may do this"],
    23: ["no_effect", "the keys or their threshold are invalid"],
    24: ["no_effect", "only the council may do this"],
    25: ["no_effect", "only a validator may do this"],
    26: ["no_effect", "a joining validator's readiness statement is missing, invalid or too old"],
    27: ["no_effect", "another change of the validators is pending until the next epoch"],
    28: ["no_effect", "the evidence is invalid or too old"],
    29: ["no_effect", "a validator rejoined less than ten minutes ago"],
    100: ["no_effect", "the sender has no such transfer; it is paid or cancelled, or was scheduled before protocol 4"],
    101: ["no_effect", "POINT is backed by money, so only the reserve burns it"],
    400: ["no_effect", "not every validator has announced the next protocol version"],
    600: ["no_effect", "the asset was not created with the option to freeze accounts"],
    601: ["no_effect", "the asset already has a symbol, which cannot be changed"],
    700: ["reference_used", "the sender has already used this reference for a different payment"],
    701: ["no_effect", "only the hold's payee may do this"],
    800: ["no_effect", "the account is not a member"],
    801: ["no_effect", "the member does not have the role that this action needs"],
    802: ["no_effect", "the member has left, or the council has suspended or revoked it"],
    803: ["no_effect", "only the merchant, or its staff with the necessary right, may do this"],
    804: ["daily_limit", "this exceeds the staff key's daily limit; the merchant can raise it"],
    805: ["no_effect", "this exceeds the sponsor's daily quota (members.sponsor_quota)"],
    806: ["no_effect", "the member cannot leave with what it owes"],
    900: ["no_effect", "the merchant has not created its points"],
    901: ["no_effect", "the merchant already has its points"],
    902: ["reference_used", "the merchant has used this reference for a different entry"],
    903: ["no_effect", "the merchant has no award with this reference"],
    904: ["no_effect", "this would reverse more points than the sale awarded"],
    905: ["no_effect", "the member number has too few points; a linked wallet must return them first"],
    906: ["no_effect", "the merchant has not offered or linked a member number to this account"],
    907: ["no_effect", "another wallet has collected the points of this receipt, or the sale was refunded"],
    908: ["no_effect", "the card has already moved to another member number under this secret"],
    1000: ["no_effect", "the council has not created POINT yet"],
    1001: ["no_effect", "POINT already exists"],
    1002: ["no_effect", "this exceeds the gateway's limit per deposit or per day (reserve.max_deposit, reserve.daily_limit)"],
    1003: ["no_effect", "the gateway has not attested that much money"],
    1004: ["no_effect", "the gateway has no such open withdrawal; it may have been decided, or have expired"],
    1005: ["no_effect", "the council has not listed these points in the basket"],
    1006: ["no_effect", "this would mint more POINT against these points than their ceiling allows"],
    1007: ["no_effect", "these points in the basket are worth less than the POINT minted against them"],
    1008: ["no_effect", "the basket has too few of these points"],
    1009: ["no_effect", "the gateway has no attestation with this reference since protocol 4"],
    1010: ["no_effect", "only its recipient, the council and for a limited time its gateway can correct an attestation"],
    1011: ["no_effect", "the merchant is neither revoked nor overdue with its deposit"],
    1012: ["no_effect", "the gateway has already recorded this withdrawal as paid"],
    1013: ["no_effect", "the recipient no longer has the POINT that this correction takes back"],
    1014: ["no_effect", "the amount is not in the gateway's currency"],
    1015: ["no_effect", "the gateway has named its currency, which cannot change"],
    1016: ["no_effect", "the gateway's money is worth less than the POINT that it backs"],
    1017: ["no_effect", "both gateways must sign a transfer of reserves, and the sender must pay its fee"],
    1018: ["no_effect", "the merchant's credit rating is below what the basket requires (reserve.min_credit_rating)"],
    1019: ["no_effect", "only the gateway and the council can restate the gateway's funds"],
    1020: ["no_effect", "the money of a transfer differs from its POINT by more than 5%"],
    1100: ["no_effect", "the merchant has not posted a rate"],
    1101: ["stale_rate", "the merchant's rate has expired; the merchant must post it again"],
    1102: ["no_effect", "the rate would change too much within a day (exchange.max_change_bps, by default 20%)"],
    1103: ["no_effect", "the rate has changed 48 times within a day"],
    1104: ["slippage", "the result would be worse than the trade's limit; get a new quote"],
    1105: ["no_effect", "the trade is too small to yield anything"],
    1106: ["no_effect", "a rate can change its currency only after a day without changes"],
    1107: ["no_effect", "this exceeds what the merchant's deposit lets customers buy in a day (exchange.foreign_purchases_bps)"],
    1200: ["no_effect", "the merchant has not paid its deposit yet"],
    1201: ["empty_deposit", "the merchant's deposit does not cover this trade; sell fewer points, or try later"],
    1202: ["deposit_overdue", "the merchant has not covered the shortfall of its deposit"],
    1203: ["no_effect", "the deposit would be below its requirement"],
    1204: ["no_effect", "the statement is not closed, is already disputed, or its dispute window has ended"],
    1205: ["no_effect", "the statement has no open dispute"],
    1206: ["no_effect", "an arbiter cannot rule on its own statement"],
    1300: ["no_effect", "the council has not created WMALL yet"],
    1301: ["no_effect", "WMALL already exists"],
    1302: ["no_effect", "the council has not declared the listing of WMALL yet"],
    1303: ["no_effect", "WMALL is already listed"],
    1304: ["no_effect", "no dividends have accrued to this account since its last claim"],
    1305: ["no_effect", "the foundation's committee has a term, so only a vote changes its keys"],
    1306: ["no_effect", "the foundation has no committee whose term or grace period is running"],
    1307: ["no_effect", "only the foundation's committee appoints its chair"],
    1308: ["no_effect", "only the chair pays from the foundation by itself"],
    1309: ["no_effect", "the payment exceeds the chair's daily limit, or is in neither POINT nor WMALL"],
    1310: ["no_effect", "a committee's holds and scheduled transfers must end within its term and grace period"],
    1311: ["no_effect", "the committee that placed this hold is no longer in office"],
    1400: ["no_effect", "this account has no rewards to claim; they become claimable when their period is paid"],
    1401: ["no_effect", "only an attestor may report on the store"],
    1402: ["no_effect", "a report must be on the period that ended last"],
    1403: ["no_effect", "a disk's signature is invalid, dated in the future, or older than its last registration"],
    1500: ["no_effect", "only WMALL and merchants' points are traded on the market"],
    1501: ["no_effect", "an account has at most 16 open orders, and a market maker 128"],
    1502: ["no_effect", "this side of the book is full; an order must beat the worst one in it, and outlast the next auction"],
    1503: ["no_effect", "the sender has no such open order; it may have traded, expired or been displaced"],
    1504: ["no_effect", "the treasury has made no offer, or WMALL has traded too little for a day"],
    1505: ["no_effect", "this exceeds the treasury's daily limit or its funds"],
    1506: ["no_effect", "the other party must sign a swap, and it cannot have a sponsor"],
    1507: ["no_effect", "the order has displaced another one, so it cannot be cancelled before the next auction"],
    1600: ["no_effect", "the council has handed its powers to the association"],
    1601: ["no_effect", "the council has not handed its powers to the association"],
    1602: ["no_effect", "the member has no weight in this vote: it has locked no WMALL, or its group changed during the vote"],
    1603: ["no_effect", "a candidate's stake stays locked until it has retired and its seat has ended"],
    1604: ["no_effect", "the node's statement is for another member or chain, or its key belongs to another member or has equivocated"],
    1605: ["no_effect", "the member has a validator; it must retire, and its seat must end first"],
    1606: ["no_effect", "the member is not a candidate"],
    1607: ["no_effect", "there are already 100 candidates"],
    1608: ["no_effect", "no election is open"],
    1609: ["no_effect", "the roll call has ended, or the validator has answered it"],
    1610: ["no_effect", "too many proposals are in their vote: 4 of this proposer, or 64 in all"],
    1611: ["no_effect", "there is no such proposal, or its vote has ended"],
    1612: ["no_effect", "only the seats vote on a protocol matter, with the member's or the validator's key"],
    1613: ["no_effect", "the seats have cancelled the proposal"],
    1614: ["no_effect", "the proposal has not passed, or is no longer waiting for its execution"],
    1615: ["no_effect", "a proposal with a script takes a ballot, and any other takes yes or no"],
    1616: ["no_effect", "a script counts at most 1,000 ballots"],
    1617: ["no_effect", "a consumer needs this week's certificate from the voters' issuer"],
    1618: ["no_effect", "consumers have already cast 512 different ballots in this poll"],
    1619: ["no_effect", "another committee took office after this proposal was made"],
    1620: ["no_effect", "a recount needs a voters' issuer that is not frozen, and has registered its key"],
    1700: ["no_effect", "the merchant has not opened a shop"],
    1701: ["no_effect", "the shop is closed, or its stake is too low"],
    1702: ["no_effect", "the shop does not sell this product or variant"],
    1703: ["out_of_stock", "too few units are in stock"],
    1704: ["no_effect", "the order exceeds a variant's limit per buyer"],
    1705: ["terms_changed", "the price is higher, or the return period shorter, than the transaction allows"],
    1706: ["no_effect", "there is no order with this number, or it was pruned (mall.retention_s)"],
    1707: ["no_effect", "the sender may not take this step for this order"],
    1708: ["wrong_state", "the order's state does not allow this step, or its deadline has passed"],
    1709: ["no_effect", "the order does not have these units, or their return period has ended"],
    1710: ["no_effect", "this product of the order has been rated already"],
    1711: ["no_effect", "the shop still has open orders, so its stake cannot be withdrawn yet"],
    1712: ["no_effect", "the bid is too low"],
    1713: ["no_effect", "no finished report with a large enough group ends at this time"],
    1714: ["no_effect", "another product of the shop has this SKU"],
    1715: ["no_effect", "the shop has no such delivery method"],
    1716: ["no_effect", "the shop has no such location"],
    1717: ["no_effect", "the shop has no such coupon, or it is not valid now"],
    1718: ["no_effect", "the coupon is used up, in total or by this buyer"],
    1719: ["no_effect", "the goods cost less than the coupon requires"],
    1720: ["no_effect", "the shop sells only to buyers that are verified for this week"],
    1721: ["no_effect", "the shop takes no orders from this buyer"],
    1722: ["no_effect", "this account has not ordered from the shop"],
    1723: ["no_effect", "the account is not an active data provider"],
    1724: ["no_effect", "the prices are not in the shop's currency"],
    1800: ["no_effect", "the council has not connected that chain"],
    1801: ["no_effect", "the other chain's validators have not certified this"],
    1802: ["no_effect", "the transfer has already been claimed or settled"],
    1803: ["no_effect", "the transfer's deadline has passed, so it can only be refunded"],
    1804: ["no_effect", "the transfer can still be claimed"],
    1805: ["no_effect", "the other chain would take more than is locked for it"],
    1806: ["no_effect", "the council has paused the bridge"],
    1807: ["no_effect", "the other chain has locked another asset than the vouchers stand for"],
    1900: ["no_effect", "the account has no reader key"],
    1901: ["no_effect", "there is no such collection or record"],
    1902: ["no_effect", "only a member can add a record, its author or the owner purge it, and the owner choose members"],
    1903: ["no_effect", "another collection has this name, or another record this id"],
    2000: ["no_effect", "the account is not an issuer of credentials"],
    2001: ["no_effect", "the issuer, application or purpose exists, and cannot be replaced"],
    2002: ["no_effect", "the holder has not applied to this issuer"],
    2003: ["no_effect", "the purpose does not exist, or has closed"],
    2004: ["no_effect", "the credential is for another week, issuer or attribute than the purpose requires"],
    2005: ["no_effect", "the account is not this week's session of a pseudonym"],
    2006: ["no_effect", "this pseudonym has already voted"],
    2100: ["no_effect", "the asset's issuer has not allowed hidden amounts"],
    2101: ["no_effect", "a note is already spent, or is not the sender's"],
    2102: ["no_effect", "the inputs and the outputs do not add up"],
    2103: ["no_effect", "the asset's auditor must sign too"],
    2104: ["no_effect", "the pool holds less than would be taken out"],
    2200: ["no_effect", "only a guardian may ask for a new key, and for a suspended member only the council"],
    2201: ["no_effect", "nobody has asked to replace this account's key"],
    2300: ["no_effect", "another account has paid this bill"],
    2301: ["no_effect", "the bill has expired"],
    2302: ["no_effect", "nobody has paid a bill with this merchant, reference and amount"],
    2303: ["no_effect", "the refund is empty, or exceeds what is left of the payment"],
    2304: ["no_effect", "the bill was cancelled"],
    2305: ["no_effect", "the bill is paid, so it cannot be cancelled"],
    2306: ["no_effect", "the merchant's account has too little POINT for this refund"],
    2400: ["no_effect", "there is no such contract"],
    2401: ["no_effect", "the code is not a valid contract"],
    2402: ["no_effect", "the contract has no such method"],
    2403: ["no_effect", "the contract is stopped or disabled, or its owner is suspended"],
    2404: ["no_effect", "the contract rejected the call"],
    2405: ["no_effect", "the contract trapped, exceeded its stack or memory, or sent the host an invalid request"],
    2406: ["no_effect", "the contract needs more work than the call's limit"],
    2407: ["no_effect", "the method does not take the attached asset"],
    2408: ["no_effect", "a voting script needs the methods `ballot` and `tally`, and must not access the ledger"],
    2409: ["no_effect", "the seats have not approved this voting script"],
    2410: ["no_effect", "the contract is not a till of the merchant whose points it awards"],
    2411: ["no_effect", "only the contract's owner may do this"],
    2412: ["no_effect", "only a disabled contract's funds can be paid out without its code"],
    2413: ["no_effect", "an owner can return only what the recipient has paid to the contract, and not got back"],
    2500: ["no_effect", "the chain has no bridge to an EVM chain, or its first committee has not confirmed it"],
    2501: ["no_effect", "the bridge is paused or halted"],
    2502: ["no_effect", "the account is not on the bridge's committee"],
    2503: ["no_effect", "the amount is below the bridge's minimum, or above the rest of its daily limit"],
    2504: ["no_effect", "a committee has 4 to 21 distinct signers, and each keeps or changes its account and EVM address together"],
    2505: ["no_effect", "the gateway already has a vault"],
    2600: ["no_effect", "only the beneficiary of the allocation may do this"],
    2601: ["no_effect", "this account has already accepted another invitation"],
    2602: ["no_effect", "an account cannot be invited by itself, or by an account that it has invited"],
    2603: ["no_effect", "there is no WMALL to pay out"],
    2700: ["no_effect", "no decision has named the currency of POINT yet"],
    2701: ["no_effect", "the currency is not listed"],
    2702: ["no_effect", "the currency has no valid exchange rate"],
    2703: ["no_effect", "only an appointed reporter posts exchange rates"],
    2704: ["no_effect", "the rates have expired, are older than the reporter's last ones, or are dated in the future"],
    2705: ["no_effect", "the reporter has already posted another rate for this day"],
    2706: ["no_effect", "the council has retired the currency"],
};

/** The name and the hint of each result code. */
export const RESULT_NAMES: Partial<Record<number, [string, string]>> = {
    1: ["cannot_pay_fee", "add funds, or use a sponsor"],
    2: ["out_of_work", "send several smaller transactions"],
    3: ["forbidden", "check that every account that pays has signed"],
    4: ["reserved_account", "check the recipient's address"],
    5: ["frozen", "ask the asset's issuer to lift the freeze"],
    6: ["above_cap", "issue less; `wmall asset show` shows the supply and the cap"],
    7: ["not_permitted", "ask a merchant for `wmall chain allowance grant`, or the council for a permit; the staff of a suspended member has none"],
    8: ["unknown_hold", "check the hold's number"],
    9: ["bad_symbol", "choose another symbol"],
    10: ["symbol_taken", "choose another symbol"],
    11: ["bad_proof", "create the transaction again, and do not change it afterwards"],
    12: ["no_allowance", "ask a merchant for `wmall chain allowance grant`; redeeming and cashing out still work"],
    13: ["suspended", "ask the council to resume the member; after a new key, only undoing works until then"],
    14: ["module_account", "pay the person instead, or use the command for that purpose, such as `wmall contract call --pay`"],
    16: ["unknown_module", "check the chain's protocol version with `wmall chain status`"],
    17: ["malformed", "encode the action with an SDK that matches the chain's protocol"],
    18: ["out_of_bounds", "change the value that the cause names, and send it again"],
    19: ["unknown_asset", "`wmall asset ls` lists the assets"],
    20: ["insufficient_balance", "lower the amount, or add funds; `wmall chain account` shows the balances"],
    21: ["overflow", "lower the amount"],
    22: ["not_issuer", "sign with the issuer's key; `wmall asset show` names the issuer"],
    23: ["bad_keys", "give distinct keys, and a threshold between 1 and their number"],
    24: ["not_council", "draft a decision, and have the council sign it"],
    25: ["not_validator", "sign with a validator's key; `wmall chain seats` lists the validators"],
    26: ["not_ready", "have the validator run `wmall chain ready` again"],
    27: ["change_due", "try again once the next epoch has started"],
    28: ["bad_evidence", "submit evidence from a recent epoch of this chain"],
    29: ["too_soon", "try again in ten minutes"],
    100: ["not_scheduled", "check the transaction's id, and sign with its sender's key"],
    101: ["backed_asset", "`wmall reserve withdraw` pays it out as money"],
    400: ["unsupported_protocol", "upgrade the validators; `wmall chain status` shows their releases"],
    600: ["not_freezable", "create a new asset with `wmall asset create --freezable`"],
    601: ["has_symbol", "use the symbol that `wmall asset show` prints"],
    700: ["reference_used", "`wmall chain reference` shows its first use; choose another reference"],
    701: ["not_payee", "sign with the payee's key, or wait until the hold expires"],
    800: ["not_member", "`wmall member ls` lists the members; where a command has --merchant, staff must give it"],
    801: ["wrong_role", "ask the council to admit the member with that role (`wmall member admit`)"],
    802: ["member_not_active", "`wmall member ls` shows its status; the council can resume a suspended or frozen member, and readmit a revoked one"],
    803: ["no_right", "sign with the merchant's key; `wmall member staff ls` shows the staff's rights"],
    804: ["daily_limit", "`wmall member staff ls` shows the limit and today's use"],
    805: ["sponsor_quota", "grant less, or wait for the next UTC day"],
    806: ["open_debt", "`wmall chain positions` lists its debts, and how to settle them"],
    900: ["no_points", "the merchant runs `wmall points create`"],
    901: ["has_points", "`wmall points show` shows them"],
    902: ["entry_conflict", "`wmall chain reference` shows its first use; choose another reference"],
    903: ["unknown_sale", "give the reference under which the points were awarded"],
    904: ["above_sale", "reverse fewer points, or leave out the amount to reverse all that remain"],
    905: ["too_few_points", "`wmall points balance` shows the member number's points"],
    906: ["no_link", "ask the merchant to offer the link first"],
    907: ["already_claimed", "ask the shop about the receipt"],
    908: ["card_taken", "check the receipts of both numbers; correct a wrong move with `wmall points reverse --member` and `wmall points award`"],
    1000: ["no_point", "the council runs `wmall reserve open`"],
    1001: ["has_point", "`wmall reserve show` shows it"],
    1002: ["above_gateway_limit", "attest a smaller amount, or wait for the next UTC day"],
    1003: ["not_attested", "withdraw less, or choose another gateway"],
    1004: ["unknown_withdrawal", "`wmall reserve withdrawals` lists the open withdrawals"],
    1005: ["not_in_basket", "the council lists them with `wmall reserve list`"],
    1006: ["above_ceiling", "mint less; `wmall reserve show` shows the ceiling"],
    1007: ["underbacked", "wait until their rate or the merchant's deposit recovers; `wmall reserve show` shows their value"],
    1008: ["too_few_in_basket", "redeem fewer points; `wmall reserve show` shows the basket"],
    1009: ["unknown_attestation", "check the reference with `wmall chain reference`"],
    1010: ["cannot_correct", "ask the council for `wmall reserve overrule`"],
    1011: ["not_in_default", "`wmall points show` shows the merchant's standing"],
    1012: ["already_paid", "send the money once, if that has not happened yet"],
    1013: ["already_spent", "correct to a higher amount now, and again once the recipient has more POINT"],
    1014: ["wrong_currency", "`wmall reserve show` shows each gateway's currency; give it with --currency"],
    1015: ["has_currency", "admit another account for another currency, and move the reserves there"],
    1016: ["backing_gap", "the gateway adds money, and records it with `wmall reserve top-up`"],
    1017: ["transfer_not_signed", "have the other gateway sign the draft of `wmall reserve transfer`"],
    1018: ["rating_too_low", "`wmall mall rating` shows the rating"],
    1019: ["not_own_funds", "sign with the gateway's key, or ask the council for `wmall reserve overrule-funds`"],
    1020: ["unequal_transfer", "check the amounts; `wmall currency show` shows the exchange rates"],
    1100: ["no_rate", "the merchant runs `wmall exchange rate`"],
    1101: ["stale_rate", "`wmall points show` shows the merchant's rate and deposit"],
    1102: ["steep_rate_change", "change the rate in smaller steps, over several days"],
    1103: ["too_many_rate_changes", "try later"],
    1104: ["slippage", "`wmall exchange quote` shows the current result"],
    1105: ["trade_too_small", "trade a larger amount"],
    1106: ["currency_change_too_soon", "post the rate in its present currency, or wait for a day"],
    1107: ["daily_purchases", "buy less, or wait for the next UTC day; a larger deposit raises the limit"],
    1200: ["no_deposit", "the merchant runs `wmall settlement deposit`"],
    1201: ["empty_deposit", "`wmall points show` shows the merchant's rate and deposit"],
    1202: ["deposit_overdue", "the merchant runs `wmall settlement deposit`; `wmall points show` shows the shortfall"],
    1203: ["below_required_deposit", "deposit more, or withdraw less; the requirement changes only at the end of a settlement period, also after leaving"],
    1204: ["not_disputable", "`wmall settlement show` shows the statement's state"],
    1205: ["not_disputed", "check the merchant and the number of the statement"],
    1206: ["own_dispute", "ask another arbiter to rule"],
    1300: ["no_wmall", "the council runs `wmall equity create`"],
    1301: ["has_wmall", "`wmall equity show` shows it"],
    1302: ["not_listed", "the council runs `wmall equity list`"],
    1303: ["already_listed", "`wmall equity show` shows the date of the listing"],
    1304: ["no_dividend", "claim again after the next split of the income"],
    1305: ["committee_is_elected", "propose the draft of `wmall equity committee`"],
    1306: ["no_term", "elect one by proposing the draft of `wmall equity committee --term`"],
    1307: ["not_committee", "send the transaction from the foundation's account, with the committee's signatures"],
    1308: ["not_chair", "`wmall equity term` names the chair"],
    1309: ["above_chair_limit", "wait for the next UTC day, or have the committee sign the payment"],
    1310: ["beyond_term", "choose an earlier time; `wmall equity term` shows the end"],
    1311: ["term_ended", "ask the foundation's present committee for the payment"],
    1400: ["no_reward", "claim again after the period is paid"],
    1401: ["not_attestor", "sign with an attestor's key; the council appoints them with `wmall equity attestors`"],
    1402: ["wrong_period", "report again, on the period that ended last"],
    1403: ["bad_registration", "correct the node's clock, and register the disk again"],
    1500: ["not_traded", "choose another asset, or use `wmall market swap`"],
    1501: ["too_many_orders", "cancel one first"],
    1502: ["book_full", "improve the price or the validity; `wmall market book` shows the book"],
    1503: ["unknown_market_order", "`wmall market orders` lists the open orders"],
    1504: ["no_offer", "place an order on the market instead"],
    1505: ["offer_exhausted", "`wmall market treasury` shows what is left today"],
    1506: ["swap_not_signed", "send the draft to the other party, who runs `wmall chain draft sign`"],
    1507: ["order_is_firm", "cancel the order after the next auction"],
    1600: ["needs_proposal", "use `wmall gov propose`"],
    1601: ["no_association", "the council runs `wmall gov hand-over`"],
    1602: ["no_weight", "lock WMALL with `wmall gov lock`"],
    1603: ["stake_locked", "keep the stake locked, or run `wmall gov retire` first"],
    1604: ["bad_node", "create a new statement with `wmall gov ready`"],
    1605: ["already_candidate", "run `wmall gov retire`, and wait until the seat ends"],
    1606: ["not_candidate", "`wmall gov show` lists the candidates"],
    1607: ["too_many_candidates", "wait until a candidate retires"],
    1608: ["no_election", "`wmall gov show` has the date of the next one"],
    1609: ["roll_call_answered", "do nothing; the validator answers the next roll call by itself"],
    1610: ["too_many_proposals", "wait until a vote ends"],
    1611: ["proposal_not_open", "`wmall gov proposals` lists the proposals"],
    1612: ["no_seat", "sign with the key of a member that has a seat"],
    1613: ["proposal_cancelled", "propose it again"],
    1614: ["not_cancellable", "`wmall gov proposals` shows its stage"],
    1615: ["wrong_ballot", "use `wmall gov ballot` with a script, and `wmall gov vote` without"],
    1616: ["too_many_ballots", "propose it again with the built-in vote"],
    1617: ["no_certificate", "ask the issuer that `wmall gov classes` names"],
    1618: ["too_many_consumer_ballots", "cast a ballot that another consumer has cast, such as a single option"],
    1619: ["rival_elected", "propose the committee again, to replace the one in office"],
    1620: ["issuer_not_restored", "the council lifts the freeze, and the issuer registers its new key and certifies its voters again"],
    1700: ["no_shop", "the merchant runs `wmall mall open`"],
    1701: ["shop_closed", "the merchant can run `wmall mall open`"],
    1702: ["not_for_sale", "`wmall mall product` lists a product's SKUs; a merchant adds them with `wmall mall open` and `import`"],
    1703: ["out_of_stock", "`wmall mall product` shows the stock; another delivery method may have more"],
    1704: ["buyer_limit", "order fewer units"],
    1705: ["terms_changed", "`wmall mall product` shows the current stock and prices"],
    1706: ["unknown_order", "`wmall order ls` lists the orders"],
    1707: ["not_party", "sign with the key of the party whose turn it is; staff need the right `finance` to refund an order"],
    1708: ["wrong_state", "`wmall order show` shows the order's state and deadline"],
    1709: ["not_returnable", "`wmall order show` shows the order's lines and return periods"],
    1710: ["already_rated", "rate another product of the order"],
    1711: ["open_orders", "wait until the orders are closed; `wmall order ls` lists them"],
    1712: ["low_bid", "bid more"],
    1713: ["no_report", "choose a report that is on offer"],
    1714: ["sku_taken", "delist it first"],
    1715: ["unknown_delivery_method", "`wmall mall policy show` lists the shop's methods"],
    1716: ["unknown_location", "add it with `wmall mall policy location`; remove a location's delivery methods before the location"],
    1717: ["invalid_coupon", "check the code and its dates"],
    1718: ["coupon_used", "order without it"],
    1719: ["coupon_minimum", "add goods, or order without it"],
    1720: ["not_verified", "`wmall mall policy show` names the credential; docs/business/guides/buy.md has the steps"],
    1721: ["buyer_blocked", "ask the shop"],
    1722: ["not_customer", "`wmall mall customer ls` lists the customers"],
    1723: ["not_data_provider", "`wmall data report providers` lists those with prices; the council admits one with `wmall data report admit`"],
    1724: ["wrong_shop_currency", "`wmall mall shop` shows it; a foreign currency needs a client of release 0.4.0 or later"],
    1800: ["unknown_peer", "the council runs `wmall bridge connect`"],
    1801: ["not_certified", "check the other chain's configuration, and run `wmall bridge relay` again"],
    1802: ["transfer_done", "do nothing; another relay has finished the transfer"],
    1803: ["transfer_expired", "`wmall bridge relay` refunds the transfer"],
    1804: ["transfer_open", "run `wmall bridge relay`, or wait for the deadline"],
    1805: ["not_covered", "report this to both councils, because the other chain has issued too many vouchers"],
    1806: ["bridge_paused", "wait until the council runs `wmall bridge resume`"],
    1807: ["other_asset", "let the transfer expire, and have one council run `wmall bridge connect` again"],
    1900: ["no_reader_key", "it must run `wmall private register` first"],
    1901: ["unknown_record", "check the collection's name and the record's id"],
    1902: ["not_allowed", "sign with a key that has this right"],
    1903: ["name_taken", "choose another name"],
    2000: ["not_credential_issuer", "check the issuer's address"],
    2001: ["already_exists", "use the existing one, or choose another name"],
    2002: ["not_applied", "the holder runs `wmall credential apply`"],
    2003: ["purpose_closed", "check the purpose's owner and name"],
    2004: ["wrong_credential", "ask the purpose's issuer for this week's credential"],
    2005: ["not_enrolled", "run `wmall credential enrol`"],
    2006: ["already_voted", "do nothing; the first vote counts"],
    2100: ["hidden_not_enabled", "the issuer runs `wmall hidden enable`"],
    2101: ["unknown_note", "make the payment again, so that it uses the current notes"],
    2102: ["unbalanced", "build the payment with the SDK or `wmall hidden`"],
    2103: ["needs_auditor", "write a draft, which the auditor signs with `wmall hidden audit --sign`"],
    2104: ["pool_empty", "report this to the asset's issuer"],
    2200: ["not_guardian", "sign with a guardian's key, or ask the council for `wmall chain recovery decide`"],
    2201: ["no_key_request", "`wmall chain recovery show` lists the requests"],
    2300: ["bill_paid", "ask the cashier whether the bill is yours"],
    2301: ["bill_expired", "ask the cashier for a new code"],
    2302: ["bill_unpaid", "check the bill's reference, its --total, and whether it was paid --in-points"],
    2303: ["above_payment", "check the amount and the earlier refunds; if anything is left, refund it by giving `wmall order refund` --all, or `wmall points refund-bill` no amount"],
    2304: ["bill_cancelled", "ask the cashier for a new code"],
    2305: ["too_late_to_cancel", "refund the payment instead"],
    2306: ["shop_lacks_funds", "the merchant adds POINT to its account, or the shop refunds in cash"],
    2400: ["unknown_contract", "`wmall contract ls` lists the contracts"],
    2401: ["invalid_code", "build it as `wmall contract new` does; docs/business/design/contracts.md lists the rules"],
    2402: ["unknown_method", "`wmall contract show` lists its methods"],
    2403: ["contract_disabled", "ask the council for the reason"],
    2404: ["contract_rejected", "correct what the cause names, or ask the contract's owner"],
    2405: ["contract_trapped", "reproduce it with `wmall contract test`, or tell the contract's owner"],
    2406: ["over_limit", "raise the limit, up to 2,000,000, or check the contract for an endless loop"],
    2407: ["unwanted_funds", "call it without funds, or with the asset that it expects"],
    2408: ["not_script", "start from `wmall contract new --example ranked-choice`"],
    2409: ["script_not_approved", "propose the decision of `wmall contract approve`, or use the built-in vote"],
    2410: ["contract_not_till", "the merchant adds the contract's account with `wmall member staff set`"],
    2411: ["not_contract_owner", "sign with the key of the owner that `wmall contract show` names"],
    2412: ["contract_enabled", "the owner runs `wmall contract stop`"],
    2413: ["above_payments", "`wmall chain positions` lists the payments; the council decides on the rest with `wmall contract release`"],
    2500: ["no_evm_bridge", "`wmall evm status` shows the state; docs/business/guides/evm.md has the steps"],
    2501: ["evm_paused", "wait until `wmall evm status` shows it as open"],
    2502: ["not_evm_signer", "`wmall evm status` lists the signers"],
    2503: ["evm_limit", "change the amount, or wait for the next UTC day"],
    2504: ["weak_committee", "`wmall evm signer init` creates both keys of a signer"],
    2505: ["has_vault", "have the council admit a new gateway account for another vault"],
    2600: ["not_beneficiary", "`wmall equity show` lists the beneficiaries"],
    2601: ["has_referrer", "a referrer cannot be changed; `wmall growth account` shows it"],
    2602: ["own_invitation", "give the invitation to someone else"],
    2603: ["nothing_to_pay", "`wmall growth account` shows your rewards, and `wmall growth show` the funds"],
    2700: ["no_point_currency", "the council runs `wmall currency name`"],
    2701: ["unknown_currency", "`wmall currency show` lists the currencies; the council adds one with `wmall currency list`"],
    2702: ["stale_currency", "try again once the reporters have posted rates; `wmall currency show` shows their last reports"],
    2703: ["not_reporter", "the council appoints reporters with `wmall currency reporters`"],
    2704: ["outdated_report", "post the source's newest rates, and check the clock"],
    2705: ["day_reported", "post the next day's rates; until then the other reporters outweigh a mistake"],
    2706: ["retired_currency", "a shop chooses another currency with `wmall mall currency`, and a gateway passes its reserves on with `wmall reserve transfer`"],
};
