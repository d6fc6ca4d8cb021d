"""Generated from the Rust types by `make codecs`. Do not edit."""

from typing import Any, Literal, TypedDict

Body = TypedDict("Body", {"module": int, "payload": bytes})
Unsigned = TypedDict("Unsigned", {"version": int, "chain": bytes, "sender": str, "lane": int, "nonce": int, "valid_until_ms": int, "max_fee": int, "fee_payer": str | None, "signatures": int, "body": Body})
Signed = TypedDict("Signed", {"key": bytes, "signature": bytes})
Transaction = TypedDict("Transaction", {"unsigned": Unsigned, "signatures": list[Signed]})
Event = TypedDict("Event", {"module": int, "topic": str, "data": bytes})
Receipt = TypedDict("Receipt", {"id": str, "code": int, "fee": int, "events": list[Event]})
Header = TypedDict("Header", {"sequence": int, "epoch": int, "time": int, "parent": bytes, "proposal": bytes, "count": int, "transactions": bytes, "receipts": bytes, "writes": bytes})
FeeRule = TypedDict("FeeRule", {"asset": int, "base": int, "per_byte": int, "per_leaf": int})
Parameters = TypedDict("Parameters", {"checkpoint_interval": int, "archive_bound": int, "max_batches": int, "max_batch_bytes": int, "fees": FeeRule})
Checkpoint = TypedDict("Checkpoint", {"sequence": int, "epoch": int, "time": int, "block": bytes, "history": bytes, "state": bytes, "leaves": int, "validators": list[bytes], "next": tuple[int, list[bytes]] | None, "parameters": Parameters})
VoteKind = (
    Literal["prepare", "commit", "checkpoint"]
)
Vote = TypedDict("Vote", {"epoch": int, "kind": VoteKind, "view": int, "sequence": int, "digest": bytes})
Certificate = TypedDict("Certificate", {"vote": Vote, "signers": bytes, "signatures": list[bytes]})
CertifiedCheckpoint = TypedDict("CertifiedCheckpoint", {"checkpoint": Checkpoint, "certificate": Certificate})
FinalReceipt = TypedDict("FinalReceipt", {"receipt": Receipt, "index": int, "in_block": list[bytes], "header": Header, "in_history": list[bytes], "checkpoint": CertifiedCheckpoint})
KeyProof = TypedDict("KeyProof", {"beside": list[bytes], "leaf": tuple[bytes, bytes] | None})
AccountProof = TypedDict("AccountProof", {"beside": list[bytes], "leaves": list[tuple[bytes, bytes]]})
Account = TypedDict("Account", {"id": str, "keys": list[bytes], "threshold": int, "nonces": list[int]})
Holding = TypedDict("Holding", {"asset": int, "balance": int, "entries": int, "head": bytes})
Asset = TypedDict("Asset", {"name": str, "decimals": int, "issuer": str, "supply": int})
FirstValidator = TypedDict("FirstValidator", {"key": bytes, "address": str})
HoldState = (
    Literal["placed", "captured", "voided", "expired"]
)
HoldTerms = TypedDict("HoldTerms", {"payer": str, "payee": str, "asset": int, "units": int, "until_ms": int})
LedgerEvent_TransferFields = TypedDict("LedgerEvent_TransferFields", {"asset": int, "from": str, "to": str, "units": int})
LedgerEvent_Transfer = TypedDict("LedgerEvent_Transfer", {"transfer": LedgerEvent_TransferFields})
LedgerEvent_IssueFields = TypedDict("LedgerEvent_IssueFields", {"asset": int, "to": str, "units": int})
LedgerEvent_Issue = TypedDict("LedgerEvent_Issue", {"issue": LedgerEvent_IssueFields})
LedgerEvent_BurnFields = TypedDict("LedgerEvent_BurnFields", {"asset": int, "from": str, "units": int})
LedgerEvent_Burn = TypedDict("LedgerEvent_Burn", {"burn": LedgerEvent_BurnFields})
LedgerEvent_FeeFields = TypedDict("LedgerEvent_FeeFields", {"asset": int, "from": str, "units": int})
LedgerEvent_Fee = TypedDict("LedgerEvent_Fee", {"fee": LedgerEvent_FeeFields})
LedgerEvent_HoldFields = TypedDict("LedgerEvent_HoldFields", {"hold": int, "state": HoldState, "terms": HoldTerms})
LedgerEvent_Hold = TypedDict("LedgerEvent_Hold", {"hold": LedgerEvent_HoldFields})
LedgerEvent_ScheduledFields = TypedDict("LedgerEvent_ScheduledFields", {"by": str, "module": int, "at_ms": int, "height": int, "index": int})
LedgerEvent_Scheduled = TypedDict("LedgerEvent_Scheduled", {"scheduled": LedgerEvent_ScheduledFields})
LedgerEvent = (
    LedgerEvent_Transfer
    | LedgerEvent_Issue
    | LedgerEvent_Burn
    | LedgerEvent_Fee
    | LedgerEvent_Hold
    | LedgerEvent_Scheduled
)
Stream = TypedDict("Stream", {"module": int, "asset": int, "idle": list[bytes], "earning": int, "index": int, "pending": int, "from_ms": int, "until_ms": int})
Share = TypedDict("Share", {"deposited": int, "index": int, "accrued": int})
AssetTerms = TypedDict("AssetTerms", {"symbol": str, "cap": int | None, "freezable": bool})
FailedAction = TypedDict("FailedAction", {"body": Body, "code": int, "height": int, "time": int})
Freeze = TypedDict("Freeze", {"since_ms": int, "claims": int | None, "has_new_key": bool})
Hold = TypedDict("Hold", {"module": int, "terms": HoldTerms, "expiry": int})
AssetsAct_TransferFields = TypedDict("AssetsAct_TransferFields", {"asset": int, "outputs": list[tuple[str, int]]})
AssetsAct_Transfer = TypedDict("AssetsAct_Transfer", {"transfer": AssetsAct_TransferFields})
AssetsAct_CreateFields = TypedDict("AssetsAct_CreateFields", {"name": str, "decimals": int})
AssetsAct_Create = TypedDict("AssetsAct_Create", {"create": AssetsAct_CreateFields})
AssetsAct_IssueFields = TypedDict("AssetsAct_IssueFields", {"asset": int, "to": str, "units": int})
AssetsAct_Issue = TypedDict("AssetsAct_Issue", {"issue": AssetsAct_IssueFields})
AssetsAct_BurnFields = TypedDict("AssetsAct_BurnFields", {"asset": int, "units": int})
AssetsAct_Burn = TypedDict("AssetsAct_Burn", {"burn": AssetsAct_BurnFields})
AssetsAct_ScheduleFields = TypedDict("AssetsAct_ScheduleFields", {"asset": int, "to": str, "units": int, "at_ms": int})
AssetsAct_Schedule = TypedDict("AssetsAct_Schedule", {"schedule": AssetsAct_ScheduleFields})
AssetsAct_CancelFields = TypedDict("AssetsAct_CancelFields", {"transaction": str, "at_ms": int})
AssetsAct_Cancel = TypedDict("AssetsAct_Cancel", {"cancel": AssetsAct_CancelFields})
AssetsAct = (
    AssetsAct_Transfer
    | AssetsAct_Create
    | AssetsAct_Issue
    | AssetsAct_Burn
    | AssetsAct_Schedule
    | AssetsAct_Cancel
)
AssetsAssetCreated = TypedDict("AssetsAssetCreated", {"asset": int})
BillsBill = TypedDict("BillsBill", {"merchant": str, "reference": str, "units": int, "in_points": bool})
MallConversion = TypedDict("MallConversion", {"merchant": str, "units": int, "limit": int})
BillsAct_PayFields = TypedDict("BillsAct_PayFields", {"bill": BillsBill, "convert": list[MallConversion], "until_ms": int})
BillsAct_Pay = TypedDict("BillsAct_Pay", {"pay": BillsAct_PayFields})
BillsAct = (
    BillsAct_Pay
)
BillsPayment = TypedDict("BillsPayment", {"merchant": str, "payer": str, "transaction": str, "at_ms": int})
BillsEvent_Repeated = TypedDict("BillsEvent_Repeated", {"repeated": BillsPayment})
BillsEvent = (
    BillsEvent_Repeated
)
ChannelsSide_LockFields = TypedDict("ChannelsSide_LockFields", {"asset": int})
ChannelsSide_Lock = TypedDict("ChannelsSide_Lock", {"lock": ChannelsSide_LockFields})
ChannelsSide_VouchersFields = TypedDict("ChannelsSide_VouchersFields", {"symbol": str, "decimals": int})
ChannelsSide_Vouchers = TypedDict("ChannelsSide_Vouchers", {"vouchers": ChannelsSide_VouchersFields})
ChannelsSide_BoundVouchersFields = TypedDict("ChannelsSide_BoundVouchersFields", {"of": int, "symbol": str, "decimals": int})
ChannelsSide_BoundVouchers = TypedDict("ChannelsSide_BoundVouchers", {"bound_vouchers": ChannelsSide_BoundVouchersFields})
ChannelsSide = (
    ChannelsSide_Lock
    | ChannelsSide_Vouchers
    | ChannelsSide_BoundVouchers
)
ChannelsAct_ConnectFields = TypedDict("ChannelsAct_ConnectFields", {"peer": bytes, "epoch": int, "validators": list[bytes], "side": ChannelsSide})
ChannelsAct_Connect = TypedDict("ChannelsAct_Connect", {"connect": ChannelsAct_ConnectFields})
ChannelsAct_FollowFields = TypedDict("ChannelsAct_FollowFields", {"peer": bytes, "checkpoint": bytes})
ChannelsAct_Follow = TypedDict("ChannelsAct_Follow", {"follow": ChannelsAct_FollowFields})
ChannelsAct_SendFields = TypedDict("ChannelsAct_SendFields", {"peer": bytes, "to": str, "units": int, "timeout_ms": int, "reference": str})
ChannelsAct_Send = TypedDict("ChannelsAct_Send", {"send": ChannelsAct_SendFields})
ChannelsAct_ClaimFields = TypedDict("ChannelsAct_ClaimFields", {"peer": bytes, "id": int, "proof": bytes})
ChannelsAct_Claim = TypedDict("ChannelsAct_Claim", {"claim": ChannelsAct_ClaimFields})
ChannelsAct_SettleFields = TypedDict("ChannelsAct_SettleFields", {"id": int, "proof": bytes})
ChannelsAct_Settle = TypedDict("ChannelsAct_Settle", {"settle": ChannelsAct_SettleFields})
ChannelsAct_PauseFields = TypedDict("ChannelsAct_PauseFields", {"peer": bytes, "paused": bool})
ChannelsAct_Pause = TypedDict("ChannelsAct_Pause", {"pause": ChannelsAct_PauseFields})
ChannelsAct_RepointFields = TypedDict("ChannelsAct_RepointFields", {"peer": bytes, "successor": bytes, "validators": list[bytes]})
ChannelsAct_Repoint = TypedDict("ChannelsAct_Repoint", {"repoint": ChannelsAct_RepointFields})
ChannelsAct = (
    ChannelsAct_Connect
    | ChannelsAct_Follow
    | ChannelsAct_Send
    | ChannelsAct_Claim
    | ChannelsAct_Settle
    | ChannelsAct_Pause
    | ChannelsAct_Repoint
)
ChannelsTransfer = TypedDict("ChannelsTransfer", {"id": int, "peer": bytes, "from": str, "to": str, "units": int, "is_return": bool, "deadline_ms": int})
ChannelsEvent_Sent = TypedDict("ChannelsEvent_Sent", {"sent": ChannelsTransfer})
ChannelsEvent_Claimed = TypedDict("ChannelsEvent_Claimed", {"claimed": ChannelsTransfer})
ChannelsEvent_Delivered = TypedDict("ChannelsEvent_Delivered", {"delivered": ChannelsTransfer})
ChannelsEvent_Refunded = TypedDict("ChannelsEvent_Refunded", {"refunded": ChannelsTransfer})
ChannelsEvent = (
    ChannelsEvent_Sent
    | ChannelsEvent_Claimed
    | ChannelsEvent_Delivered
    | ChannelsEvent_Refunded
)
ChannelsPeer = TypedDict("ChannelsPeer", {"chain": bytes, "epoch": int, "validators": list[bytes], "asset": int, "is_voucher": bool, "locked": int})
ChannelsLink = TypedDict("ChannelsLink", {"peer": bytes, "own": bytes, "trusted": bytes, "bound": int | None, "is_paused": bool})
ContractsFunds = TypedDict("ContractsFunds", {"asset": int, "units": int})
ContractsCall = TypedDict("ContractsCall", {"contract": int, "method": str, "arguments": list[str], "funds": ContractsFunds | None})
ContractsAct_DeployFields = TypedDict("ContractsAct_DeployFields", {"name": str, "code": bytes, "arguments": list[str]})
ContractsAct_Deploy = TypedDict("ContractsAct_Deploy", {"deploy": ContractsAct_DeployFields})
ContractsAct_CallFields = TypedDict("ContractsAct_CallFields", {"call": ContractsCall, "limit": int, "reference": str})
ContractsAct_Call = TypedDict("ContractsAct_Call", {"call": ContractsAct_CallFields})
ContractsAct_SetEnabledFields = TypedDict("ContractsAct_SetEnabledFields", {"contract": int, "is_enabled": bool})
ContractsAct_SetEnabled = TypedDict("ContractsAct_SetEnabled", {"set_enabled": ContractsAct_SetEnabledFields})
ContractsAct_SetApprovedFields = TypedDict("ContractsAct_SetApprovedFields", {"contract": int, "is_approved": bool})
ContractsAct_SetApproved = TypedDict("ContractsAct_SetApproved", {"set_approved": ContractsAct_SetApprovedFields})
ContractsAct_StopFields = TypedDict("ContractsAct_StopFields", {"contract": int})
ContractsAct_Stop = TypedDict("ContractsAct_Stop", {"stop": ContractsAct_StopFields})
ContractsAct_ReturnFields = TypedDict("ContractsAct_ReturnFields", {"contract": int, "to": str, "funds": ContractsFunds})
ContractsAct_Return = TypedDict("ContractsAct_Return", {"return": ContractsAct_ReturnFields})
ContractsAct_ReleaseFields = TypedDict("ContractsAct_ReleaseFields", {"contract": int, "to": str, "funds": ContractsFunds})
ContractsAct_Release = TypedDict("ContractsAct_Release", {"release": ContractsAct_ReleaseFields})
ContractsAct = (
    ContractsAct_Deploy
    | ContractsAct_Call
    | ContractsAct_SetEnabled
    | ContractsAct_SetApproved
    | ContractsAct_Stop
    | ContractsAct_Return
    | ContractsAct_Release
)
ContractsEvent_DeployedFields = TypedDict("ContractsEvent_DeployedFields", {"contract": int})
ContractsEvent_Deployed = TypedDict("ContractsEvent_Deployed", {"deployed": ContractsEvent_DeployedFields})
ContractsEvent_EmittedFields = TypedDict("ContractsEvent_EmittedFields", {"contract": int, "owner": str, "topic": str, "text": str})
ContractsEvent_Emitted = TypedDict("ContractsEvent_Emitted", {"emitted": ContractsEvent_EmittedFields})
ContractsEvent_ReturnedFields = TypedDict("ContractsEvent_ReturnedFields", {"output": str, "work": int})
ContractsEvent_Returned = TypedDict("ContractsEvent_Returned", {"returned": ContractsEvent_ReturnedFields})
ContractsEvent_PaidFields = TypedDict("ContractsEvent_PaidFields", {"contract": int, "owner": str, "payer": str, "funds": ContractsFunds, "reference": str})
ContractsEvent_Paid = TypedDict("ContractsEvent_Paid", {"paid": ContractsEvent_PaidFields})
ContractsEvent = (
    ContractsEvent_Deployed
    | ContractsEvent_Emitted
    | ContractsEvent_Returned
    | ContractsEvent_Paid
)
ContractsContract = TypedDict("ContractsContract", {"id": int, "name": str, "owner": str, "code": bytes, "methods": list[str], "load_work": int, "is_enabled": bool, "is_script": bool, "is_approved": bool})
ContractsSlot = TypedDict("ContractsSlot", {"key": str, "value": str})
CouncilReady = TypedDict("CouncilReady", {"key": bytes, "epoch": int, "address": str, "signature": bytes})
CouncilSupport = TypedDict("CouncilSupport", {"key": bytes, "newest": int, "signature": bytes})
CouncilAct_MembershipFields = TypedDict("CouncilAct_MembershipFields", {"keys": list[bytes], "joining": list[CouncilReady]})
CouncilAct_Membership = TypedDict("CouncilAct_Membership", {"membership": CouncilAct_MembershipFields})
CouncilAct_Parameters = TypedDict("CouncilAct_Parameters", {"parameters": Parameters})
CouncilAct_UpgradeFields = TypedDict("CouncilAct_UpgradeFields", {"protocol": int, "support": list[CouncilSupport]})
CouncilAct_Upgrade = TypedDict("CouncilAct_Upgrade", {"upgrade": CouncilAct_UpgradeFields})
CouncilAct_ModuleParameters = TypedDict("CouncilAct_ModuleParameters", {"module_parameters": list[tuple[str, int]]})
CouncilAct_PermitFields = TypedDict("CouncilAct_PermitFields", {"account": str, "permitted": bool})
CouncilAct_Permit = TypedDict("CouncilAct_Permit", {"permit": CouncilAct_PermitFields})
CouncilAct_SpendFeesFields = TypedDict("CouncilAct_SpendFeesFields", {"asset": int, "to": str, "units": int})
CouncilAct_SpendFees = TypedDict("CouncilAct_SpendFees", {"spend_fees": CouncilAct_SpendFeesFields})
CouncilAct = (
    CouncilAct_Membership
    | CouncilAct_Parameters
    | CouncilAct_Upgrade
    | CouncilAct_ModuleParameters
    | CouncilAct_Permit
    | CouncilAct_SpendFees
)
CredentialsIssuer = TypedDict("CredentialsIssuer", {"key": bytes, "attributes": list[str]})
CredentialsWeeklyCertificate = TypedDict("CredentialsWeeklyCertificate", {"holder": str, "week": int, "values": list[str], "signature": bytes})
CredentialsAllowance = TypedDict("CredentialsAllowance", {"asset": int, "units": int, "budget": int})
CredentialsPurposeTerms = TypedDict("CredentialsPurposeTerms", {"issuer": str, "requires": list[str | None], "until_ms": int, "options": list[str], "allowance": CredentialsAllowance | None})
CredentialsPurposeId = TypedDict("CredentialsPurposeId", {"owner": str, "name": str})
CredentialsEnrol = TypedDict("CredentialsEnrol", {"purpose": CredentialsPurposeId, "issuer": str, "issuer_key": bytes, "week": int, "disclosed": list[str | None], "pseudonym": bytes, "proof": bytes})
CredentialsAct_Found = TypedDict("CredentialsAct_Found", {"found": CredentialsIssuer})
CredentialsAct_ApplyFields = TypedDict("CredentialsAct_ApplyFields", {"issuer": str, "request": bytes, "backup": bytes})
CredentialsAct_Apply = TypedDict("CredentialsAct_Apply", {"apply": CredentialsAct_ApplyFields})
CredentialsAct_CertifyFields = TypedDict("CredentialsAct_CertifyFields", {"certificates": list[CredentialsWeeklyCertificate]})
CredentialsAct_Certify = TypedDict("CredentialsAct_Certify", {"certify": CredentialsAct_CertifyFields})
CredentialsAct_OpenFields = TypedDict("CredentialsAct_OpenFields", {"name": str, "terms": CredentialsPurposeTerms})
CredentialsAct_Open = TypedDict("CredentialsAct_Open", {"open": CredentialsAct_OpenFields})
CredentialsAct_Enrol = TypedDict("CredentialsAct_Enrol", {"enrol": CredentialsEnrol})
CredentialsAct_PayFields = TypedDict("CredentialsAct_PayFields", {"purpose": CredentialsPurposeId, "asset": int, "units": int, "reference": str})
CredentialsAct_Pay = TypedDict("CredentialsAct_Pay", {"pay": CredentialsAct_PayFields})
CredentialsAct_VoteFields = TypedDict("CredentialsAct_VoteFields", {"purpose": CredentialsPurposeId, "option": int})
CredentialsAct_Vote = TypedDict("CredentialsAct_Vote", {"vote": CredentialsAct_VoteFields})
CredentialsAct_ReturnBudgetFields = TypedDict("CredentialsAct_ReturnBudgetFields", {"name": str})
CredentialsAct_ReturnBudget = TypedDict("CredentialsAct_ReturnBudget", {"return_budget": CredentialsAct_ReturnBudgetFields})
CredentialsAct = (
    CredentialsAct_Found
    | CredentialsAct_Apply
    | CredentialsAct_Certify
    | CredentialsAct_Open
    | CredentialsAct_Enrol
    | CredentialsAct_Pay
    | CredentialsAct_Vote
    | CredentialsAct_ReturnBudget
)
CredentialsEvent_PaidFields = TypedDict("CredentialsEvent_PaidFields", {"pseudonym": bytes})
CredentialsEvent_Paid = TypedDict("CredentialsEvent_Paid", {"paid": CredentialsEvent_PaidFields})
CredentialsEvent = (
    CredentialsEvent_Paid
)
CredentialsHolder = TypedDict("CredentialsHolder", {"issuer": str, "account": str, "request": bytes, "backup": bytes, "certificates": list[CredentialsWeeklyCertificate]})
CredentialsPurpose = TypedDict("CredentialsPurpose", {"terms": CredentialsPurposeTerms, "enrolled": int, "votes": list[int]})
CurrenciesCurrency = TypedDict("CurrenciesCurrency", {"code": str, "symbol": str, "decimals": int})
CurrenciesReportedRate = TypedDict("CurrenciesReportedRate", {"currency": str, "price": int})
CurrenciesAct_Name = TypedDict("CurrenciesAct_Name", {"name": CurrenciesCurrency})
CurrenciesAct_List = TypedDict("CurrenciesAct_List", {"list": CurrenciesCurrency})
CurrenciesAct_SetReportersFields = TypedDict("CurrenciesAct_SetReportersFields", {"accounts": list[str]})
CurrenciesAct_SetReporters = TypedDict("CurrenciesAct_SetReporters", {"set_reporters": CurrenciesAct_SetReportersFields})
CurrenciesAct_PostFields = TypedDict("CurrenciesAct_PostFields", {"as_of_ms": int, "rates": list[CurrenciesReportedRate]})
CurrenciesAct_Post = TypedDict("CurrenciesAct_Post", {"post": CurrenciesAct_PostFields})
CurrenciesAct_RetireFields = TypedDict("CurrenciesAct_RetireFields", {"currency": str})
CurrenciesAct_Retire = TypedDict("CurrenciesAct_Retire", {"retire": CurrenciesAct_RetireFields})
CurrenciesAct = (
    CurrenciesAct_Name
    | CurrenciesAct_List
    | CurrenciesAct_SetReporters
    | CurrenciesAct_Post
    | CurrenciesAct_Retire
)
CurrenciesCurrencyRate = TypedDict("CurrenciesCurrencyRate", {"price": int, "bid": int, "ask": int, "until_ms": int, "is_bounded": bool, "day": int, "opening": int})
CurrenciesForeignCurrency = TypedDict("CurrenciesForeignCurrency", {"currency": CurrenciesCurrency, "rate": CurrenciesCurrencyRate | None})
DutiesAct_Address = TypedDict("DutiesAct_Address", {"address": str})
DutiesAct_RejoinFields = TypedDict("DutiesAct_RejoinFields", {"nonce": int})
DutiesAct_Rejoin = TypedDict("DutiesAct_Rejoin", {"rejoin": DutiesAct_RejoinFields})
DutiesAct_Evidence = TypedDict("DutiesAct_Evidence", {"evidence": bytes})
DutiesAct = (
    DutiesAct_Address
    | DutiesAct_Rejoin
    | DutiesAct_Evidence
)
DutiesEquivocation = TypedDict("DutiesEquivocation", {"epoch": int, "validator": int})
EquityIncome = TypedDict("EquityIncome", {"dividends": int, "buyback": int, "treasury": int, "claimed": int})
EquityBeneficiaries = TypedDict("EquityBeneficiaries", {"financing": str, "community": str, "research": str, "business": str, "marketing": str, "team": str})
EquityCommittee = TypedDict("EquityCommittee", {"keys": list[bytes], "threshold": int})
EquityAct_CreateFields = TypedDict("EquityAct_CreateFields", {"symbol": str, "beneficiaries": EquityBeneficiaries, "committee": EquityCommittee})
EquityAct_Create = TypedDict("EquityAct_Create", {"create": EquityAct_CreateFields})
EquityAct_SpendFields = TypedDict("EquityAct_SpendFields", {"asset": int, "to": str, "units": int})
EquityAct_Spend = TypedDict("EquityAct_Spend", {"spend": EquityAct_SpendFields})
EquityAct_SetCommittee = TypedDict("EquityAct_SetCommittee", {"set_committee": EquityCommittee})
EquityAct_ElectCommittee = TypedDict("EquityAct_ElectCommittee", {"elect_committee": EquityCommittee})
EquityAct_AppointChairFields = TypedDict("EquityAct_AppointChairFields", {"account": str, "daily_point": int, "daily_wmall": int})
EquityAct_AppointChair = TypedDict("EquityAct_AppointChair", {"appoint_chair": EquityAct_AppointChairFields})
EquityAct_PayAsChairFields = TypedDict("EquityAct_PayAsChairFields", {"asset": int, "to": str, "units": int, "reference": str})
EquityAct_PayAsChair = TypedDict("EquityAct_PayAsChair", {"pay_as_chair": EquityAct_PayAsChairFields})
EquityAct = (
    Literal["list", "claim"]
    | EquityAct_Create
    | EquityAct_Spend
    | EquityAct_SetCommittee
    | EquityAct_ElectCommittee
    | EquityAct_AppointChair
    | EquityAct_PayAsChair
)
EquityAllocation = (
    Literal["financing", "community", "research", "business", "foundation", "marketing", "team", "validators"]
)
EquityGrant = TypedDict("EquityGrant", {"allocation": EquityAllocation, "beneficiary": str, "released": int})
EquityChair = TypedDict("EquityChair", {"account": str, "daily_point": int, "daily_wmall": int, "day": int, "paid_point": int, "paid_wmall": int})
EquityCommitteeTerm = TypedDict("EquityCommitteeTerm", {"keys": list[bytes], "threshold": int, "until_ms": int, "grace_until_ms": int, "chair": EquityChair | None})
EvmToken = TypedDict("EvmToken", {"evm_chain": int, "address": bytes, "deployment": bytes})
EvmSignatory = TypedDict("EvmSignatory", {"account": str, "address": bytes})
EvmMandate = TypedDict("EvmMandate", {"number": int, "signers": list[EvmSignatory], "daily_limit": int, "minimum": int})
EvmAttestation_ApproveFields = TypedDict("EvmAttestation_ApproveFields", {"transfer": str, "signature": bytes})
EvmAttestation_Approve = TypedDict("EvmAttestation_Approve", {"approve": EvmAttestation_ApproveFields})
EvmAttestation_MintedFields = TypedDict("EvmAttestation_MintedFields", {"transfer": str})
EvmAttestation_Minted = TypedDict("EvmAttestation_Minted", {"minted": EvmAttestation_MintedFields})
EvmAttestation_ExpiredFields = TypedDict("EvmAttestation_ExpiredFields", {"transfer": str, "block": int, "time_s": int})
EvmAttestation_Expired = TypedDict("EvmAttestation_Expired", {"expired": EvmAttestation_ExpiredFields})
EvmAttestation_BurntFields = TypedDict("EvmAttestation_BurntFields", {"number": int, "to": str, "units": int})
EvmAttestation_Burnt = TypedDict("EvmAttestation_Burnt", {"burnt": EvmAttestation_BurntFields})
EvmAttestation_EndorseFields = TypedDict("EvmAttestation_EndorseFields", {"signature": bytes})
EvmAttestation_Endorse = TypedDict("EvmAttestation_Endorse", {"endorse": EvmAttestation_EndorseFields})
EvmAttestation_InstalledFields = TypedDict("EvmAttestation_InstalledFields", {"token": EvmToken, "mandate": EvmMandate})
EvmAttestation_Installed = TypedDict("EvmAttestation_Installed", {"installed": EvmAttestation_InstalledFields})
EvmAttestation_ResumeFields = TypedDict("EvmAttestation_ResumeFields", {"pause": int, "signature": bytes})
EvmAttestation_Resume = TypedDict("EvmAttestation_Resume", {"resume": EvmAttestation_ResumeFields})
EvmAttestation = (
    EvmAttestation_Approve
    | EvmAttestation_Minted
    | EvmAttestation_Expired
    | EvmAttestation_Burnt
    | EvmAttestation_Endorse
    | EvmAttestation_Installed
    | EvmAttestation_Resume
)
EvmVaultQuote = TypedDict("EvmVaultQuote", {"coin": bytes, "price": int, "decimals": int, "minimum": int})
EvmAct_AppointFields = TypedDict("EvmAct_AppointFields", {"token": EvmToken, "mandate": EvmMandate})
EvmAct_Appoint = TypedDict("EvmAct_Appoint", {"appoint": EvmAct_AppointFields})
EvmAct_HaltFields = TypedDict("EvmAct_HaltFields", {"is_halted": bool})
EvmAct_Halt = TypedDict("EvmAct_Halt", {"halt": EvmAct_HaltFields})
EvmAct_SendFields = TypedDict("EvmAct_SendFields", {"to": bytes, "units": int, "timeout_s": int, "reference": str})
EvmAct_Send = TypedDict("EvmAct_Send", {"send": EvmAct_SendFields})
EvmAct_Attest = TypedDict("EvmAct_Attest", {"attest": list[EvmAttestation]})
EvmAct_ReportFields = TypedDict("EvmAct_ReportFields", {"is_healthy": bool})
EvmAct_Report = TypedDict("EvmAct_Report", {"report": EvmAct_ReportFields})
EvmAct_OpenVaultFields = TypedDict("EvmAct_OpenVaultFields", {"evm_chain": int, "address": bytes, "quote": EvmVaultQuote})
EvmAct_OpenVault = TypedDict("EvmAct_OpenVault", {"open_vault": EvmAct_OpenVaultFields})
EvmAct_CoverFields = TypedDict("EvmAct_CoverFields", {"units": int})
EvmAct_Cover = TypedDict("EvmAct_Cover", {"cover": EvmAct_CoverFields})
EvmAct = (
    Literal["pause"]
    | EvmAct_Appoint
    | EvmAct_Halt
    | EvmAct_Send
    | EvmAct_Attest
    | EvmAct_Report
    | EvmAct_OpenVault
    | EvmAct_Cover
)
EvmBridge = TypedDict("EvmBridge", {"ledger": bytes, "token": EvmToken, "mandate": EvmMandate | None, "next": EvmMandate | None, "appointed_ms": int, "paused_by": str | None, "pauses": int, "is_halted": bool, "transfers": int, "next_burn": int, "pending": int, "minted": int, "released": int, "day": int, "sent_today": int, "released_today": int})
EvmProgress = (
    Literal["open", "minted", "refunded"]
)
EvmOutbound = TypedDict("EvmOutbound", {"id": str, "number": int, "to": bytes, "units": int, "sent_ms": int, "deadline_s": int, "progress": EvmProgress})
EvmBurn = TypedDict("EvmBurn", {"to": str, "units": int, "released": int})
EvmVault = TypedDict("EvmVault", {"gateway": str, "member": int, "evm_chain": int, "address": bytes, "quote": EvmVaultQuote, "first_payout": int})
ExchangeFeeMode = (
    Literal["settled", "spread"]
)
ExchangePosted = TypedDict("ExchangePosted", {"price": int, "from_ms": int, "until_ms": int})
ExchangeRate = TypedDict("ExchangeRate", {"mode": ExchangeFeeMode, "current": ExchangePosted, "next": ExchangePosted | None, "recent": list[ExchangePosted]})
ExchangeForeignRate = TypedDict("ExchangeForeignRate", {"merchant": str, "currency": str, "rate": ExchangeRate})
ExchangeAct_SetRateFields = TypedDict("ExchangeAct_SetRateFields", {"merchant": str, "price": int, "valid_for_ms": int})
ExchangeAct_SetRate = TypedDict("ExchangeAct_SetRate", {"set_rate": ExchangeAct_SetRateFields})
ExchangeAct_SetModeFields = TypedDict("ExchangeAct_SetModeFields", {"merchant": str, "mode": ExchangeFeeMode})
ExchangeAct_SetMode = TypedDict("ExchangeAct_SetMode", {"set_mode": ExchangeAct_SetModeFields})
ExchangeAct_SellFields = TypedDict("ExchangeAct_SellFields", {"merchant": str, "units": int, "limit": int, "reference": str})
ExchangeAct_Sell = TypedDict("ExchangeAct_Sell", {"sell": ExchangeAct_SellFields})
ExchangeAct_BuyFields = TypedDict("ExchangeAct_BuyFields", {"merchant": str, "units": int, "limit": int, "reference": str})
ExchangeAct_Buy = TypedDict("ExchangeAct_Buy", {"buy": ExchangeAct_BuyFields})
ExchangeAct_ConvertFields = TypedDict("ExchangeAct_ConvertFields", {"from": str, "to": str, "units": int, "limit": int, "reference": str})
ExchangeAct_Convert = TypedDict("ExchangeAct_Convert", {"convert": ExchangeAct_ConvertFields})
ExchangeAct_SetForeignRateFields = TypedDict("ExchangeAct_SetForeignRateFields", {"merchant": str, "currency": str, "price": int, "valid_for_ms": int})
ExchangeAct_SetForeignRate = TypedDict("ExchangeAct_SetForeignRate", {"set_foreign_rate": ExchangeAct_SetForeignRateFields})
ExchangeAct = (
    ExchangeAct_SetRate
    | ExchangeAct_SetMode
    | ExchangeAct_Sell
    | ExchangeAct_Buy
    | ExchangeAct_Convert
    | ExchangeAct_SetForeignRate
)
ExchangeEvent_RateFields = TypedDict("ExchangeEvent_RateFields", {"asset": int, "mode": ExchangeFeeMode, "current": ExchangePosted, "next": ExchangePosted | None})
ExchangeEvent_Rate = TypedDict("ExchangeEvent_Rate", {"rate": ExchangeEvent_RateFields})
ExchangeEvent_SoldFields = TypedDict("ExchangeEvent_SoldFields", {"asset": int, "units": int, "point": int})
ExchangeEvent_Sold = TypedDict("ExchangeEvent_Sold", {"sold": ExchangeEvent_SoldFields})
ExchangeEvent_BoughtFields = TypedDict("ExchangeEvent_BoughtFields", {"asset": int, "units": int, "point": int})
ExchangeEvent_Bought = TypedDict("ExchangeEvent_Bought", {"bought": ExchangeEvent_BoughtFields})
ExchangeEvent = (
    ExchangeEvent_Rate
    | ExchangeEvent_Sold
    | ExchangeEvent_Bought
)
GovCandidate = TypedDict("GovCandidate", {"member": str, "key": bytes, "address": str, "stake": int, "is_retiring": bool})
GovNodeOwner = TypedDict("GovNodeOwner", {"member": str, "stake": int})
GovMemberClass = (
    Literal["enterprise", "non_profit", "academic", "partner", "regulator", "consumer_representative"]
)
GovClassTerms = TypedDict("GovClassTerms", {"class": GovMemberClass, "reserved_seats": int, "stake": int | None})
GovElection = TypedDict("GovElection", {"number": int, "from_ms": int, "until_ms": int, "next_ms": int, "votes": list[tuple[str, int]]})
GovLock = TypedDict("GovLock", {"locked": int, "unlocking": int, "unlock_ms": int, "group": str})
GovVoter = TypedDict("GovVoter", {"locked": int, "weight": int, "regrouped_ms": int})
GovNode = TypedDict("GovNode", {"key": bytes, "address": str, "signature": bytes})
WmallElectorate = (
    Literal["seats", "weight"]
)
GovMeasure = TypedDict("GovMeasure", {"module": int, "payload": bytes})
GovMotion = TypedDict("GovMotion", {"title": str, "text": str, "electorate": WmallElectorate, "measures": list[GovMeasure]})
GovAct_LockFields = TypedDict("GovAct_LockFields", {"units": int})
GovAct_Lock = TypedDict("GovAct_Lock", {"lock": GovAct_LockFields})
GovAct_SetGroupFields = TypedDict("GovAct_SetGroupFields", {"member": str, "group": str})
GovAct_SetGroup = TypedDict("GovAct_SetGroup", {"set_group": GovAct_SetGroupFields})
GovAct_Stand = TypedDict("GovAct_Stand", {"stand": GovNode})
GovAct_Follow = TypedDict("GovAct_Follow", {"follow": GovNode})
GovAct_ElectFields = TypedDict("GovAct_ElectFields", {"candidates": list[str]})
GovAct_Elect = TypedDict("GovAct_Elect", {"elect": GovAct_ElectFields})
GovAct_Propose = TypedDict("GovAct_Propose", {"propose": GovMotion})
GovAct_VoteFields = TypedDict("GovAct_VoteFields", {"proposal": int, "approves": bool})
GovAct_Vote = TypedDict("GovAct_Vote", {"vote": GovAct_VoteFields})
GovAct_AnswerFields = TypedDict("GovAct_AnswerFields", {"roll_call": int, "connected": list[bytes]})
GovAct_Answer = TypedDict("GovAct_Answer", {"answer": GovAct_AnswerFields})
GovAct_CancelFields = TypedDict("GovAct_CancelFields", {"proposal": int})
GovAct_Cancel = TypedDict("GovAct_Cancel", {"cancel": GovAct_CancelFields})
GovAct_ProposePollFields = TypedDict("GovAct_ProposePollFields", {"motion": GovMotion, "script": int, "options": list[str]})
GovAct_ProposePoll = TypedDict("GovAct_ProposePoll", {"propose_poll": GovAct_ProposePollFields})
GovAct_CastFields = TypedDict("GovAct_CastFields", {"proposal": int, "ballot": str})
GovAct_Cast = TypedDict("GovAct_Cast", {"cast": GovAct_CastFields})
GovAct_SetVoterIssuerFields = TypedDict("GovAct_SetVoterIssuerFields", {"issuer": str | None})
GovAct_SetVoterIssuer = TypedDict("GovAct_SetVoterIssuer", {"set_voter_issuer": GovAct_SetVoterIssuerFields})
GovAct_SetClassFields = TypedDict("GovAct_SetClassFields", {"member": str, "class": GovMemberClass})
GovAct_SetClass = TypedDict("GovAct_SetClass", {"set_class": GovAct_SetClassFields})
GovAct_SetClassTerms = TypedDict("GovAct_SetClassTerms", {"set_class_terms": GovClassTerms})
GovAct = (
    Literal["hand_over", "retire", "recount"]
    | GovAct_Lock
    | GovAct_SetGroup
    | GovAct_Stand
    | GovAct_Follow
    | GovAct_Elect
    | GovAct_Propose
    | GovAct_Vote
    | GovAct_Answer
    | GovAct_Cancel
    | GovAct_ProposePoll
    | GovAct_Cast
    | GovAct_SetVoterIssuer
    | GovAct_SetClass
    | GovAct_SetClassTerms
)
GovEvent_ProposedFields = TypedDict("GovEvent_ProposedFields", {"proposal": int})
GovEvent_Proposed = TypedDict("GovEvent_Proposed", {"proposed": GovEvent_ProposedFields})
GovEvent = (
    GovEvent_Proposed
)
GovPoll = TypedDict("GovPoll", {"script": int, "options": list[str], "ballots": int, "turnout": int, "winner": int | None})
GovStage = (
    Literal["voting", "rejected", "passed", "executed", "failed"]
)
GovSeatVote = TypedDict("GovSeatVote", {"key": bytes, "approves": bool})
GovProposal = TypedDict("GovProposal", {"id": int, "proposer": str, "motion": GovMotion, "deposit": int, "stage": GovStage, "from_ms": int, "until_ms": int, "due_ms": int, "yes": int, "no": int, "needed": int, "seats": list[GovSeatVote]})
GovRollCall = TypedDict("GovRollCall", {"number": int, "answered": list[bytes], "seen": list[tuple[bytes, int]]})
GovPresence = TypedDict("GovPresence", {"key": bytes, "misses": int})
GrowthCampaign = TypedDict("GrowthCampaign", {"community": int, "marketing": int, "rate_bps": int, "half_life_ms": int, "price": int})
GrowthPool = (
    Literal["community", "marketing"]
)
GrowthAct_Start = TypedDict("GrowthAct_Start", {"start": GrowthCampaign})
GrowthAct_FundFields = TypedDict("GrowthAct_FundFields", {"pool": GrowthPool, "units": int, "reference": str})
GrowthAct_Fund = TypedDict("GrowthAct_Fund", {"fund": GrowthAct_FundFields})
GrowthAct_ReclaimFields = TypedDict("GrowthAct_ReclaimFields", {"pool": GrowthPool})
GrowthAct_Reclaim = TypedDict("GrowthAct_Reclaim", {"reclaim": GrowthAct_ReclaimFields})
GrowthAct_AcceptFields = TypedDict("GrowthAct_AcceptFields", {"referrer": str})
GrowthAct_Accept = TypedDict("GrowthAct_Accept", {"accept": GrowthAct_AcceptFields})
GrowthAct = (
    Literal["claim"]
    | GrowthAct_Start
    | GrowthAct_Fund
    | GrowthAct_Reclaim
    | GrowthAct_Accept
)
IssuersAct_CreateFields = TypedDict("IssuersAct_CreateFields", {"name": str, "decimals": int, "terms": AssetTerms})
IssuersAct_Create = TypedDict("IssuersAct_Create", {"create": IssuersAct_CreateFields})
IssuersAct_SetSymbolFields = TypedDict("IssuersAct_SetSymbolFields", {"asset": int, "symbol": str})
IssuersAct_SetSymbol = TypedDict("IssuersAct_SetSymbol", {"set_symbol": IssuersAct_SetSymbolFields})
IssuersAct_SetIssuerFields = TypedDict("IssuersAct_SetIssuerFields", {"asset": int, "issuer": str})
IssuersAct_SetIssuer = TypedDict("IssuersAct_SetIssuer", {"set_issuer": IssuersAct_SetIssuerFields})
IssuersAct_FreezeFields = TypedDict("IssuersAct_FreezeFields", {"asset": int, "account": str, "frozen": bool})
IssuersAct_Freeze = TypedDict("IssuersAct_Freeze", {"freeze": IssuersAct_FreezeFields})
IssuersAct = (
    IssuersAct_Create
    | IssuersAct_SetSymbol
    | IssuersAct_SetIssuer
    | IssuersAct_Freeze
)
IssuersEvent_DefinedFields = TypedDict("IssuersEvent_DefinedFields", {"asset": int, "symbol": str})
IssuersEvent_Defined = TypedDict("IssuersEvent_Defined", {"defined": IssuersEvent_DefinedFields})
IssuersEvent_IssuerChangedFields = TypedDict("IssuersEvent_IssuerChangedFields", {"asset": int, "issuer": str})
IssuersEvent_IssuerChanged = TypedDict("IssuersEvent_IssuerChanged", {"issuer_changed": IssuersEvent_IssuerChangedFields})
IssuersEvent_FrozenFields = TypedDict("IssuersEvent_FrozenFields", {"asset": int, "account": str, "frozen": bool})
IssuersEvent_Frozen = TypedDict("IssuersEvent_Frozen", {"frozen": IssuersEvent_FrozenFields})
IssuersEvent = (
    IssuersEvent_Defined
    | IssuersEvent_IssuerChanged
    | IssuersEvent_Frozen
)
KeysSetKeys = TypedDict("KeysSetKeys", {"keys": list[bytes], "threshold": int})
MallFulfilment = (
    Literal["shipping", "pickup", "service"]
)
MallCharges = TypedDict("MallCharges", {"goods": int, "discount": int, "delivery_fee": int, "coupon": str, "fulfilment": MallFulfilment, "method": str, "location": str})
MallTerms = TypedDict("MallTerms", {"address_key": bytes, "address_bucket": str, "referral_bps": int, "earn": int})
MallAttribute = TypedDict("MallAttribute", {"name": str, "value": str})
MallDetails = TypedDict("MallDetails", {"code": str, "name": str, "category": str, "attributes": list[MallAttribute], "return_days": int, "description": bytes | None, "images": list[bytes]})
MallVariant = TypedDict("MallVariant", {"sku": str, "name": str, "price": int | None, "limit": int | None, "stock": int | None})
MallListing = TypedDict("MallListing", {"details": MallDetails, "variants": list[MallVariant]})
MallStockChange_Add = TypedDict("MallStockChange_Add", {"add": int})
MallStockChange_Remove = TypedDict("MallStockChange_Remove", {"remove": int})
MallStockChange_Set = TypedDict("MallStockChange_Set", {"set": int})
MallStockChange = (
    MallStockChange_Add
    | MallStockChange_Remove
    | MallStockChange_Set
)
MallUnits = TypedDict("MallUnits", {"sku": str, "quantity": int})
MallPurchase = TypedDict("MallPurchase", {"merchant": str, "lines": list[MallUnits], "max_total": int, "min_return_days": int, "convert": list[MallConversion], "address": bytes | None, "referrer": str | None, "reference": str})
MallStep_RejectFields = TypedDict("MallStep_RejectFields", {"reason": str})
MallStep_Reject = TypedDict("MallStep_Reject", {"reject": MallStep_RejectFields})
MallStep_ShipFields = TypedDict("MallStep_ShipFields", {"tracking": str})
MallStep_Ship = TypedDict("MallStep_Ship", {"ship": MallStep_ShipFields})
MallStep_ReturnFields = TypedDict("MallStep_ReturnFields", {"lines": list[MallUnits], "reason": str})
MallStep_Return = TypedDict("MallStep_Return", {"return": MallStep_ReturnFields})
MallStep_RefundFields = TypedDict("MallStep_RefundFields", {"restock": bool})
MallStep_Refund = TypedDict("MallStep_Refund", {"refund": MallStep_RefundFields})
MallStep_DisputeFields = TypedDict("MallStep_DisputeFields", {"reason": str})
MallStep_Dispute = TypedDict("MallStep_Dispute", {"dispute": MallStep_DisputeFields})
MallStep_RuleFields = TypedDict("MallStep_RuleFields", {"refund": int, "penalty": int, "reason": str})
MallStep_Rule = TypedDict("MallStep_Rule", {"rule": MallStep_RuleFields})
MallStep_RateFields = TypedDict("MallStep_RateFields", {"sku": str, "stars": int})
MallStep_Rate = TypedDict("MallStep_Rate", {"rate": MallStep_RateFields})
MallStep_RefundAllFields = TypedDict("MallStep_RefundAllFields", {"restock": bool})
MallStep_RefundAll = TypedDict("MallStep_RefundAll", {"refund_all": MallStep_RefundAllFields})
MallStep = (
    Literal["accept", "cancel", "receive", "close", "withdraw_return"]
    | MallStep_Reject
    | MallStep_Ship
    | MallStep_Return
    | MallStep_Refund
    | MallStep_Dispute
    | MallStep_Rule
    | MallStep_Rate
    | MallStep_RefundAll
)
MallTarget_Keyword = TypedDict("MallTarget_Keyword", {"keyword": str})
MallTarget = (
    Literal["banner"]
    | MallTarget_Keyword
)
MallChoices = TypedDict("MallChoices", {"method": str, "coupon": str})
MallDeliveryMethod = TypedDict("MallDeliveryMethod", {"name": str, "is_pickup": bool, "fee": int, "free_from": int | None, "location": str})
MallVerification = TypedDict("MallVerification", {"purpose": CredentialsPurposeId, "is_anonymous": bool})
MallPolicy = TypedDict("MallPolicy", {"methods": list[MallDeliveryMethod], "locations": list[str], "verification": MallVerification | None, "second_level_bps": int})
MallSalePrice = TypedDict("MallSalePrice", {"price": int, "from_ms": int, "until_ms": int})
MallMarkdown = TypedDict("MallMarkdown", {"sku": str, "sale": MallSalePrice | None})
MallDiscount_Amount = TypedDict("MallDiscount_Amount", {"amount": int})
MallDiscount_Share = TypedDict("MallDiscount_Share", {"share": int})
MallDiscount = (
    MallDiscount_Amount
    | MallDiscount_Share
)
MallCoupon = TypedDict("MallCoupon", {"code": str, "discount": MallDiscount, "min_total": int, "from_ms": int, "until_ms": int, "max_uses": int | None, "per_buyer": int | None})
MallMovement_MoveTo = TypedDict("MallMovement_MoveTo", {"move_to": str})
MallMovement = (
    Literal["receipt", "count", "write_off"]
    | MallMovement_MoveTo
)
MallReportPrices = TypedDict("MallReportPrices", {"market": int, "category": int, "product": int})
MallDetail = (
    Literal["market", "category", "product"]
)
BillsRefund = TypedDict("BillsRefund", {"lines": list[MallUnits], "units": int | None, "restock": bool, "reference": str})
MallShopRules = TypedDict("MallShopRules", {"return_voids_coupon": bool, "only_invited_referrers": bool})
MallPriceChange_Products = TypedDict("MallPriceChange_Products", {"products": list[MallListing]})
MallPriceChange_Markdowns = TypedDict("MallPriceChange_Markdowns", {"markdowns": list[MallMarkdown]})
MallPriceChange_Coupon = TypedDict("MallPriceChange_Coupon", {"coupon": MallCoupon})
MallPriceChange_Policy = TypedDict("MallPriceChange_Policy", {"policy": MallPolicy})
MallPriceChange = (
    MallPriceChange_Products
    | MallPriceChange_Markdowns
    | MallPriceChange_Coupon
    | MallPriceChange_Policy
)
BillsCashNote = TypedDict("BillsCashNote", {"merchant": str, "sale": str, "currency": str | None, "units": int, "is_refund": bool, "reference": str})
MallAct_Open = TypedDict("MallAct_Open", {"open": MallTerms})
MallAct_ListFields = TypedDict("MallAct_ListFields", {"merchant": str, "products": list[MallListing]})
MallAct_List = TypedDict("MallAct_List", {"list": MallAct_ListFields})
MallAct_DelistFields = TypedDict("MallAct_DelistFields", {"merchant": str, "skus": list[str]})
MallAct_Delist = TypedDict("MallAct_Delist", {"delist": MallAct_DelistFields})
MallAct_StockFields = TypedDict("MallAct_StockFields", {"merchant": str, "sku": str, "change": MallStockChange, "reference": str})
MallAct_Stock = TypedDict("MallAct_Stock", {"stock": MallAct_StockFields})
MallAct_Place = TypedDict("MallAct_Place", {"place": MallPurchase})
MallAct_UpdateFields = TypedDict("MallAct_UpdateFields", {"order": int, "step": MallStep})
MallAct_Update = TypedDict("MallAct_Update", {"update": MallAct_UpdateFields})
MallAct_BidFields = TypedDict("MallAct_BidFields", {"merchant": str, "target": MallTarget, "product": str, "units": int})
MallAct_Bid = TypedDict("MallAct_Bid", {"bid": MallAct_BidFields})
MallAct_BuyReportFields = TypedDict("MallAct_BuyReportFields", {"merchant": str, "until_ms": int, "limit": int})
MallAct_BuyReport = TypedDict("MallAct_BuyReport", {"buy_report": MallAct_BuyReportFields})
MallAct_CheckoutFields = TypedDict("MallAct_CheckoutFields", {"purchase": MallPurchase, "choices": MallChoices})
MallAct_Checkout = TypedDict("MallAct_Checkout", {"checkout": MallAct_CheckoutFields})
MallAct_SetPolicyFields = TypedDict("MallAct_SetPolicyFields", {"merchant": str, "policy": MallPolicy})
MallAct_SetPolicy = TypedDict("MallAct_SetPolicy", {"set_policy": MallAct_SetPolicyFields})
MallAct_SetSalesFields = TypedDict("MallAct_SetSalesFields", {"merchant": str, "markdowns": list[MallMarkdown]})
MallAct_SetSales = TypedDict("MallAct_SetSales", {"set_sales": MallAct_SetSalesFields})
MallAct_SetServicesFields = TypedDict("MallAct_SetServicesFields", {"merchant": str, "skus": list[str], "is_service": bool})
MallAct_SetServices = TypedDict("MallAct_SetServices", {"set_services": MallAct_SetServicesFields})
MallAct_SetCouponFields = TypedDict("MallAct_SetCouponFields", {"merchant": str, "coupon": MallCoupon})
MallAct_SetCoupon = TypedDict("MallAct_SetCoupon", {"set_coupon": MallAct_SetCouponFields})
MallAct_EndCouponFields = TypedDict("MallAct_EndCouponFields", {"merchant": str, "code": str})
MallAct_EndCoupon = TypedDict("MallAct_EndCoupon", {"end_coupon": MallAct_EndCouponFields})
MallAct_InventoryFields = TypedDict("MallAct_InventoryFields", {"merchant": str, "location": str, "movement": MallMovement, "lines": list[MallUnits], "reference": str})
MallAct_Inventory = TypedDict("MallAct_Inventory", {"inventory": MallAct_InventoryFields})
MallAct_BlockFields = TypedDict("MallAct_BlockFields", {"merchant": str, "buyer": str, "is_blocked": bool})
MallAct_Block = TypedDict("MallAct_Block", {"block": MallAct_BlockFields})
MallAct_OfferReports = TypedDict("MallAct_OfferReports", {"offer_reports": MallReportPrices})
MallAct_ShareSalesFields = TypedDict("MallAct_ShareSalesFields", {"provider": str | None})
MallAct_ShareSales = TypedDict("MallAct_ShareSales", {"share_sales": MallAct_ShareSalesFields})
MallAct_BuyProviderReportFields = TypedDict("MallAct_BuyProviderReportFields", {"member": str, "provider": str, "until_ms": int, "detail": MallDetail, "limit": int})
MallAct_BuyProviderReport = TypedDict("MallAct_BuyProviderReport", {"buy_provider_report": MallAct_BuyProviderReportFields})
MallAct_RefundFields = TypedDict("MallAct_RefundFields", {"order": int, "refund": BillsRefund})
MallAct_Refund = TypedDict("MallAct_Refund", {"refund": MallAct_RefundFields})
MallAct_SetRulesFields = TypedDict("MallAct_SetRulesFields", {"merchant": str, "rules": MallShopRules})
MallAct_SetRules = TypedDict("MallAct_SetRules", {"set_rules": MallAct_SetRulesFields})
MallAct_RefundBillFields = TypedDict("MallAct_RefundBillFields", {"bill": BillsBill, "refund": BillsRefund})
MallAct_RefundBill = TypedDict("MallAct_RefundBill", {"refund_bill": MallAct_RefundBillFields})
MallAct_CancelBillFields = TypedDict("MallAct_CancelBillFields", {"bill": BillsBill, "as_till": bool})
MallAct_CancelBill = TypedDict("MallAct_CancelBill", {"cancel_bill": MallAct_CancelBillFields})
MallAct_SetCurrencyFields = TypedDict("MallAct_SetCurrencyFields", {"currency": str | None})
MallAct_SetCurrency = TypedDict("MallAct_SetCurrency", {"set_currency": MallAct_SetCurrencyFields})
MallAct_InCurrencyFields = TypedDict("MallAct_InCurrencyFields", {"currency": str, "merchant": str, "change": MallPriceChange})
MallAct_InCurrency = TypedDict("MallAct_InCurrency", {"in_currency": MallAct_InCurrencyFields})
MallAct_NoteCash = TypedDict("MallAct_NoteCash", {"note_cash": BillsCashNote})
MallAct = (
    Literal["close", "unstake"]
    | MallAct_Open
    | MallAct_List
    | MallAct_Delist
    | MallAct_Stock
    | MallAct_Place
    | MallAct_Update
    | MallAct_Bid
    | MallAct_BuyReport
    | MallAct_Checkout
    | MallAct_SetPolicy
    | MallAct_SetSales
    | MallAct_SetServices
    | MallAct_SetCoupon
    | MallAct_EndCoupon
    | MallAct_Inventory
    | MallAct_Block
    | MallAct_OfferReports
    | MallAct_ShareSales
    | MallAct_BuyProviderReport
    | MallAct_Refund
    | MallAct_SetRules
    | MallAct_RefundBill
    | MallAct_CancelBill
    | MallAct_SetCurrency
    | MallAct_InCurrency
    | MallAct_NoteCash
)
MallOrderState = (
    Literal["placed", "accepted", "shipped", "received", "returning", "disputed", "closed", "returned", "rejected", "cancelled", "expired"]
)
MallEvent_OrderFields = TypedDict("MallEvent_OrderFields", {"order": int, "state": MallOrderState})
MallEvent_Order = TypedDict("MallEvent_Order", {"order": MallEvent_OrderFields})
MallEvent = (
    MallEvent_Order
)
MallDelivery = TypedDict("MallDelivery", {"bucket": str, "digest": bytes})
MallPayout = TypedDict("MallPayout", {"proceeds": int, "fee": int, "commission": int, "points": int})
MallChange = TypedDict("MallChange", {"state": MallOrderState, "at_ms": int, "note": str})
MallOrder = TypedDict("MallOrder", {"id": int, "buyer": str, "merchant": str, "state": MallOrderState, "deadline_ms": int | None, "total": int, "refunded": int, "delivery": MallDelivery | None, "referrer": str | None, "fee_bps": int, "referral_bps": int, "earn": int, "payout": MallPayout | None, "history": list[MallChange], "timer": int})
MallLine = TypedDict("MallLine", {"sku": str, "product": int, "price": int, "quantity": int, "returning": int, "returned": int, "return_days": int, "stars": int | None, "category": int, "is_limited": bool})
MallLateRefunds = TypedDict("MallLateRefunds", {"units": int, "quantities": list[int]})
MallRatings = TypedDict("MallRatings", {"count": int, "stars": int})
MallShop = TypedDict("MallShop", {"merchant": str, "is_open": bool, "stake": int, "terms": MallTerms, "ratings": MallRatings})
MallProduct = TypedDict("MallProduct", {"id": int, "merchant": str, "details": MallDetails, "skus": list[str], "ratings": MallRatings})
MarketPair = TypedDict("MarketPair", {"decimals": int, "bids": int, "asks": int, "auction_ms": int | None, "auctions": int})
MarketSide = (
    Literal["buy", "sell"]
)
MarketCommission = TypedDict("MarketCommission", {"broker": str, "bps": int})
MarketTerms = TypedDict("MarketTerms", {"asset": int, "side": MarketSide, "units": int, "price": int, "commission": MarketCommission | None})
MarketOrder = TypedDict("MarketOrder", {"id": int, "owner": str, "terms": MarketTerms, "until_ms": int, "firm_ms": int, "height": int, "transaction": str})
MarketQuantity = TypedDict("MarketQuantity", {"asset": int, "units": int})
MarketOffer = TypedDict("MarketOffer", {"subscription_limit": int, "redemption_limit": int, "floor": int, "ceiling": int})
MarketAct_PlaceFields = TypedDict("MarketAct_PlaceFields", {"terms": MarketTerms, "valid_for_ms": int, "reference": str})
MarketAct_Place = TypedDict("MarketAct_Place", {"place": MarketAct_PlaceFields})
MarketAct_CancelFields = TypedDict("MarketAct_CancelFields", {"order": int})
MarketAct_Cancel = TypedDict("MarketAct_Cancel", {"cancel": MarketAct_CancelFields})
MarketAct_SwapFields = TypedDict("MarketAct_SwapFields", {"with": str, "give": MarketQuantity, "take": MarketQuantity, "reference": str})
MarketAct_Swap = TypedDict("MarketAct_Swap", {"swap": MarketAct_SwapFields})
MarketAct_TradeWithTreasuryFields = TypedDict("MarketAct_TradeWithTreasuryFields", {"side": MarketSide, "units": int, "limit": int, "reference": str})
MarketAct_TradeWithTreasury = TypedDict("MarketAct_TradeWithTreasury", {"trade_with_treasury": MarketAct_TradeWithTreasuryFields})
MarketAct_SetOffer = TypedDict("MarketAct_SetOffer", {"set_offer": MarketOffer})
MarketAct = (
    MarketAct_Place
    | MarketAct_Cancel
    | MarketAct_Swap
    | MarketAct_TradeWithTreasury
    | MarketAct_SetOffer
)
MarketAuction = TypedDict("MarketAuction", {"time_ms": int, "price": int, "units": int})
MembersRole = (
    Literal["merchant", "gateway", "market_maker", "broker", "arbiter", "holder", "community"]
)
MembersStatus = (
    Literal["active", "suspended", "revoked"]
)
MembersRight = (
    Literal["till", "finance", "rates"]
)
MembersTillSettings = TypedDict("MembersTillSettings", {"amount_per_point": int, "usual_max_amount": int, "time_zone": str, "day_start_minute": int})
MembersAct_AdmitFields = TypedDict("MembersAct_AdmitFields", {"account": str, "name": str, "roles": list[MembersRole], "deposit": int})
MembersAct_Admit = TypedDict("MembersAct_Admit", {"admit": MembersAct_AdmitFields})
MembersAct_SetStatusFields = TypedDict("MembersAct_SetStatusFields", {"account": str, "status": MembersStatus})
MembersAct_SetStatus = TypedDict("MembersAct_SetStatus", {"set_status": MembersAct_SetStatusFields})
MembersAct_DelegateFields = TypedDict("MembersAct_DelegateFields", {"account": str, "right": MembersRight, "daily_limit": int})
MembersAct_Delegate = TypedDict("MembersAct_Delegate", {"delegate": MembersAct_DelegateFields})
MembersAct_DismissFields = TypedDict("MembersAct_DismissFields", {"account": str})
MembersAct_Dismiss = TypedDict("MembersAct_Dismiss", {"dismiss": MembersAct_DismissFields})
MembersAct_SponsorFields = TypedDict("MembersAct_SponsorFields", {"account": str, "units": int})
MembersAct_Sponsor = TypedDict("MembersAct_Sponsor", {"sponsor": MembersAct_SponsorFields})
MembersAct_SetDataProviderFields = TypedDict("MembersAct_SetDataProviderFields", {"account": str, "is_admitted": bool})
MembersAct_SetDataProvider = TypedDict("MembersAct_SetDataProvider", {"set_data_provider": MembersAct_SetDataProviderFields})
MembersAct_AppointManagerFields = TypedDict("MembersAct_AppointManagerFields", {"account": str, "daily_amount": int, "daily_points": int})
MembersAct_AppointManager = TypedDict("MembersAct_AppointManager", {"appoint_manager": MembersAct_AppointManagerFields})
MembersAct_SetTillFields = TypedDict("MembersAct_SetTillFields", {"merchant": str, "account": str, "daily_limit": int | None})
MembersAct_SetTill = TypedDict("MembersAct_SetTill", {"set_till": MembersAct_SetTillFields})
MembersAct_SetTillSettingsFields = TypedDict("MembersAct_SetTillSettingsFields", {"merchant": str, "settings": MembersTillSettings})
MembersAct_SetTillSettings = TypedDict("MembersAct_SetTillSettings", {"set_till_settings": MembersAct_SetTillSettingsFields})
MembersAct_ApproveTillFields = TypedDict("MembersAct_ApproveTillFields", {"merchant": str, "account": str, "daily_points": int, "daily_refunds": int})
MembersAct_ApproveTill = TypedDict("MembersAct_ApproveTill", {"approve_till": MembersAct_ApproveTillFields})
MembersAct = (
    Literal["leave"]
    | MembersAct_Admit
    | MembersAct_SetStatus
    | MembersAct_Delegate
    | MembersAct_Dismiss
    | MembersAct_Sponsor
    | MembersAct_SetDataProvider
    | MembersAct_AppointManager
    | MembersAct_SetTill
    | MembersAct_SetTillSettings
    | MembersAct_ApproveTill
)
MembersMember = TypedDict("MembersMember", {"account": str, "id": int, "name": str, "roles": list[MembersRole], "status": MembersStatus, "deposit": int})
MembersEvent_Member = TypedDict("MembersEvent_Member", {"member": MembersMember})
MembersEvent_StaffFields = TypedDict("MembersEvent_StaffFields", {"merchant": str, "account": str, "right": MembersRight | None})
MembersEvent_Staff = TypedDict("MembersEvent_Staff", {"staff": MembersEvent_StaffFields})
MembersEvent = (
    MembersEvent_Member
    | MembersEvent_Staff
)
PaymentsNote = TypedDict("PaymentsNote", {"memo": str, "reference": str})
PaymentsAct_TransferFields = TypedDict("PaymentsAct_TransferFields", {"asset": int, "to": str, "units": int, "note": PaymentsNote})
PaymentsAct_Transfer = TypedDict("PaymentsAct_Transfer", {"transfer": PaymentsAct_TransferFields})
PaymentsAct_IssueFields = TypedDict("PaymentsAct_IssueFields", {"asset": int, "to": str, "units": int, "note": PaymentsNote})
PaymentsAct_Issue = TypedDict("PaymentsAct_Issue", {"issue": PaymentsAct_IssueFields})
PaymentsAct_HoldFields = TypedDict("PaymentsAct_HoldFields", {"asset": int, "to": str, "units": int, "duration_ms": int, "note": PaymentsNote})
PaymentsAct_Hold = TypedDict("PaymentsAct_Hold", {"hold": PaymentsAct_HoldFields})
PaymentsAct_CaptureFields = TypedDict("PaymentsAct_CaptureFields", {"hold": int, "units": int})
PaymentsAct_Capture = TypedDict("PaymentsAct_Capture", {"capture": PaymentsAct_CaptureFields})
PaymentsAct_VoidFields = TypedDict("PaymentsAct_VoidFields", {"hold": int})
PaymentsAct_Void = TypedDict("PaymentsAct_Void", {"void": PaymentsAct_VoidFields})
PaymentsAct = (
    PaymentsAct_Transfer
    | PaymentsAct_Issue
    | PaymentsAct_Hold
    | PaymentsAct_Capture
    | PaymentsAct_Void
)
PaymentsReferenced = TypedDict("PaymentsReferenced", {"content": bytes, "transaction": str, "height": int, "hold": int | None})
PaymentsEvent_Repeated = TypedDict("PaymentsEvent_Repeated", {"repeated": PaymentsReferenced})
PaymentsEvent = (
    PaymentsEvent_Repeated
)
PointsCustomer_Account = TypedDict("PointsCustomer_Account", {"account": str})
PointsCustomer_Member = TypedDict("PointsCustomer_Member", {"member": bytes})
PointsCustomer = (
    PointsCustomer_Account
    | PointsCustomer_Member
)
PointsChange_AwardFields = TypedDict("PointsChange_AwardFields", {"customer": PointsCustomer, "units": int})
PointsChange_Award = TypedDict("PointsChange_Award", {"award": PointsChange_AwardFields})
PointsChange_ReverseFields = TypedDict("PointsChange_ReverseFields", {"sale": str, "units": int | None})
PointsChange_Reverse = TypedDict("PointsChange_Reverse", {"reverse": PointsChange_ReverseFields})
PointsChange_DeductFields = TypedDict("PointsChange_DeductFields", {"member": bytes, "units": int})
PointsChange_Deduct = TypedDict("PointsChange_Deduct", {"deduct": PointsChange_DeductFields})
PointsChange_RedeemFields = TypedDict("PointsChange_RedeemFields", {"member": bytes, "units": int})
PointsChange_Redeem = TypedDict("PointsChange_Redeem", {"redeem": PointsChange_RedeemFields})
PointsChange = (
    PointsChange_Award
    | PointsChange_Reverse
    | PointsChange_Deduct
    | PointsChange_Redeem
)
PointsEntry = TypedDict("PointsEntry", {"reference": str, "change": PointsChange})
PointsAct_CreateFields = TypedDict("PointsAct_CreateFields", {"symbol": str, "name": str, "decimals": int, "fingerprint": bytes})
PointsAct_Create = TypedDict("PointsAct_Create", {"create": PointsAct_CreateFields})
PointsAct_RecordFields = TypedDict("PointsAct_RecordFields", {"merchant": str, "entries": list[PointsEntry]})
PointsAct_Record = TypedDict("PointsAct_Record", {"record": PointsAct_RecordFields})
PointsAct_RedeemFields = TypedDict("PointsAct_RedeemFields", {"merchant": str, "units": int, "reference": str})
PointsAct_Redeem = TypedDict("PointsAct_Redeem", {"redeem": PointsAct_RedeemFields})
PointsAct_OfferLinkFields = TypedDict("PointsAct_OfferLinkFields", {"merchant": str, "member": bytes, "account": str})
PointsAct_OfferLink = TypedDict("PointsAct_OfferLink", {"offer_link": PointsAct_OfferLinkFields})
PointsAct_AcceptLinkFields = TypedDict("PointsAct_AcceptLinkFields", {"merchant": str})
PointsAct_AcceptLink = TypedDict("PointsAct_AcceptLink", {"accept_link": PointsAct_AcceptLinkFields})
PointsAct_ReturnFields = TypedDict("PointsAct_ReturnFields", {"merchant": str, "units": int, "reference": str})
PointsAct_Return = TypedDict("PointsAct_Return", {"return": PointsAct_ReturnFields})
PointsAct_SetPendingFields = TypedDict("PointsAct_SetPendingFields", {"seconds": int})
PointsAct_SetPending = TypedDict("PointsAct_SetPending", {"set_pending": PointsAct_SetPendingFields})
PointsAct_RekeyFields = TypedDict("PointsAct_RekeyFields", {"fingerprint": bytes, "moves": list[tuple[bytes, bytes]]})
PointsAct_Rekey = TypedDict("PointsAct_Rekey", {"rekey": PointsAct_RekeyFields})
PointsAct_ClaimFields = TypedDict("PointsAct_ClaimFields", {"merchant": str, "sale": str, "voucher": str, "units": int})
PointsAct_Claim = TypedDict("PointsAct_Claim", {"claim": PointsAct_ClaimFields})
PointsAct = (
    PointsAct_Create
    | PointsAct_Record
    | PointsAct_Redeem
    | PointsAct_OfferLink
    | PointsAct_AcceptLink
    | PointsAct_Return
    | PointsAct_SetPending
    | PointsAct_Rekey
    | PointsAct_Claim
)
PointsEvent_CreatedFields = TypedDict("PointsEvent_CreatedFields", {"merchant": str, "asset": int})
PointsEvent_Created = TypedDict("PointsEvent_Created", {"created": PointsEvent_CreatedFields})
PointsEvent_RecordedFields = TypedDict("PointsEvent_RecordedFields", {"asset": int, "customer": PointsCustomer, "units": int, "debt": int})
PointsEvent_Recorded = TypedDict("PointsEvent_Recorded", {"recorded": PointsEvent_RecordedFields})
PointsEvent_RepeatedFields = TypedDict("PointsEvent_RepeatedFields", {"transaction": str, "height": int})
PointsEvent_Repeated = TypedDict("PointsEvent_Repeated", {"repeated": PointsEvent_RepeatedFields})
PointsEvent_LinkedFields = TypedDict("PointsEvent_LinkedFields", {"asset": int, "member": bytes, "account": str})
PointsEvent_Linked = TypedDict("PointsEvent_Linked", {"linked": PointsEvent_LinkedFields})
PointsEvent = (
    PointsEvent_Created
    | PointsEvent_Recorded
    | PointsEvent_Repeated
    | PointsEvent_Linked
)
PointsProgram = TypedDict("PointsProgram", {"merchant": str, "asset": int, "decimals": int, "fingerprint": bytes, "held": int, "debt": int})
PointsCard = TypedDict("PointsCard", {"balance": int, "debt": int, "account": str | None, "forwarded": int, "offered": str | None})
PointsRecorded = TypedDict("PointsRecorded", {"content": bytes, "transaction": str, "height": int, "customer": PointsCustomer, "reversible": int | None})
PointsMemberTotals = TypedDict("PointsMemberTotals", {"debt": int, "pending": int, "links": int})
PrivateAct_RegisterFields = TypedDict("PrivateAct_RegisterFields", {"key": bytes})
PrivateAct_Register = TypedDict("PrivateAct_Register", {"register": PrivateAct_RegisterFields})
PrivateAct_CreateFields = TypedDict("PrivateAct_CreateFields", {"collection": str, "bucket": str})
PrivateAct_Create = TypedDict("PrivateAct_Create", {"create": PrivateAct_CreateFields})
PrivateAct_SetMemberFields = TypedDict("PrivateAct_SetMemberFields", {"collection": str, "account": str, "is_member": bool})
PrivateAct_SetMember = TypedDict("PrivateAct_SetMember", {"set_member": PrivateAct_SetMemberFields})
PrivateAct_CommitFields = TypedDict("PrivateAct_CommitFields", {"collection": str, "id": bytes})
PrivateAct_Commit = TypedDict("PrivateAct_Commit", {"commit": PrivateAct_CommitFields})
PrivateAct_PurgeFields = TypedDict("PrivateAct_PurgeFields", {"collection": str, "id": bytes})
PrivateAct_Purge = TypedDict("PrivateAct_Purge", {"purge": PrivateAct_PurgeFields})
PrivateAct = (
    PrivateAct_Register
    | PrivateAct_Create
    | PrivateAct_SetMember
    | PrivateAct_Commit
    | PrivateAct_Purge
)
PrivateCollection = TypedDict("PrivateCollection", {"number": int, "owner": str, "bucket": str, "members": list[str]})
PrivatePrivateRecord = TypedDict("PrivatePrivateRecord", {"collection": str, "id": bytes, "author": str, "time_ms": int, "purged_ms": int | None})
RecordsRecord = TypedDict("RecordsRecord", {"topic": str, "data": bytes})
RecordsRecorded = TypedDict("RecordsRecorded", {"transaction": str})
RecoveryGuardians = TypedDict("RecoveryGuardians", {"accounts": list[str], "threshold": int, "delay_s": int})
RecoveryAct_RotateFields = TypedDict("RecoveryAct_RotateFields", {"key": bytes, "reader_key": bytes, "address_key": bytes})
RecoveryAct_Rotate = TypedDict("RecoveryAct_Rotate", {"rotate": RecoveryAct_RotateFields})
RecoveryAct_SetGuardians = TypedDict("RecoveryAct_SetGuardians", {"set_guardians": RecoveryGuardians})
RecoveryAct_RecoverFields = TypedDict("RecoveryAct_RecoverFields", {"account": str, "key": bytes})
RecoveryAct_Recover = TypedDict("RecoveryAct_Recover", {"recover": RecoveryAct_RecoverFields})
RecoveryAct = (
    Literal["object"]
    | RecoveryAct_Rotate
    | RecoveryAct_SetGuardians
    | RecoveryAct_Recover
)
ReserveFunds = TypedDict("ReserveFunds", {"currency": str, "held": int, "reserved": int, "first_payout": int})
CurrenciesMoney = TypedDict("CurrenciesMoney", {"currency": str, "units": int})
ReserveAct_OpenFields = TypedDict("ReserveAct_OpenFields", {"symbol": str})
ReserveAct_Open = TypedDict("ReserveAct_Open", {"open": ReserveAct_OpenFields})
ReserveAct_ListFields = TypedDict("ReserveAct_ListFields", {"merchant": str, "ceiling": int, "haircut_bps": int})
ReserveAct_List = TypedDict("ReserveAct_List", {"list": ReserveAct_ListFields})
ReserveAct_AttestFields = TypedDict("ReserveAct_AttestFields", {"to": str, "units": int, "reference": str})
ReserveAct_Attest = TypedDict("ReserveAct_Attest", {"attest": ReserveAct_AttestFields})
ReserveAct_WithdrawFields = TypedDict("ReserveAct_WithdrawFields", {"gateway": str, "units": int, "reference": str})
ReserveAct_Withdraw = TypedDict("ReserveAct_Withdraw", {"withdraw": ReserveAct_WithdrawFields})
ReserveAct_PayFields = TypedDict("ReserveAct_PayFields", {"withdrawal": int})
ReserveAct_Pay = TypedDict("ReserveAct_Pay", {"pay": ReserveAct_PayFields})
ReserveAct_DeclineFields = TypedDict("ReserveAct_DeclineFields", {"withdrawal": int})
ReserveAct_Decline = TypedDict("ReserveAct_Decline", {"decline": ReserveAct_DeclineFields})
ReserveAct_MintFields = TypedDict("ReserveAct_MintFields", {"merchant": str, "units": int, "limit": int, "reference": str})
ReserveAct_Mint = TypedDict("ReserveAct_Mint", {"mint": ReserveAct_MintFields})
ReserveAct_RedeemFields = TypedDict("ReserveAct_RedeemFields", {"merchant": str, "units": int, "limit": int, "reference": str})
ReserveAct_Redeem = TypedDict("ReserveAct_Redeem", {"redeem": ReserveAct_RedeemFields})
ReserveAct_CorrectFields = TypedDict("ReserveAct_CorrectFields", {"gateway": str, "reference": str, "units": int})
ReserveAct_Correct = TypedDict("ReserveAct_Correct", {"correct": ReserveAct_CorrectFields})
ReserveAct_MoveFields = TypedDict("ReserveAct_MoveFields", {"from": str, "to": str, "units": int})
ReserveAct_Move = TypedDict("ReserveAct_Move", {"move": ReserveAct_MoveFields})
ReserveAct_LiquidateFields = TypedDict("ReserveAct_LiquidateFields", {"merchant": str})
ReserveAct_Liquidate = TypedDict("ReserveAct_Liquidate", {"liquidate": ReserveAct_LiquidateFields})
ReserveAct_WriteOffFields = TypedDict("ReserveAct_WriteOffFields", {"merchant": str, "units": int, "reference": str})
ReserveAct_WriteOff = TypedDict("ReserveAct_WriteOff", {"write_off": ReserveAct_WriteOffFields})
ReserveAct_CancelFields = TypedDict("ReserveAct_CancelFields", {"gateway": str, "withdrawal": int})
ReserveAct_Cancel = TypedDict("ReserveAct_Cancel", {"cancel": ReserveAct_CancelFields})
ReserveAct_NameCurrencyFields = TypedDict("ReserveAct_NameCurrencyFields", {"held": CurrenciesMoney})
ReserveAct_NameCurrency = TypedDict("ReserveAct_NameCurrency", {"name_currency": ReserveAct_NameCurrencyFields})
ReserveAct_AttestForeignFields = TypedDict("ReserveAct_AttestForeignFields", {"to": str, "money": CurrenciesMoney, "reference": str})
ReserveAct_AttestForeign = TypedDict("ReserveAct_AttestForeign", {"attest_foreign": ReserveAct_AttestForeignFields})
ReserveAct_TopUpFields = TypedDict("ReserveAct_TopUpFields", {"money": CurrenciesMoney, "reference": str})
ReserveAct_TopUp = TypedDict("ReserveAct_TopUp", {"top_up": ReserveAct_TopUpFields})
ReserveAct_TakeSurplusFields = TypedDict("ReserveAct_TakeSurplusFields", {"money": CurrenciesMoney, "reference": str})
ReserveAct_TakeSurplus = TypedDict("ReserveAct_TakeSurplus", {"take_surplus": ReserveAct_TakeSurplusFields})
ReserveAct_TransferFields = TypedDict("ReserveAct_TransferFields", {"to": str, "units": int, "reference": str})
ReserveAct_Transfer = TypedDict("ReserveAct_Transfer", {"transfer": ReserveAct_TransferFields})
ReserveAct_RestateFields = TypedDict("ReserveAct_RestateFields", {"gateway": str, "recorded": CurrenciesMoney, "held": CurrenciesMoney, "reference": str})
ReserveAct_Restate = TypedDict("ReserveAct_Restate", {"restate": ReserveAct_RestateFields})
ReserveAct_TransferFundsFields = TypedDict("ReserveAct_TransferFundsFields", {"to": str, "units": int, "sent": CurrenciesMoney | None, "received": CurrenciesMoney | None, "reference": str})
ReserveAct_TransferFunds = TypedDict("ReserveAct_TransferFunds", {"transfer_funds": ReserveAct_TransferFundsFields})
ReserveAct_WithdrawForeignFields = TypedDict("ReserveAct_WithdrawForeignFields", {"gateway": str, "money": CurrenciesMoney, "limit": int, "reference": str})
ReserveAct_WithdrawForeign = TypedDict("ReserveAct_WithdrawForeign", {"withdraw_foreign": ReserveAct_WithdrawForeignFields})
ReserveAct_CorrectForeignFields = TypedDict("ReserveAct_CorrectForeignFields", {"gateway": str, "reference": str, "money": CurrenciesMoney})
ReserveAct_CorrectForeign = TypedDict("ReserveAct_CorrectForeign", {"correct_foreign": ReserveAct_CorrectForeignFields})
ReserveAct = (
    ReserveAct_Open
    | ReserveAct_List
    | ReserveAct_Attest
    | ReserveAct_Withdraw
    | ReserveAct_Pay
    | ReserveAct_Decline
    | ReserveAct_Mint
    | ReserveAct_Redeem
    | ReserveAct_Correct
    | ReserveAct_Move
    | ReserveAct_Liquidate
    | ReserveAct_WriteOff
    | ReserveAct_Cancel
    | ReserveAct_NameCurrency
    | ReserveAct_AttestForeign
    | ReserveAct_TopUp
    | ReserveAct_TakeSurplus
    | ReserveAct_Transfer
    | ReserveAct_Restate
    | ReserveAct_TransferFunds
    | ReserveAct_WithdrawForeign
    | ReserveAct_CorrectForeign
)
ReserveGateway = TypedDict("ReserveGateway", {"account": str, "id": int, "attested": int, "pending": int, "day": int, "today": int})
ReserveWithdrawal = TypedDict("ReserveWithdrawal", {"id": int, "holder": str, "units": int, "fee": int, "reference": str, "until_ms": int})
ReserveListing = TypedDict("ReserveListing", {"merchant": str, "asset": int, "ceiling": int, "haircut_bps": int, "points": int, "minted": int})
RewardsBudget = TypedDict("RewardsBudget", {"trade": int, "storage": int})
RewardsAttestors = TypedDict("RewardsAttestors", {"accounts": list[str], "threshold": int})
RewardsRegistration = TypedDict("RewardsRegistration", {"disk": bytes, "account": str, "signed_ms": int, "signature": bytes})
RewardsNodeFigures = TypedDict("RewardsNodeFigures", {"node": str, "disk": bytes, "unprotected_bytes": int, "single_bytes": int, "double_bytes": int, "passed": int, "failed": int, "availability_bps": int})
RewardsAct_SetBudget = TypedDict("RewardsAct_SetBudget", {"set_budget": RewardsBudget})
RewardsAct_SetAttestors = TypedDict("RewardsAct_SetAttestors", {"set_attestors": RewardsAttestors})
RewardsAct_JoinFields = TypedDict("RewardsAct_JoinFields", {"community": str | None})
RewardsAct_Join = TypedDict("RewardsAct_Join", {"join": RewardsAct_JoinFields})
RewardsAct_Register = TypedDict("RewardsAct_Register", {"register": list[RewardsRegistration]})
RewardsAct_ReportFields = TypedDict("RewardsAct_ReportFields", {"period": int, "nodes": list[RewardsNodeFigures]})
RewardsAct_Report = TypedDict("RewardsAct_Report", {"report": RewardsAct_ReportFields})
RewardsAct = (
    Literal["claim"]
    | RewardsAct_SetBudget
    | RewardsAct_SetAttestors
    | RewardsAct_Join
    | RewardsAct_Register
    | RewardsAct_Report
)
RewardsPeriod = TypedDict("RewardsPeriod", {"number": int, "from_ms": int, "until_ms": int, "fees": int, "trade_reward": int, "storage_reward": int, "is_unattested": bool})
RewardsEarnings = TypedDict("RewardsEarnings", {"claimable": int, "fees": int, "period": int, "community": str | None})
RewardsNodeReward = TypedDict("RewardsNodeReward", {"figures": RewardsNodeFigures, "account": str | None, "reward": int})
SettlementLiability = TypedDict("SettlementLiability", {"opening": int, "awarded": int, "bought": int, "redeemed": int, "sold": int, "reversed": int, "burnt": int, "closing": int, "pending": int, "value": int, "cover": int, "pending_s": int, "claim_until_ms": int | None})
SettlementAct_DepositFields = TypedDict("SettlementAct_DepositFields", {"merchant": str, "units": int, "reference": str})
SettlementAct_Deposit = TypedDict("SettlementAct_Deposit", {"deposit": SettlementAct_DepositFields})
SettlementAct_WithdrawFields = TypedDict("SettlementAct_WithdrawFields", {"merchant": str, "units": int, "reference": str})
SettlementAct_Withdraw = TypedDict("SettlementAct_Withdraw", {"withdraw": SettlementAct_WithdrawFields})
SettlementAct_DisputeFields = TypedDict("SettlementAct_DisputeFields", {"merchant": str, "period": int, "reason": str})
SettlementAct_Dispute = TypedDict("SettlementAct_Dispute", {"dispute": SettlementAct_DisputeFields})
SettlementAct_RuleFields = TypedDict("SettlementAct_RuleFields", {"merchant": str, "period": int, "refund": int, "reason": str})
SettlementAct_Rule = TypedDict("SettlementAct_Rule", {"rule": SettlementAct_RuleFields})
SettlementAct = (
    SettlementAct_Deposit
    | SettlementAct_Withdraw
    | SettlementAct_Dispute
    | SettlementAct_Rule
)
SettlementEvent_ClosedFields = TypedDict("SettlementEvent_ClosedFields", {"merchant": str, "period": int, "hash": bytes, "required": int, "cover_by_ms": int | None})
SettlementEvent_Closed = TypedDict("SettlementEvent_Closed", {"closed": SettlementEvent_ClosedFields})
SettlementEvent_DisputedFields = TypedDict("SettlementEvent_DisputedFields", {"merchant": str, "period": int})
SettlementEvent_Disputed = TypedDict("SettlementEvent_Disputed", {"disputed": SettlementEvent_DisputedFields})
SettlementEvent_PaidFields = TypedDict("SettlementEvent_PaidFields", {"merchant": str, "period": int, "payout": int, "refund": int})
SettlementEvent_Paid = TypedDict("SettlementEvent_Paid", {"paid": SettlementEvent_PaidFields})
SettlementEvent = (
    SettlementEvent_Closed
    | SettlementEvent_Disputed
    | SettlementEvent_Paid
)
SettlementLineKind = (
    Literal["points_sold", "points_bought", "fee", "deposit", "withdrawal", "payout", "refund", "sales", "returns", "mall_fee", "commissions", "proceeds"]
)
SettlementLine = TypedDict("SettlementLine", {"kind": SettlementLineKind, "count": int, "units": int})
SettlementPeriod = TypedDict("SettlementPeriod", {"merchant": str, "name": str, "number": int, "from_ms": int, "until_ms": int, "opening": int, "closing": int, "lines": list[SettlementLine], "previous": bytes})
SettlementDeposit = TypedDict("SettlementDeposit", {"required": int, "cover_by_ms": int | None, "withheld": int, "volumes": list[int], "fee_remainder": int, "open": SettlementPeriod})
SettlementRuling = TypedDict("SettlementRuling", {"arbiter": str, "refund": int, "reason": str})
SettlementStatement = TypedDict("SettlementStatement", {"period": SettlementPeriod, "hash": bytes, "pay_at_ms": int, "dispute": str | None, "ruling": SettlementRuling | None, "paid": int | None})
ShieldedOutput = TypedDict("ShieldedOutput", {"owner": str, "commitment": bytes, "for_owner": bytes, "for_auditor": bytes})
ShieldedMove = TypedDict("ShieldedMove", {"asset": int, "spend": list[int], "shield": int, "outputs": list[ShieldedOutput], "unshield": int, "offset": bytes, "auditor": str | None, "reference": str, "proof": bytes})
ShieldedAct_EnableFields = TypedDict("ShieldedAct_EnableFields", {"asset": int, "auditor": str | None})
ShieldedAct_Enable = TypedDict("ShieldedAct_Enable", {"enable": ShieldedAct_EnableFields})
ShieldedAct_Move = TypedDict("ShieldedAct_Move", {"move": ShieldedMove})
ShieldedAct = (
    ShieldedAct_Enable
    | ShieldedAct_Move
)
ShieldedPool = TypedDict("ShieldedPool", {"asset": int, "auditor": str | None, "total": int})
ShieldedHiddenNote = TypedDict("ShieldedHiddenNote", {"id": int, "asset": int, "from": str, "output": ShieldedOutput})
Action_Assets = TypedDict("Action_Assets", {"assets": AssetsAct})
Action_Records = TypedDict("Action_Records", {"records": RecordsRecord})
Action_Keys = TypedDict("Action_Keys", {"keys": KeysSetKeys})
Action_Council = TypedDict("Action_Council", {"council": CouncilAct})
Action_Duties = TypedDict("Action_Duties", {"duties": DutiesAct})
Action_Issuers = TypedDict("Action_Issuers", {"issuers": IssuersAct})
Action_Payments = TypedDict("Action_Payments", {"payments": PaymentsAct})
Action_Members = TypedDict("Action_Members", {"members": MembersAct})
Action_Points = TypedDict("Action_Points", {"points": PointsAct})
Action_Reserve = TypedDict("Action_Reserve", {"reserve": ReserveAct})
Action_Exchange = TypedDict("Action_Exchange", {"exchange": ExchangeAct})
Action_Settlement = TypedDict("Action_Settlement", {"settlement": SettlementAct})
Action_Equity = TypedDict("Action_Equity", {"equity": EquityAct})
Action_Rewards = TypedDict("Action_Rewards", {"rewards": RewardsAct})
Action_Market = TypedDict("Action_Market", {"market": MarketAct})
Action_Gov = TypedDict("Action_Gov", {"gov": GovAct})
Action_Mall = TypedDict("Action_Mall", {"mall": MallAct})
Action_Channels = TypedDict("Action_Channels", {"channels": ChannelsAct})
Action_Private = TypedDict("Action_Private", {"private": PrivateAct})
Action_Credentials = TypedDict("Action_Credentials", {"credentials": CredentialsAct})
Action_Shielded = TypedDict("Action_Shielded", {"shielded": ShieldedAct})
Action_Recovery = TypedDict("Action_Recovery", {"recovery": RecoveryAct})
Action_Bills = TypedDict("Action_Bills", {"bills": BillsAct})
Action_Contracts = TypedDict("Action_Contracts", {"contracts": ContractsAct})
Action_Evm = TypedDict("Action_Evm", {"evm": EvmAct})
Action_Growth = TypedDict("Action_Growth", {"growth": GrowthAct})
Action_Currencies = TypedDict("Action_Currencies", {"currencies": CurrenciesAct})
Action = (
    Action_Assets
    | Action_Records
    | Action_Keys
    | Action_Council
    | Action_Duties
    | Action_Issuers
    | Action_Payments
    | Action_Members
    | Action_Points
    | Action_Reserve
    | Action_Exchange
    | Action_Settlement
    | Action_Equity
    | Action_Rewards
    | Action_Market
    | Action_Gov
    | Action_Mall
    | Action_Channels
    | Action_Private
    | Action_Credentials
    | Action_Shielded
    | Action_Recovery
    | Action_Bills
    | Action_Contracts
    | Action_Evm
    | Action_Growth
    | Action_Currencies
)
DecodedEvent_Ledger = TypedDict("DecodedEvent_Ledger", {"ledger": LedgerEvent})
DecodedEvent_Assets = TypedDict("DecodedEvent_Assets", {"assets": AssetsAssetCreated})
DecodedEvent_Records = TypedDict("DecodedEvent_Records", {"records": RecordsRecorded})
DecodedEvent_Duties = TypedDict("DecodedEvent_Duties", {"duties": DutiesEquivocation})
DecodedEvent_Issuers = TypedDict("DecodedEvent_Issuers", {"issuers": IssuersEvent})
DecodedEvent_Payments = TypedDict("DecodedEvent_Payments", {"payments": PaymentsEvent})
DecodedEvent_Members = TypedDict("DecodedEvent_Members", {"members": MembersEvent})
DecodedEvent_Points = TypedDict("DecodedEvent_Points", {"points": PointsEvent})
DecodedEvent_Exchange = TypedDict("DecodedEvent_Exchange", {"exchange": ExchangeEvent})
DecodedEvent_Settlement = TypedDict("DecodedEvent_Settlement", {"settlement": SettlementEvent})
DecodedEvent_Gov = TypedDict("DecodedEvent_Gov", {"gov": GovEvent})
DecodedEvent_Mall = TypedDict("DecodedEvent_Mall", {"mall": MallEvent})
DecodedEvent_Channels = TypedDict("DecodedEvent_Channels", {"channels": ChannelsEvent})
DecodedEvent_Credentials = TypedDict("DecodedEvent_Credentials", {"credentials": CredentialsEvent})
DecodedEvent_Bills = TypedDict("DecodedEvent_Bills", {"bills": BillsEvent})
DecodedEvent_Contracts = TypedDict("DecodedEvent_Contracts", {"contracts": ContractsEvent})
DecodedEvent = (
    DecodedEvent_Ledger
    | DecodedEvent_Assets
    | DecodedEvent_Records
    | DecodedEvent_Duties
    | DecodedEvent_Issuers
    | DecodedEvent_Payments
    | DecodedEvent_Members
    | DecodedEvent_Points
    | DecodedEvent_Exchange
    | DecodedEvent_Settlement
    | DecodedEvent_Gov
    | DecodedEvent_Mall
    | DecodedEvent_Channels
    | DecodedEvent_Credentials
    | DecodedEvent_Bills
    | DecodedEvent_Contracts
)

