//! Tables and stored types of the channels module.

use crate::modules::prelude::*;

/// The connected chains, by chain id.
pub const PEERS: Table<[u8; 32], Peer> = Table::new(CHANNELS_MODULE, "peers");
/// The transfers that this chain has sent and not settled, by id.
pub const OUTBOX: Table<Position, Transfer> = Table::new(CHANNELS_MODULE, "outbox");
/// The transfers that this chain has paid out, by their chain and id.
pub const CLAIMED: Table<([u8; 32], u64), ()> = Table::new(CHANNELS_MODULE, "claimed");
pub(super) const PEER_IDS: Table<(), Vec<[u8; 32]>> = Table::new(CHANNELS_MODULE, "peer-ids");
pub(super) const NEXT_TRANSFER_ID: Table<(), u64> = Table::new(CHANNELS_MODULE, "next-id");
/// The account that holds locked units, and issues vouchers.
pub(super) const LOCKED_FUNDS_ACCOUNT: &str = "locked";

/// A connected chain.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "BridgePeer")]
pub struct Peer {
    /// Its chain id.
    #[serde(with = "Hexadecimal")]
    pub chain: [u8; 32],
    /// The epoch whose certificates are accepted.
    pub epoch: u64,
    /// That epoch's validators.
    #[serde(skip)]
    pub validators: Vec<PublicKey>,
    /// The asset on this chain.
    pub asset: AssetId,
    /// Whether `asset` is a voucher for an asset of the peer.
    pub is_voucher: bool,
    /// Units that are locked for the peer. The peer can never release more than this.
    #[serde(with = "Decimal")]
    pub locked: u64,
}

/// A transfer to another chain.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "BridgeTransfer")]
pub struct Transfer {
    /// Its number on the chain that sent it.
    #[serde(with = "Decimal")]
    pub id: u64,
    /// The chain that pays it out.
    #[serde(with = "Hexadecimal")]
    pub peer: [u8; 32],
    /// The sender, who gets any refund.
    pub from: AccountId,
    /// The recipient.
    pub to: AccountId,
    /// The amount.
    #[serde(with = "Decimal")]
    pub units: u64,
    /// Whether vouchers were burned for it.
    pub is_return: bool,
    /// The peer's last block time at which it can be claimed, in milliseconds since the Unix epoch.
    pub deadline_ms: u64,
}

/// The identity and status of each bridge, stored under every chain id that its peer has had. A
/// bridge connected before protocol 4 may have no entry.
pub const LINKS: Table<[u8; 32], Link> = Table::new(CHANNELS_MODULE, "links");
/// A copy of each transfer in [`OUTBOX`] that locks an asset, together with the asset's id, so that
/// the peer can verify which asset was locked. Needs protocol 4.
pub const BOUND_OUTBOX: Table<Position, (Transfer, AssetId)> =
    Table::new(CHANNELS_MODULE, "bound-outbox");

/// The identity and status of a bridge, which survive when either chain continues as a successor.
/// Both sides keep using the ids under which they connected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct Link {
    /// The peer's id in [`PEERS`] and in transfers.
    #[serde(with = "Hexadecimal")]
    pub peer: [u8; 32],
    /// The id under which the peer knows this chain.
    #[serde(with = "Hexadecimal")]
    pub own: [u8; 32],
    /// The peer's current id.
    #[serde(with = "Hexadecimal")]
    pub trusted: [u8; 32],
    /// The peer's asset that this chain's vouchers stand for.
    pub bound: Option<AssetId>,
    /// Whether the council has paused the bridge.
    pub is_paused: bool,
}

impl Link {
    /// Creates the default link between two chains, which applies to a bridge without an entry in
    /// `LINKS`.
    pub fn new(own: [u8; 32], peer: [u8; 32]) -> Self {
        Self {
            peer,
            own,
            trusted: peer,
            bound: None,
            is_paused: false,
        }
    }
}
