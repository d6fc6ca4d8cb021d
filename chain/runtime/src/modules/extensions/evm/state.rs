//! Tables and limits of the EVM module.

use super::address::EvmAddress;
use crate::modules::prelude::*;

/// Maximum number of attestations in one action.
///
/// It also limits how far signers can run ahead: they can attest only this many token burns,
/// counted from the first burn that is still unconfirmed.
pub const MAX_ATTESTATIONS: usize = 32;
/// The module account that holds the WMALL backing the token.
pub(super) const LOCKED_WMALL_ACCOUNT: &str = "locked";

/// The bridge, once the council has appointed a committee.
pub const BRIDGE: Table<(), Bridge> = Table::new(EVM_MODULE, "bridge");
/// All transfers to the EVM chain, by their transaction.
pub const TRANSFERS: Table<TransactionId, Outbound> = Table::new(EVM_MODULE, "transfers");
/// The token burns that the committee has confirmed, by the sequence number that the token contract
/// gave each burn.
pub const BURNS: Table<u64, Burn> = Table::new(EVM_MODULE, "burns");
/// The stablecoin vaults, by the member id of their gateway.
pub const VAULTS: Table<Position, Vault> = Table::new(EVM_MODULE, "vaults");
/// The id and the sender of each open transfer, by its number.
pub(super) const OPEN_TRANSFERS: Table<Position, (TransactionId, AccountId)> =
    Table::new(EVM_MODULE, "open");
/// The confirmed token burns whose WMALL has not been paid out in full. Maps a burn's number to the
/// time of its confirmation.
pub(super) const BURNS_AWAITING_RELEASE: Table<Position, u64> = Table::new(EVM_MODULE, "waiting");
pub(super) const COMMITTEE_VOTES: Table<Matter, Vec<Vote>> = Table::new(EVM_MODULE, "votes");
/// The time of each signer's and vault gateway's last report, and whether it was healthy.
pub(super) const HEALTH_REPORTS: Table<AccountId, (u64, bool)> = Table::new(EVM_MODULE, "reports");

/// Returns the quorum of a committee of this size: more than two thirds.
pub fn quorum(signers: usize) -> usize {
    (signers.saturating_mul(2) / 3).saturating_add(1)
}

/// The ERC-20 contract.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "EvmToken")]
pub struct Token {
    /// The EVM chain's id.
    pub evm_chain: u64,
    /// The contract's address.
    pub address: EvmAddress,
    /// The hash of the deployment transaction, which the first committee uses to verify the
    /// contract's code.
    #[serde(with = "Hexadecimal")]
    pub deployment: [u8; 32],
}

/// A member of the committee.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct Signatory {
    /// The account with which it attests.
    pub account: AccountId,
    /// The address of the key with which it signs for the token.
    pub address: EvmAddress,
}

/// A committee and its limits. The ledger and the token store the same mandate.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct Mandate {
    /// Its number, from 1.
    pub number: u64,
    /// The signers, in ascending order of their addresses.
    pub signers: Vec<Signatory>,
    /// The units that can move in each direction per UTC day.
    #[serde(with = "Decimal")]
    pub daily_limit: u64,
    /// The units of the smallest transfer.
    #[serde(with = "Decimal")]
    pub minimum: u64,
}

impl Mandate {
    /// Whether an account belongs to one of the signers.
    pub fn has(&self, account: &AccountId) -> bool {
        self.signers.iter().any(|signer| signer.account == *account)
    }
}