LAYOUTS: dict[str, list[Any]] = {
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
}

# The number of each module, and the layouts of its actions and events.
MODULES: dict[str, tuple[int, Any, Any]] = {
    "ledger": (0, ["enum", {}], "LedgerEvent"),
    "assets": (1, "AssetsAct", "AssetsAssetCreated"),
    "records": (2, "RecordsRecord", "RecordsRecorded"),
    "keys": (3, "KeysSetKeys", "unit"),
    "council": (4, "CouncilAct", "unit"),
    "duties": (5, "DutiesAct", "DutiesEquivocation"),
    "issuers": (6, "IssuersAct", "IssuersEvent"),
    "payments": (7, "PaymentsAct", "PaymentsEvent"),
    "members": (8, "MembersAct", "MembersEvent"),
    "points": (9, "PointsAct", "PointsEvent"),
    "reserve": (10, "ReserveAct", "unit"),
    "exchange": (11, "ExchangeAct", "ExchangeEvent"),
    "settlement": (12, "SettlementAct", "SettlementEvent"),
    "equity": (13, "EquityAct", "unit"),
    "rewards": (14, "RewardsAct", "unit"),
    "market": (15, "MarketAct", "unit"),
    "gov": (16, "GovAct", "GovEvent"),
    "mall": (17, "MallAct", "MallEvent"),
    "channels": (18, "ChannelsAct", "ChannelsEvent"),
    "private": (19, "PrivateAct", "unit"),
    "credentials": (20, "CredentialsAct", "CredentialsEvent"),
    "shielded": (21, "ShieldedAct", "unit"),
    "recovery": (22, "RecoveryAct", "unit"),
    "bills": (23, "BillsAct", "BillsEvent"),
    "contracts": (24, "ContractsAct", "ContractsEvent"),
    "evm": (25, "EvmAct", "unit"),
    "growth": (26, "GrowthAct", "unit"),
    "currencies": (27, "CurrenciesAct", "unit"),
}

# The module and name of each table, and the layouts of its keys and values.
TABLES: dict[str, tuple[int, str, Any, Any]] = {
    "ledger.retired-keys": (0, "retired-keys", ["tuple", ["account", ["fixed", 32]]], "u64"),
    "ledger.stream": (0, "stream", "unit", "Stream"),
    "ledger.shares": (0, "shares", ["fixed", 16], "Share"),
    "ledger.asset-terms": (0, "asset-terms", "u32", "AssetTerms"),
    "ledger.symbols": (0, "symbols", "string", "u32"),
    "ledger.frozen": (0, "frozen", ["tuple", ["u32", ["fixed", 16]]], "unit"),
    "ledger.failed-actions": (0, "failed-actions", "unit", ["list", "FailedAction"]),
    "ledger.suspended": (0, "suspended", "unit", ["list", "account"]),
    "ledger.freezes": (0, "freezes", "account", "Freeze"),
    "ledger.holds": (0, "holds", "position", "Hold"),
    "ledger.permits": (0, "permits", "account", "unit"),
    "ledger.predecessors": (0, "predecessors", "unit", ["list", ["fixed", 32]]),
    "bills.payments": (23, "payments", "BillsBill", "BillsPayment"),
    "channels.peers": (18, "peers", ["fixed", 32], "ChannelsPeer"),
    "channels.outbox": (18, "outbox", "position", "ChannelsTransfer"),
    "channels.claimed": (18, "claimed", ["tuple", [["fixed", 32], "u64"]], "unit"),
    "channels.links": (18, "links", ["fixed", 32], "ChannelsLink"),
    "channels.bound-outbox": (18, "bound-outbox", "position", ["tuple", ["ChannelsTransfer", "u32"]]),
    "contracts.contracts": (24, "contracts", "position", "ContractsContract"),
    "contracts.code": (24, "code", ["fixed", 32], "bytes"),
    "contracts.slots": (24, "slots", "position", "ContractsSlot"),
    "credentials.issuers": (20, "issuers", "account", "CredentialsIssuer"),
    "credentials.holders": (20, "holders", "position", "CredentialsHolder"),
    "credentials.purposes": (20, "purposes", "CredentialsPurposeId", "CredentialsPurpose"),
    "currencies.point-currency": (27, "point-currency", "unit", "CurrenciesCurrency"),
    "currencies.foreign": (27, "foreign", "string", "CurrenciesForeignCurrency"),
    "currencies.reporters": (27, "reporters", "unit", ["list", "account"]),
    "equity.income": (13, "income", "unit", "EquityIncome"),
    "equity.grants": (13, "grants", "unit", ["list", "EquityGrant"]),
    "equity.committee-term": (13, "committee-term", "unit", "EquityCommitteeTerm"),
    "evm.bridge": (25, "bridge", "unit", "EvmBridge"),
    "evm.transfers": (25, "transfers", "id", "EvmOutbound"),
    "evm.burns": (25, "burns", "u64", "EvmBurn"),
    "evm.vaults": (25, "vaults", "position", "EvmVault"),
    "exchange.foreign-rates": (11, "foreign-rates", "position", "ExchangeForeignRate"),
    "exchange.rates": (11, "rates", "account", "ExchangeRate"),
    "gov.candidates": (16, "candidates", "unit", ["list", "GovCandidate"]),
    "gov.nodes": (16, "nodes", ["fixed", 32], "GovNodeOwner"),
    "gov.offenders": (16, "offenders", ["fixed", 32], "unit"),
    "gov.classes": (16, "classes", "account", "GovMemberClass"),
    "gov.class-terms": (16, "class-terms", "unit", ["list", "GovClassTerms"]),
    "gov.election": (16, "election", "unit", "GovElection"),
    "gov.ranking": (16, "ranking", "unit", ["list", "account"]),
    "gov.locks": (16, "locks", "account", "GovLock"),
    "gov.voters": (16, "voters", "account", "GovVoter"),
    "gov.polls": (16, "polls", "position", "GovPoll"),
    "gov.proposals": (16, "proposals", "position", "GovProposal"),
    "gov.failures": (16, "failures", "position", "u16"),
    "gov.roll-call": (16, "roll-call", "unit", "GovRollCall"),
    "gov.presence": (16, "presence", "unit", ["list", "GovPresence"]),
    "mall.charges": (17, "charges", "position", "MallCharges"),
    "mall.currencies": (17, "currencies", "account", "string"),
    "mall.orders": (17, "orders", "position", "MallOrder"),
    "mall.lines": (17, "lines", "position", ["list", "MallLine"]),
    "mall.policies": (17, "policies", "account", "MallPolicy"),
    "mall.foreign-policies": (17, "foreign-policies", "account", "MallPolicy"),
    "mall.shop-rules": (17, "shop-rules", "account", "MallShopRules"),
    "mall.late-refunds": (17, "late-refunds", "position", "MallLateRefunds"),
    "mall.coupon-minimums": (17, "coupon-minimums", "position", "u64"),
    "mall.shops": (17, "shops", "account", "MallShop"),
    "mall.products": (17, "products", "position", "MallProduct"),
    "market.pairs": (15, "pairs", "u32", "MarketPair"),
    "market.orders": (15, "orders", "position", "MarketOrder"),
    "market.auctions": (15, "auctions", "position", "MarketAuction"),
    "market.offer": (15, "offer", "unit", "MarketOffer"),
    "members.till-settings": (8, "till-settings", "account", "MembersTillSettings"),
    "members.members": (8, "members", "account", "MembersMember"),
    "payments.references": (7, "references", ["tuple", ["account", "string"]], "PaymentsReferenced"),
    "reserve.point": (10, "point", "unit", "u32"),
    "points.programs": (9, "programs", "account", "PointsProgram"),
    "points.merchants": (9, "merchants", "position", "account"),
    "points.cards": (9, "cards", "position", "PointsCard"),
    "points.entries": (9, "entries", ["tuple", ["account", "string"]], "PointsRecorded"),
    "points.pending-units": (9, "pending-units", "position", "u64"),
    "points.member-totals": (9, "member-totals", "position", "PointsMemberTotals"),
    "private.readers": (19, "readers", "account", ["fixed", 32]),
    "private.collections": (19, "collections", "string", "PrivateCollection"),
    "private.records": (19, "records", "position", "PrivatePrivateRecord"),
    "reserve.funds": (10, "funds", "position", "ReserveFunds"),
    "reserve.withdrawal-amounts": (10, "withdrawal-amounts", "position", "CurrenciesMoney"),
    "reserve.gateways": (10, "gateways", "position", "ReserveGateway"),
    "reserve.withdrawals": (10, "withdrawals", "position", "ReserveWithdrawal"),
    "reserve.payouts": (10, "payouts", "position", "ReserveWithdrawal"),
    "reserve.payout-counts": (10, "payout-counts", "u32", "u64"),
    "reserve.basket": (10, "basket", "position", "ReserveListing"),
    "rewards.budget": (14, "budget", "unit", "RewardsBudget"),
    "rewards.open-period": (14, "open-period", "unit", "RewardsPeriod"),
    "rewards.periods": (14, "periods", "position", "RewardsPeriod"),
    "rewards.earnings": (14, "earnings", "account", "RewardsEarnings"),
    "rewards.attestors": (14, "attestors", "unit", "RewardsAttestors"),
    "rewards.payouts": (14, "payouts", ["fixed", 32], ["tuple", ["account", "u64"]]),
    "rewards.node-rewards": (14, "node-rewards", "position", ["list", "RewardsNodeReward"]),
    "settlement.liabilities": (12, "liabilities", "position", "SettlementLiability"),
    "settlement.deposits": (12, "deposits", "position", "SettlementDeposit"),
    "settlement.statements": (12, "statements", "position", "SettlementStatement"),
    "shielded.pools": (21, "pools", "position", "ShieldedPool"),
    "shielded.notes": (21, "notes", "position", "ShieldedHiddenNote"),
    "equity.wmall": (13, "wmall", "unit", "u32"),
    "equity.listed": (13, "listed", "unit", "u64"),
    "gov.handed-over": (16, "handed-over", "unit", "u64"),
}