/// The ledger's side of the bridge. Amounts are in units of WMALL.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "EvmBridge")]
pub struct Bridge {
    /// The chain id in the signed messages. A successor chain keeps it.
    #[serde(with = "Hexadecimal")]
    pub ledger: [u8; 32],
    /// The token.
    pub token: Token,
    /// The committee in office.
    pub mandate: Option<Mandate>,
    /// The appointed committee, until a quorum of it attests that the token has accepted it.
    pub next: Option<Mandate>,
    /// The time of the last appointment, in milliseconds since the Unix epoch.
    pub appointed_ms: u64,
    /// The signer that has paused the bridge.
    pub paused_by: Option<AccountId>,
    /// The number of pauses so far.
    pub pauses: u64,
    /// Whether the council has stopped the bridge.
    pub is_halted: bool,
    /// The number of transfers so far.
    pub transfers: u64,
    /// The first burn that is not confirmed.
    pub next_burn: u64,
    /// The total amount of the transfers that are neither minted nor refunded yet.
    #[serde(with = "Decimal")]
    pub pending: u64,
    /// The sum of all confirmed mints, plus the WMALL donated with `Cover` to back tokens that were
    /// minted without a transfer.
    #[serde(with = "Decimal")]
    pub minted: u64,
    /// The total WMALL paid out for tokens that were burnt on the EVM chain.
    #[serde(with = "Decimal")]
    pub released: u64,
    /// The day that `sent_today` and `released_today` cover, counted from the Unix epoch.
    pub day: u64,
    /// The WMALL sent to the EVM chain on `day`, not counting transfers that were refunded.
    #[serde(with = "Decimal")]
    pub sent_today: u64,
    /// The WMALL paid out for burnt tokens on `day`.
    #[serde(with = "Decimal")]
    pub released_today: u64,
}

impl Bridge {
    /// Returns its state in words.
    pub fn state(&self) -> &'static str {
        match self {
            Self {
                is_halted: true, ..
            } => "halted",
            Self { mandate: None, .. } => "unconfirmed",
            Self {
                paused_by: Some(_), ..
            } => "paused",
            _ => "open",
        }
    }

    /// Returns the time until which the token accepts the next committee, in seconds since the Unix epoch.
    pub fn handover_deadline_s(&self) -> u64 {
        (self.appointed_ms / 1000).saturating_add(7 * SECONDS_PER_DAY)
    }

    /// Returns the WMALL that backs the token and the open transfers.
    pub fn locked(&self) -> u64 {
        self.minted
            .saturating_sub(self.released)
            .saturating_add(self.pending)
    }

    /// Returns the committee in office, unless the bridge is paused or halted.
    pub fn open_mandate(&self) -> Option<&Mandate> {
        self.mandate
            .as_ref()
            .filter(|_| self.paused_by.is_none() && !self.is_halted)
    }

    /// Returns the committee in office, and then the next one.
    pub fn mandates(&self) -> impl Iterator<Item = &Mandate> {
        self.mandate.iter().chain(&self.next)
    }
}

/// The state of a transfer to the EVM chain.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "EvmProgress")]
pub enum Progress {
    /// The WMALL is locked.
    Open,
    /// A finalized block has the mint.
    Minted,
    /// The tokens were still not minted in a finalized EVM block after the deadline, so the WMALL
    /// was returned to the sender.
    Refunded,
}

/// A transfer to the EVM chain. Transfers are public on that chain, so the record omits the sender.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "EvmTransfer")]
pub struct Outbound {
    /// The transaction that sent it.
    pub id: TransactionId,
    /// Its place among all transfers, from 0.
    pub number: u64,
    /// The recipient.
    pub to: EvmAddress,
    /// The units of WMALL.
    #[serde(with = "Decimal")]
    pub units: u64,
    /// The time at which it was sent, in milliseconds since the Unix epoch.
    pub sent_ms: u64,
    /// The latest time of an EVM block that can mint it, in seconds since the Unix epoch.
    pub deadline_s: u64,
    /// Its state.
    pub progress: Progress,
}

/// A burn of tokens on the EVM chain, for which an account on this ledger receives WMALL.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "EvmBurn")]
pub struct Burn {
    /// The recipient.
    pub to: AccountId,
    /// The units of WMALL.
    #[serde(with = "Decimal")]
    pub units: u64,
    /// The part that the recipient has received.
    #[serde(with = "Decimal")]
    pub released: u64,
}