# The error code and the meaning of each result code.
RESULT_CODES: dict[int, tuple[str, str]] = {
    1: ("no_effect", "the fee exceeds the transaction's limit or the payer's balance"),
    2: ("no_effect", "the transaction needs more work than the limit allows; split it"),
    3: ("no_effect", "the module may not use this account, table or operation"),
    4: ("no_effect", "the id is reserved, and cannot be an account"),
    5: ("no_effect", "the asset's issuer has frozen the paying account"),
    6: ("no_effect", "the supply would exceed the asset's cap"),
    7: ("no_effect", "on this chain, a new account needs an allowance; assets and records need a fee, a permitted sponsor, or the council's permission (`wmall chain council permit`)"),
    8: ("no_effect", "there is no such hold; it may have been captured or voided, or have expired"),
    9: ("no_effect", "a symbol has 2 to 12 capital letters and digits, and starts with a letter"),
    10: ("no_effect", "another asset has this symbol"),
    11: ("no_effect", "the proof is invalid, or was made for another transaction"),
    12: ("no_effect", "the account's allowance on this chain is too low for this transaction"),
    13: ("no_effect", "the account or the points are frozen, because the council has suspended their member"),
    14: ("no_effect", "this account belongs to a module or a contract, and takes no plain payments"),
    16: ("no_effect", "the chain has no such module"),
    17: ("no_effect", "the payload is malformed"),
    18: ("no_effect", "a value is zero, empty or out of range"),
    19: ("no_effect", "there is no such asset"),
    20: ("no_effect", "insufficient balance"),
    21: ("no_effect", "a balance or a supply would overflow"),
    22: ("no_effect", "only the asset's issuer may do this"),
    23: ("no_effect", "the keys or their threshold are invalid"),
    24: ("no_effect", "only the council may do this"),
    25: ("no_effect", "only a validator may do this"),
    26: ("no_effect", "a joining validator's readiness statement is missing, invalid or too old"),
    27: ("no_effect", "another change of the validators is pending until the next epoch"),
    28: ("no_effect", "the evidence is invalid or too old"),
    29: ("no_effect", "a validator rejoined less than ten minutes ago"),
    100: ("no_effect", "the sender has no such transfer; it is paid or cancelled, or was scheduled before protocol 4"),
    101: ("no_effect", "POINT is backed by money, so only the reserve burns it"),
    400: ("no_effect", "not every validator has announced the next protocol version"),
    600: ("no_effect", "the asset was not created with the option to freeze accounts"),
    601: ("no_effect", "the asset already has a symbol, which cannot be changed"),
    700: ("reference_used", "the sender has already used this reference for a different payment"),
    701: ("no_effect", "only the hold's payee may do this"),
    800: ("no_effect", "the account is not a member"),
    801: ("no_effect", "the member does not have the role that this action needs"),
    802: ("no_effect", "the member has left, or the council has suspended or revoked it"),
    803: ("no_effect", "only the merchant, or its staff with the necessary right, may do this"),
    804: ("daily_limit", "this exceeds the staff key's daily limit; the merchant can raise it"),
    805: ("no_effect", "this exceeds the sponsor's daily quota (members.sponsor_quota)"),
    806: ("no_effect", "the member cannot leave with what it owes"),
    900: ("no_effect", "the merchant has not created its points"),
    901: ("no_effect", "the merchant already has its points"),
    902: ("reference_used", "the merchant has used this reference for a different entry"),
    903: ("no_effect", "the merchant has no award with this reference"),
    904: ("no_effect", "this would reverse more points than the sale awarded"),
    905: ("no_effect", "the member number has too few points; a linked wallet must return them first"),
    906: ("no_effect", "the merchant has not offered or linked a member number to this account"),
    907: ("no_effect", "another wallet has collected the points of this receipt, or the sale was refunded"),
    908: ("no_effect", "the card has already moved to another member number under this secret"),
    1000: ("no_effect", "the council has not created POINT yet"),
    1001: ("no_effect", "POINT already exists"),
    1002: ("no_effect", "this exceeds the gateway's limit per deposit or per day (reserve.max_deposit, reserve.daily_limit)"),
    1003: ("no_effect", "the gateway has not attested that much money"),
    1004: ("no_effect", "the gateway has no such open withdrawal; it may have been decided, or have expired"),
    1005: ("no_effect", "the council has not listed these points in the basket"),
    1006: ("no_effect", "this would mint more POINT against these points than their ceiling allows"),
    1007: ("no_effect", "these points in the basket are worth less than the POINT minted against them"),
    1008: ("no_effect", "the basket has too few of these points"),
    1009: ("no_effect", "the gateway has no attestation with this reference since protocol 4"),
    1010: ("no_effect", "only its recipient, the council and for a limited time its gateway can correct an attestation"),
    1011: ("no_effect", "the merchant is neither revoked nor overdue with its deposit"),
    1012: ("no_effect", "the gateway has already recorded this withdrawal as paid"),
    1013: ("no_effect", "the recipient no longer has the POINT that this correction takes back"),
    1014: ("no_effect", "the amount is not in the gateway's currency"),
    1015: ("no_effect", "the gateway has named its currency, which cannot change"),
    1016: ("no_effect", "the gateway's money is worth less than the POINT that it backs"),
    1017: ("no_effect", "both gateways must sign a transfer of reserves, and the sender must pay its fee"),
    1018: ("no_effect", "the merchant's credit rating is below what the basket requires (reserve.min_credit_rating)"),
    1019: ("no_effect", "only the gateway and the council can restate the gateway's funds"),
    1020: ("no_effect", "the money of a transfer differs from its POINT by more than 5%"),
    1100: ("no_effect", "the merchant has not posted a rate"),
    1101: ("stale_rate", "the merchant's rate has expired; the merchant must post it again"),
    1102: ("no_effect", "the rate would change too much within a day (exchange.max_change_bps, by default 20%)"),
    1103: ("no_effect", "the rate has changed 48 times within a day"),
    1104: ("slippage", "the result would be worse than the trade's limit; get a new quote"),
    1105: ("no_effect", "the trade is too small to yield anything"),
    1106: ("no_effect", "a rate can change its currency only after a day without changes"),
    1107: ("no_effect", "this exceeds what the merchant's deposit lets customers buy in a day (exchange.foreign_purchases_bps)"),
    1200: ("no_effect", "the merchant has not paid its deposit yet"),
    1201: ("empty_deposit", "the merchant's deposit does not cover this trade; sell fewer points, or try later"),
    1202: ("deposit_overdue", "the merchant has not covered the shortfall of its deposit"),
    1203: ("no_effect", "the deposit would be below its requirement"),
    1204: ("no_effect", "the statement is not closed, is already disputed, or its dispute window has ended"),
    1205: ("no_effect", "the statement has no open dispute"),
    1206: ("no_effect", "an arbiter cannot rule on its own statement"),
    1300: ("no_effect", "the council has not created WMALL yet"),
    1301: ("no_effect", "WMALL already exists"),
    1302: ("no_effect", "the council has not declared the listing of WMALL yet"),
    1303: ("no_effect", "WMALL is already listed"),
    1304: ("no_effect", "no dividends have accrued to this account since its last claim"),
    1305: ("no_effect", "the foundation's committee has a term, so only a vote changes its keys"),
    1306: ("no_effect", "the foundation has no committee whose term or grace period is running"),
    1307: ("no_effect", "only the foundation's committee appoints its chair"),
    1308: ("no_effect", "only the chair pays from the foundation by itself"),
    1309: ("no_effect", "the payment exceeds the chair's daily limit, or is in neither POINT nor WMALL"),
    1310: ("no_effect", "a committee's holds and scheduled transfers must end within its term and grace period"),
    1311: ("no_effect", "the committee that placed this hold is no longer in office"),
    1400: ("no_effect", "this account has no rewards to claim; they become claimable when their period is paid"),
    1401: ("no_effect", "only an attestor may report on the store"),
    1402: ("no_effect", "a report must be on the period that ended last"),
    1403: ("no_effect", "a disk's signature is invalid, dated in the future, or older than its last registration"),
    1500: ("no_effect", "only WMALL and merchants' points are traded on the market"),
    1501: ("no_effect", "an account has at most 16 open orders, and a market maker 128"),
    1502: ("no_effect", "this side of the book is full; an order must beat the worst one in it, and outlast the next auction"),
    1503: ("no_effect", "the sender has no such open order; it may have traded, expired or been displaced"),
    1504: ("no_effect", "the treasury has made no offer, or WMALL has traded too little for a day"),
    1505: ("no_effect", "this exceeds the treasury's daily limit or its funds"),
    1506: ("no_effect", "the other party must sign a swap, and it cannot have a sponsor"),
    1507: ("no_effect", "the order has displaced another one, so it cannot be cancelled before the next auction"),
    1600: ("no_effect", "the council has handed its powers to the association"),
    1601: ("no_effect", "the council has not handed its powers to the association"),
    1602: ("no_effect", "the member has no weight in this vote: it has locked no WMALL, or its group changed during the vote"),
    1603: ("no_effect", "a candidate's stake stays locked until it has retired and its seat has ended"),
    1604: ("no_effect", "the node's statement is for another member or chain, or its key belongs to another member or has equivocated"),
    1605: ("no_effect", "the member has a validator; it must retire, and its seat must end first"),
    1606: ("no_effect", "the member is not a candidate"),
    1607: ("no_effect", "there are already 100 candidates"),
    1608: ("no_effect", "no election is open"),
    1609: ("no_effect", "the roll call has ended, or the validator has answered it"),
    1610: ("no_effect", "too many proposals are in their vote: 4 of this proposer, or 64 in all"),
    1611: ("no_effect", "there is no such proposal, or its vote has ended"),
    1612: ("no_effect", "only the seats vote on a protocol matter, with the member's or the validator's key"),
    1613: ("no_effect", "the seats have cancelled the proposal"),
    1614: ("no_effect", "the proposal has not passed, or is no longer waiting for its execution"),
    1615: ("no_effect", "a proposal with a script takes a ballot, and any other takes yes or no"),
    1616: ("no_effect", "a script counts at most 1,000 ballots"),
    1617: ("no_effect", "a consumer needs this week's certificate from the voters' issuer"),
    1618: ("no_effect", "consumers have already cast 512 different ballots in this poll"),
    1619: ("no_effect", "another committee took office after this proposal was made"),
    1620: ("no_effect", "a recount needs a voters' issuer that is not frozen, and has registered its key"),
    1700: ("no_effect", "the merchant has not opened a shop"),
    1701: ("no_effect", "the shop is closed, or its stake is too low"),
    1702: ("no_effect", "the shop does not sell this product or variant"),
    1703: ("out_of_stock", "too few units are in stock"),
    1704: ("no_effect", "the order exceeds a variant's limit per buyer"),
    1705: ("terms_changed", "the price is higher, or the return period shorter, than the transaction allows"),
    1706: ("no_effect", "there is no order with this number, or it was pruned (mall.retention_s)"),
    1707: ("no_effect", "the sender may not take this step for this order"),
    1708: ("wrong_state", "the order's state does not allow this step, or its deadline has passed"),
    1709: ("no_effect", "the order does not have these units, or their return period has ended"),
    1710: ("no_effect", "this product of the order has been rated already"),
    1711: ("no_effect", "the shop still has open orders, so its stake cannot be withdrawn yet"),
    1712: ("no_effect", "the bid is too low"),
    1713: ("no_effect", "no finished report with a large enough group ends at this time"),
    1714: ("no_effect", "another product of the shop has this SKU"),
    1715: ("no_effect", "the shop has no such delivery method"),
    1716: ("no_effect", "the shop has no such location"),
    1717: ("no_effect", "the shop has no such coupon, or it is not valid now"),
    1718: ("no_effect", "the coupon is used up, in total or by this buyer"),
    1719: ("no_effect", "the goods cost less than the coupon requires"),
    1720: ("no_effect", "the shop sells only to buyers that are verified for this week"),
    1721: ("no_effect", "the shop takes no orders from this buyer"),
    1722: ("no_effect", "this account has not ordered from the shop"),
    1723: ("no_effect", "the account is not an active data provider"),
    1724: ("no_effect", "the prices are not in the shop's currency"),
    1800: ("no_effect", "the council has not connected that chain"),
    1801: ("no_effect", "the other chain's validators have not certified this"),
    1802: ("no_effect", "the transfer has already been claimed or settled"),
    1803: ("no_effect", "the transfer's deadline has passed, so it can only be refunded"),
    1804: ("no_effect", "the transfer can still be claimed"),
    1805: ("no_effect", "the other chain would take more than is locked for it"),
    1806: ("no_effect", "the council has paused the bridge"),
    1807: ("no_effect", "the other chain has locked another asset than the vouchers stand for"),
    1900: ("no_effect", "the account has no reader key"),
    1901: ("no_effect", "there is no such collection or record"),
    1902: ("no_effect", "only a member can add a record, its author or the owner purge it, and the owner choose members"),
    1903: ("no_effect", "another collection has this name, or another record this id"),
    2000: ("no_effect", "the account is not an issuer of credentials"),
    2001: ("no_effect", "the issuer, application or purpose exists, and cannot be replaced"),
    2002: ("no_effect", "the holder has not applied to this issuer"),
    2003: ("no_effect", "the purpose does not exist, or has closed"),
    2004: ("no_effect", "the credential is for another week, issuer or attribute than the purpose requires"),
    2005: ("no_effect", "the account is not this week's session of a pseudonym"),
    2006: ("no_effect", "this pseudonym has already voted"),
    2100: ("no_effect", "the asset's issuer has not allowed hidden amounts"),
    2101: ("no_effect", "a note is already spent, or is not the sender's"),
    2102: ("no_effect", "the inputs and the outputs do not add up"),
    2103: ("no_effect", "the asset's auditor must sign too"),
    2104: ("no_effect", "the pool holds less than would be taken out"),
    2200: ("no_effect", "only a guardian may ask for a new key, and for a suspended member only the council"),
    2201: ("no_effect", "nobody has asked to replace this account's key"),
    2300: ("no_effect", "another account has paid this bill"),
    2301: ("no_effect", "the bill has expired"),
    2302: ("no_effect", "nobody has paid a bill with this merchant, reference and amount"),
    2303: ("no_effect", "the refund is empty, or exceeds what is left of the payment"),
    2304: ("no_effect", "the bill was cancelled"),
    2305: ("no_effect", "the bill is paid, so it cannot be cancelled"),
    2306: ("no_effect", "the merchant's account has too little POINT for this refund"),
    2400: ("no_effect", "there is no such contract"),
    2401: ("no_effect", "the code is not a valid contract"),
    2402: ("no_effect", "the contract has no such method"),
    2403: ("no_effect", "the contract is stopped or disabled, or its owner is suspended"),
    2404: ("no_effect", "the contract rejected the call"),
    2405: ("no_effect", "the contract trapped, exceeded its stack or memory, or sent the host an invalid request"),
    2406: ("no_effect", "the contract needs more work than the call's limit"),
    2407: ("no_effect", "the method does not take the attached asset"),
    2408: ("no_effect", "a voting script needs the methods `ballot` and `tally`, and must not access the ledger"),
    2409: ("no_effect", "the seats have not approved this voting script"),
    2410: ("no_effect", "the contract is not a till of the merchant whose points it awards"),
    2411: ("no_effect", "only the contract's owner may do this"),
    2412: ("no_effect", "only a disabled contract's funds can be paid out without its code"),
    2413: ("no_effect", "an owner can return only what the recipient has paid to the contract, and not got back"),
    2500: ("no_effect", "the chain has no bridge to an EVM chain, or its first committee has not confirmed it"),
    2501: ("no_effect", "the bridge is paused or halted"),
    2502: ("no_effect", "the account is not on the bridge's committee"),
    2503: ("no_effect", "the amount is below the bridge's minimum, or above the rest of its daily limit"),
    2504: ("no_effect", "a committee has 4 to 21 distinct signers, and each keeps or changes its account and EVM address together"),
    2505: ("no_effect", "the gateway already has a vault"),
    2600: ("no_effect", "only the beneficiary of the allocation may do this"),
    2601: ("no_effect", "this account has already accepted another invitation"),
    2602: ("no_effect", "an account cannot be invited by itself, or by an account that it has invited"),
    2603: ("no_effect", "there is no WMALL to pay out"),
    2700: ("no_effect", "no decision has named the currency of POINT yet"),
    2701: ("no_effect", "the currency is not listed"),
    2702: ("no_effect", "the currency has no valid exchange rate"),
    2703: ("no_effect", "only an appointed reporter posts exchange rates"),
    2704: ("no_effect", "the rates have expired, are older than the reporter's last ones, or are dated in the future"),
    2705: ("no_effect", "the reporter has already posted another rate for this day"),
    2706: ("no_effect", "the council has retired the currency"),
}

# The name and the hint of each result code.
RESULT_NAMES: dict[int, tuple[str, str]] = {
    1: ("cannot_pay_fee", "add funds, or use a sponsor"),
    2: ("out_of_work", "send several smaller transactions"),
    3: ("forbidden", "check that every account that pays has signed"),
    4: ("reserved_account", "check the recipient's address"),
    5: ("frozen", "ask the asset's issuer to lift the freeze"),
    6: ("above_cap", "issue less; `wmall asset show` shows the supply and the cap"),
    7: ("not_permitted", "ask a merchant for `wmall chain allowance grant`, or the council for a permit; the staff of a suspended member has none"),
    8: ("unknown_hold", "check the hold's number"),
    9: ("bad_symbol", "choose another symbol"),
    10: ("symbol_taken", "choose another symbol"),
    11: ("bad_proof", "create the transaction again, and do not change it afterwards"),
    12: ("no_allowance", "ask a merchant for `wmall chain allowance grant`; redeeming and cashing out still work"),
    13: ("suspended", "ask the council to resume the member; after a new key, only undoing works until then"),
    14: ("module_account", "pay the person instead, or use the command for that purpose, such as `wmall contract call --pay`"),
    16: ("unknown_module", "check the chain's protocol version with `wmall chain status`"),
    17: ("malformed", "encode the action with an SDK that matches the chain's protocol"),
    18: ("out_of_bounds", "change the value that the cause names, and send it again"),
    19: ("unknown_asset", "`wmall asset ls` lists the assets"),
    20: ("insufficient_balance", "lower the amount, or add funds; `wmall chain account` shows the balances"),
    21: ("overflow", "lower the amount"),
    22: ("not_issuer", "sign with the issuer's key; `wmall asset show` names the issuer"),
    23: ("bad_keys", "give distinct keys, and a threshold between 1 and their number"),
    24: ("not_council", "draft a decision, and have the council sign it"),
    25: ("not_validator", "sign with a validator's key; `wmall chain seats` lists the validators"),
    26: ("not_ready", "have the validator run `wmall chain ready` again"),
    27: ("change_due", "try again once the next epoch has started"),
    28: ("bad_evidence", "submit evidence from a recent epoch of this chain"),
    29: ("too_soon", "try again in ten minutes"),
    100: ("not_scheduled", "check the transaction's id, and sign with its sender's key"),
    101: ("backed_asset", "`wmall reserve withdraw` pays it out as money"),
    400: ("unsupported_protocol", "upgrade the validators; `wmall chain status` shows their releases"),
    600: ("not_freezable", "create a new asset with `wmall asset create --freezable`"),
    601: ("has_symbol", "use the symbol that `wmall asset show` prints"),
    700: ("reference_used", "`wmall chain reference` shows its first use; choose another reference"),
    701: ("not_payee", "sign with the payee's key, or wait until the hold expires"),
    800: ("not_member", "`wmall member ls` lists the members; where a command has --merchant, staff must give it"),
    801: ("wrong_role", "ask the council to admit the member with that role (`wmall member admit`)"),
    802: ("member_not_active", "`wmall member ls` shows its status; the council can resume a suspended or frozen member, and readmit a revoked one"),
    803: ("no_right", "sign with the merchant's key; `wmall member staff ls` shows the staff's rights"),
    804: ("daily_limit", "`wmall member staff ls` shows the limit and today's use"),
    805: ("sponsor_quota", "grant less, or wait for the next UTC day"),
    806: ("open_debt", "`wmall chain positions` lists its debts, and how to settle them"),
    900: ("no_points", "the merchant runs `wmall points create`"),
    901: ("has_points", "`wmall points show` shows them"),
    902: ("entry_conflict", "`wmall chain reference` shows its first use; choose another reference"),
    903: ("unknown_sale", "give the reference under which the points were awarded"),
    904: ("above_sale", "reverse fewer points, or leave out the amount to reverse all that remain"),
    905: ("too_few_points", "`wmall points balance` shows the member number's points"),
    906: ("no_link", "ask the merchant to offer the link first"),
    907: ("already_claimed", "ask the shop about the receipt"),
    908: ("card_taken", "check the receipts of both numbers; correct a wrong move with `wmall points reverse --member` and `wmall points award`"),
    1000: ("no_point", "the council runs `wmall reserve open`"),
    1001: ("has_point", "`wmall reserve show` shows it"),
    1002: ("above_gateway_limit", "attest a smaller amount, or wait for the next UTC day"),
    1003: ("not_attested", "withdraw less, or choose another gateway"),
    1004: ("unknown_withdrawal", "`wmall reserve withdrawals` lists the open withdrawals"),
    1005: ("not_in_basket", "the council lists them with `wmall reserve list`"),
    1006: ("above_ceiling", "mint less; `wmall reserve show` shows the ceiling"),
    1007: ("underbacked", "wait until their rate or the merchant's deposit recovers; `wmall reserve show` shows their value"),
    1008: ("too_few_in_basket", "redeem fewer points; `wmall reserve show` shows the basket"),
    1009: ("unknown_attestation", "check the reference with `wmall chain reference`"),
    1010: ("cannot_correct", "ask the council for `wmall reserve overrule`"),
    1011: ("not_in_default", "`wmall points show` shows the merchant's standing"),
    1012: ("already_paid", "send the money once, if that has not happened yet"),
    1013: ("already_spent", "correct to a higher amount now, and again once the recipient has more POINT"),
    1014: ("wrong_currency", "`wmall reserve show` shows each gateway's currency; give it with --currency"),
    1015: ("has_currency", "admit another account for another currency, and move the reserves there"),
    1016: ("backing_gap", "the gateway adds money, and records it with `wmall reserve top-up`"),
    1017: ("transfer_not_signed", "have the other gateway sign the draft of `wmall reserve transfer`"),
    1018: ("rating_too_low", "`wmall mall rating` shows the rating"),
    1019: ("not_own_funds", "sign with the gateway's key, or ask the council for `wmall reserve overrule-funds`"),
    1020: ("unequal_transfer", "check the amounts; `wmall currency show` shows the exchange rates"),
    1100: ("no_rate", "the merchant runs `wmall exchange rate`"),
    1101: ("stale_rate", "`wmall points show` shows the merchant's rate and deposit"),
    1102: ("steep_rate_change", "change the rate in smaller steps, over several days"),
    1103: ("too_many_rate_changes", "try later"),
    1104: ("slippage", "`wmall exchange quote` shows the current result"),
    1105: ("trade_too_small", "trade a larger amount"),
    1106: ("currency_change_too_soon", "post the rate in its present currency, or wait for a day"),
    1107: ("daily_purchases", "buy less, or wait for the next UTC day; a larger deposit raises the limit"),
    1200: ("no_deposit", "the merchant runs `wmall settlement deposit`"),
    1201: ("empty_deposit", "`wmall points show` shows the merchant's rate and deposit"),
    1202: ("deposit_overdue", "the merchant runs `wmall settlement deposit`; `wmall points show` shows the shortfall"),
    1203: ("below_required_deposit", "deposit more, or withdraw less; the requirement changes only at the end of a settlement period, also after leaving"),
    1204: ("not_disputable", "`wmall settlement show` shows the statement's state"),
    1205: ("not_disputed", "check the merchant and the number of the statement"),
    1206: ("own_dispute", "ask another arbiter to rule"),
    1300: ("no_wmall", "the council runs `wmall equity create`"),
    1301: ("has_wmall", "`wmall equity show` shows it"),
    1302: ("not_listed", "the council runs `wmall equity list`"),
    1303: ("already_listed", "`wmall equity show` shows the date of the listing"),
    1304: ("no_dividend", "claim again after the next split of the income"),
    1305: ("committee_is_elected", "propose the draft of `wmall equity committee`"),
    1306: ("no_term", "elect one by proposing the draft of `wmall equity committee --term`"),
    1307: ("not_committee", "send the transaction from the foundation's account, with the committee's signatures"),
    1308: ("not_chair", "`wmall equity term` names the chair"),
    1309: ("above_chair_limit", "wait for the next UTC day, or have the committee sign the payment"),
    1310: ("beyond_term", "choose an earlier time; `wmall equity term` shows the end"),
    1311: ("term_ended", "ask the foundation's present committee for the payment"),
    1400: ("no_reward", "claim again after the period is paid"),
    1401: ("not_attestor", "sign with an attestor's key; the council appoints them with `wmall equity attestors`"),
    1402: ("wrong_period", "report again, on the period that ended last"),
    1403: ("bad_registration", "correct the node's clock, and register the disk again"),
    1500: ("not_traded", "choose another asset, or use `wmall market swap`"),
    1501: ("too_many_orders", "cancel one first"),
    1502: ("book_full", "improve the price or the validity; `wmall market book` shows the book"),
    1503: ("unknown_market_order", "`wmall market orders` lists the open orders"),
    1504: ("no_offer", "place an order on the market instead"),
    1505: ("offer_exhausted", "`wmall market treasury` shows what is left today"),
    1506: ("swap_not_signed", "send the draft to the other party, who runs `wmall chain draft sign`"),
    1507: ("order_is_firm", "cancel the order after the next auction"),
    1600: ("needs_proposal", "use `wmall gov propose`"),
    1601: ("no_association", "the council runs `wmall gov hand-over`"),
    1602: ("no_weight", "lock WMALL with `wmall gov lock`"),
    1603: ("stake_locked", "keep the stake locked, or run `wmall gov retire` first"),
    1604: ("bad_node", "create a new statement with `wmall gov ready`"),
    1605: ("already_candidate", "run `wmall gov retire`, and wait until the seat ends"),
    1606: ("not_candidate", "`wmall gov show` lists the candidates"),
    1607: ("too_many_candidates", "wait until a candidate retires"),
    1608: ("no_election", "`wmall gov show` has the date of the next one"),
    1609: ("roll_call_answered", "do nothing; the validator answers the next roll call by itself"),
    1610: ("too_many_proposals", "wait until a vote ends"),
    1611: ("proposal_not_open", "`wmall gov proposals` lists the proposals"),
    1612: ("no_seat", "sign with the key of a member that has a seat"),
    1613: ("proposal_cancelled", "propose it again"),
    1614: ("not_cancellable", "`wmall gov proposals` shows its stage"),
    1615: ("wrong_ballot", "use `wmall gov ballot` with a script, and `wmall gov vote` without"),
    1616: ("too_many_ballots", "propose it again with the built-in vote"),
    1617: ("no_certificate", "ask the issuer that `wmall gov classes` names"),
    1618: ("too_many_consumer_ballots", "cast a ballot that another consumer has cast, such as a single option"),
    1619: ("rival_elected", "propose the committee again, to replace the one in office"),
    1620: ("issuer_not_restored", "the council lifts the freeze, and the issuer registers its new key and certifies its voters again"),
    1700: ("no_shop", "the merchant runs `wmall mall open`"),
    1701: ("shop_closed", "the merchant can run `wmall mall open`"),
    1702: ("not_for_sale", "`wmall mall product` lists a product's SKUs; a merchant adds them with `wmall mall open` and `import`"),
    1703: ("out_of_stock", "`wmall mall product` shows the stock; another delivery method may have more"),
    1704: ("buyer_limit", "order fewer units"),
    1705: ("terms_changed", "`wmall mall product` shows the current stock and prices"),
    1706: ("unknown_order", "`wmall order ls` lists the orders"),
    1707: ("not_party", "sign with the key of the party whose turn it is; staff need the right `finance` to refund an order"),
    1708: ("wrong_state", "`wmall order show` shows the order's state and deadline"),
    1709: ("not_returnable", "`wmall order show` shows the order's lines and return periods"),
    1710: ("already_rated", "rate another product of the order"),
    1711: ("open_orders", "wait until the orders are closed; `wmall order ls` lists them"),
    1712: ("low_bid", "bid more"),
    1713: ("no_report", "choose a report that is on offer"),
    1714: ("sku_taken", "delist it first"),
    1715: ("unknown_delivery_method", "`wmall mall policy show` lists the shop's methods"),
    1716: ("unknown_location", "add it with `wmall mall policy location`; remove a location's delivery methods before the location"),
    1717: ("invalid_coupon", "check the code and its dates"),
    1718: ("coupon_used", "order without it"),
    1719: ("coupon_minimum", "add goods, or order without it"),
    1720: ("not_verified", "`wmall mall policy show` names the credential; docs/business/guides/buy.md has the steps"),
    1721: ("buyer_blocked", "ask the shop"),
    1722: ("not_customer", "`wmall mall customer ls` lists the customers"),
    1723: ("not_data_provider", "`wmall data report providers` lists those with prices; the council admits one with `wmall data report admit`"),
    1724: ("wrong_shop_currency", "`wmall mall shop` shows it; a foreign currency needs a client of release 0.4.0 or later"),
    1800: ("unknown_peer", "the council runs `wmall bridge connect`"),
    1801: ("not_certified", "check the other chain's configuration, and run `wmall bridge relay` again"),
    1802: ("transfer_done", "do nothing; another relay has finished the transfer"),
    1803: ("transfer_expired", "`wmall bridge relay` refunds the transfer"),
    1804: ("transfer_open", "run `wmall bridge relay`, or wait for the deadline"),
    1805: ("not_covered", "report this to both councils, because the other chain has issued too many vouchers"),
    1806: ("bridge_paused", "wait until the council runs `wmall bridge resume`"),
    1807: ("other_asset", "let the transfer expire, and have one council run `wmall bridge connect` again"),
    1900: ("no_reader_key", "it must run `wmall private register` first"),
    1901: ("unknown_record", "check the collection's name and the record's id"),
    1902: ("not_allowed", "sign with a key that has this right"),
    1903: ("name_taken", "choose another name"),
    2000: ("not_credential_issuer", "check the issuer's address"),
    2001: ("already_exists", "use the existing one, or choose another name"),
    2002: ("not_applied", "the holder runs `wmall credential apply`"),
    2003: ("purpose_closed", "check the purpose's owner and name"),
    2004: ("wrong_credential", "ask the purpose's issuer for this week's credential"),
    2005: ("not_enrolled", "run `wmall credential enrol`"),
    2006: ("already_voted", "do nothing; the first vote counts"),
    2100: ("hidden_not_enabled", "the issuer runs `wmall hidden enable`"),
    2101: ("unknown_note", "make the payment again, so that it uses the current notes"),
    2102: ("unbalanced", "build the payment with the SDK or `wmall hidden`"),
    2103: ("needs_auditor", "write a draft, which the auditor signs with `wmall hidden audit --sign`"),
    2104: ("pool_empty", "report this to the asset's issuer"),
    2200: ("not_guardian", "sign with a guardian's key, or ask the council for `wmall chain recovery decide`"),
    2201: ("no_key_request", "`wmall chain recovery show` lists the requests"),
    2300: ("bill_paid", "ask the cashier whether the bill is yours"),
    2301: ("bill_expired", "ask the cashier for a new code"),
    2302: ("bill_unpaid", "check the bill's reference, its --total, and whether it was paid --in-points"),
    2303: ("above_payment", "check the amount and the earlier refunds; if anything is left, refund it by giving `wmall order refund` --all, or `wmall points refund-bill` no amount"),
    2304: ("bill_cancelled", "ask the cashier for a new code"),
    2305: ("too_late_to_cancel", "refund the payment instead"),
    2306: ("shop_lacks_funds", "the merchant adds POINT to its account, or the shop refunds in cash"),
    2400: ("unknown_contract", "`wmall contract ls` lists the contracts"),
    2401: ("invalid_code", "build it as `wmall contract new` does; docs/business/design/contracts.md lists the rules"),
    2402: ("unknown_method", "`wmall contract show` lists its methods"),
    2403: ("contract_disabled", "ask the council for the reason"),
    2404: ("contract_rejected", "correct what the cause names, or ask the contract's owner"),
    2405: ("contract_trapped", "reproduce it with `wmall contract test`, or tell the contract's owner"),
    2406: ("over_limit", "raise the limit, up to 2,000,000, or check the contract for an endless loop"),
    2407: ("unwanted_funds", "call it without funds, or with the asset that it expects"),
    2408: ("not_script", "start from `wmall contract new --example ranked-choice`"),
    2409: ("script_not_approved", "propose the decision of `wmall contract approve`, or use the built-in vote"),
    2410: ("contract_not_till", "the merchant adds the contract's account with `wmall member staff set`"),
    2411: ("not_contract_owner", "sign with the key of the owner that `wmall contract show` names"),
    2412: ("contract_enabled", "the owner runs `wmall contract stop`"),
    2413: ("above_payments", "`wmall chain positions` lists the payments; the council decides on the rest with `wmall contract release`"),
    2500: ("no_evm_bridge", "`wmall evm status` shows the state; docs/business/guides/evm.md has the steps"),
    2501: ("evm_paused", "wait until `wmall evm status` shows it as open"),
    2502: ("not_evm_signer", "`wmall evm status` lists the signers"),
    2503: ("evm_limit", "change the amount, or wait for the next UTC day"),
    2504: ("weak_committee", "`wmall evm signer init` creates both keys of a signer"),
    2505: ("has_vault", "have the council admit a new gateway account for another vault"),
    2600: ("not_beneficiary", "`wmall equity show` lists the beneficiaries"),
    2601: ("has_referrer", "a referrer cannot be changed; `wmall growth account` shows it"),
    2602: ("own_invitation", "give the invitation to someone else"),
    2603: ("nothing_to_pay", "`wmall growth account` shows your rewards, and `wmall growth show` the funds"),
    2700: ("no_point_currency", "the council runs `wmall currency name`"),
    2701: ("unknown_currency", "`wmall currency show` lists the currencies; the council adds one with `wmall currency list`"),
    2702: ("stale_currency", "try again once the reporters have posted rates; `wmall currency show` shows their last reports"),
    2703: ("not_reporter", "the council appoints reporters with `wmall currency reporters`"),
    2704: ("outdated_report", "post the source's newest rates, and check the clock"),
    2705: ("day_reported", "post the next day's rates; until then the other reporters outweigh a mistake"),
    2706: ("retired_currency", "a shop chooses another currency with `wmall mall currency`, and a gateway passes its reserves on with `wmall reserve transfer`"),
}