/// A bridge signer's statement: either a fact that it saw in a finalized EVM block, or a signature
/// for the token contract. Only that contract verifies these signatures; the ledger just stores
/// them.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "EvmAttestation")]
#[non_exhaustive]
#[expect(missing_docs, reason = "the variants' descriptions cover their fields")]
pub enum Attestation {
    /// The signature that lets the token mint a transfer.
    Approve {
        transfer: TransactionId,
        #[serde(with = "Base64")]
        signature: Vec<u8>,
    },
    /// The transfer is minted.
    Minted { transfer: TransactionId },
    /// The transfer is not minted in this block, whose time is past the deadline.
    Expired {
        transfer: TransactionId,
        block: u64,
        time_s: u64,
    },
    /// Tokens were burnt.
    Burnt {
        number: u64,
        to: AccountId,
        #[serde(with = "Decimal")]
        units: u64,
    },
    /// The signature of an old or a new signer for the next committee.
    Endorse {
        #[serde(with = "Base64")]
        signature: Vec<u8>,
    },
    /// The token has accepted the next committee.
    Installed { token: Token, mandate: Mandate },
    /// A vote to end pause number `pause` of the ledger's side of the bridge. It carries the
    /// signature that unpauses the token contract.
    Resume {
        pause: u64,
        #[serde(with = "Base64")]
        signature: Vec<u8>,
    },
}

/// A question on which each signer has one vote.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "EvmMatter")]
#[non_exhaustive]
pub enum Matter {
    /// The signatures for a mint.
    Approval(TransactionId),
    /// Whether a transfer was minted or has expired.
    Outcome(TransactionId),
    /// The recipient and the amount of a burn.
    Burn(u64),
    /// The signatures for the next committee.
    Handover,
    /// Whether the token has accepted the next committee.
    Installation,
    /// The end of a pause.
    Resumption,
}

impl Attestation {
    /// Returns the question that the attestation answers.
    pub fn matter(&self) -> Matter {
        match *self {
            Self::Approve { transfer, .. } => Matter::Approval(transfer),
            Self::Minted { transfer } | Self::Expired { transfer, .. } => Matter::Outcome(transfer),
            Self::Burnt { number, .. } => Matter::Burn(number),
            Self::Endorse { .. } => Matter::Handover,
            Self::Installed { .. } => Matter::Installation,
            Self::Resume { .. } => Matter::Resumption,
        }
    }

    /// Returns the signature for the token, if there is one.
    pub fn signature(&self) -> Option<&[u8]> {
        match self {
            Self::Approve { signature, .. }
            | Self::Endorse { signature }
            | Self::Resume { signature, .. } => Some(signature),
            _ => None,
        }
    }

    /// Whether two attestations on the same matter agree. Any two expiries agree, because signers
    /// can observe an expiry in different blocks.
    pub fn agrees_with(&self, other: &Self) -> bool {
        self == other || matches!((self, other), (Self::Expired { .. }, Self::Expired { .. }))
    }
}

/// An attestation and its author.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "EvmVote")]
pub struct Vote {
    /// The signer's account.
    pub signer: AccountId,
    /// The number of the signer's committee when it voted. The signer votes again under a new
    /// committee, whose quorum can be smaller.
    pub committee: u64,
    /// Its latest attestation on the matter.
    pub attestation: Attestation,
}

/// The contract in which a payment gateway keeps its stablecoins.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "EvmVault")]
pub struct Vault {
    /// The gateway's account.
    pub gateway: AccountId,
    /// The gateway's member id.
    pub member: u32,
    /// The EVM chain's id.
    pub evm_chain: u64,
    /// The contract's address.
    pub address: EvmAddress,
    /// Its terms, as the gateway has stated them.
    pub quote: VaultQuote,
    /// The number of the first of the gateway's [payouts](crate::reserve::PAYOUTS) that the vault
    /// must pay. Those with lower numbers were recorded before the vault was opened.
    pub first_payout: u64,
}

/// A vault's stablecoin, price and minimum withdrawal. They are stored on the ledger so that
/// wallets can read them without an EVM node.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema,
)]
pub struct VaultQuote {
    /// The stablecoin.
    pub coin: EvmAddress,
    /// The price of one POINT in the stablecoin, as a fixed-point number with `decimals` decimal
    /// places.
    #[serde(with = "Decimal")]
    pub price: u64,
    /// The decimals of the price.
    pub decimals: u8,
    /// The smallest withdrawal when the vault was opened, in units of POINT.
    #[serde(with = "Decimal")]
    pub minimum: u64,
}
