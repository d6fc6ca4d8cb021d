//! Actions of the channels module, and their descriptions.

use wmall_ledger::json::HexadecimalList;

use super::state::Transfer;
use crate::modules::prelude::*;

/// The module's name, which is the topic of its events.
pub(super) const MODULE_NAME: &str = "channels";

/// This chain's role in a bridge: it either locks its own asset, or issues vouchers for the peer
/// chain's asset.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[expect(missing_docs, reason = "the variants' descriptions cover their fields")]
pub enum Side {
    /// This chain locks its own `asset`.
    Lock { asset: AssetId },
    /// This chain issues vouchers, as a new asset.
    Vouchers { symbol: String, decimals: u8 },
    /// Like `Vouchers`, but the vouchers stand for one specific asset of the peer chain, `of`. Only
    /// transfers that lock that asset are accepted. Both chains need protocol 4.
    BoundVouchers {
        of: AssetId,
        symbol: String,
        decimals: u8,
    },
}

/// An action of the channels module. A `proof` is the encoding of a certified checkpoint of the peer, followed by a
/// proof of one key of its state.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "ChannelsAction")]
#[non_exhaustive]
#[expect(missing_docs, reason = "the variants' descriptions cover their fields")]
pub enum Act {
    /// The council connects the chain `peer`. This chain then trusts `validators` as the peer's
    /// validator set in `epoch`.
    Connect {
        #[serde(with = "Hexadecimal")]
        peer: [u8; 32],
        epoch: u64,
        #[serde(with = "HexadecimalList")]
        validators: Vec<PublicKey>,
        side: Side,
    },
    /// Moves on to the peer's next validators, with the certified `checkpoint` that ends its epoch.
    Follow {
        #[serde(with = "Hexadecimal")]
        peer: [u8; 32],
        #[serde(with = "Base64")]
        checkpoint: Vec<u8>,
    },
    /// Locks or burns `units` of the sender. The transfer can be claimed for `to` on the peer
    /// within `timeout_ms`.
    Send {
        #[serde(with = "Hexadecimal")]
        peer: [u8; 32],
        to: AccountId,
        #[serde(with = "Decimal")]
        units: u64,
        timeout_ms: u64,
        reference: String,
    },
    /// Pays out the peer's transfer `id`, with a proof of its entry in the peer's outbox.
    Claim {
        #[serde(with = "Hexadecimal")]
        peer: [u8; 32],
        #[serde(with = "Decimal")]
        id: u64,
        #[serde(with = "Base64")]
        proof: Vec<u8>,
    },
    /// Closes this chain's transfer `id`, with a proof of whether the peer has claimed it. An unclaimed one is refunded.
    Settle {
        #[serde(with = "Decimal")]
        id: u64,
        #[serde(with = "Base64")]
        proof: Vec<u8>,
    },
    /// The council pauses or resumes all transfers over a bridge.
    Pause {
        #[serde(with = "Hexadecimal")]
        peer: [u8; 32],
        paused: bool,
    },
    /// The council points a bridge at the peer's successor, whose first validators are given. Funds and transfers carry over.
    Repoint {
        #[serde(with = "Hexadecimal")]
        peer: [u8; 32],
        #[serde(with = "Hexadecimal")]
        successor: [u8; 32],
        #[serde(with = "HexadecimalList")]
        validators: Vec<PublicKey>,
    },
}

impl Act {
    /// Encodes the action as a transaction body.
    pub fn body(&self) -> Body {
        encode_action_body(CHANNELS_MODULE, self)
    }
}

#[derive(Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "ChannelsEvent")]
pub(crate) enum Event {
    /// A transfer has left this chain.
    Sent(Transfer),
    /// A transfer has arrived on this chain.
    Claimed(Transfer),
    /// The peer has paid a transfer.
    Delivered(Transfer),
    /// A transfer has expired, and was refunded.
    Refunded(Transfer),
}

impl Action for Act {
    fn describe(&self, _: Option<&Receipt>) -> Description {
        match self {
            Self::Connect { peer, epoch, validators, side } => match side {
                Side::Lock { asset } => {
                    say!("[Open|Opened] a bridge that locks {asset} for chain {peer}", asset, peer)
                }
                Side::Vouchers { symbol, decimals } => say!(
                    "[Open|Opened] a bridge that issues the vouchers {symbol} for chain {peer}",
                    symbol,
                    peer
                )
                .note("decimals", decimals),
                Side::BoundVouchers { of, symbol, decimals } => say!(
                    "[Open|Opened] a bridge that issues the vouchers {symbol} for asset {of} of chain {peer}",
                    symbol,
                    of = of.0,
                    peer
                )
                .note("decimals", decimals),
            }
            .note("epoch", epoch)
            .note("validators", Part::from_public_keys(validators)),
            Self::Follow { peer, .. } => say!("[Follow|Followed] the next validators of chain {peer}", peer),
            Self::Send { peer, to, units, reference, .. } => {
                say!("[Send|Sent] {units} units to {to} on chain {peer}", units, to, peer)
                    .with_reference(reference)
            }
            Self::Claim { peer, id, .. } => say!("[Claim|Claimed] transfer {id} of chain {peer}", id, peer),
            Self::Settle { id, .. } => say!("[Settle|Settled] transfer {id}", id),
            Self::Pause { peer, paused: true } => say!("[Pause|Paused] the bridge to chain {peer}", peer),
            Self::Pause { peer, .. } => say!("[Resume|Resumed] the bridge to chain {peer}", peer),
            Self::Repoint { peer, successor, validators } => say!(
                "[Point|Pointed] the bridge to chain {peer} at its successor {successor}",
                peer,
                successor
            )
            .note("validators", Part::from_public_keys(validators)),
        }
    }

    /// Claiming and settling count as follow-ups to an earlier transfer. They cannot be repeated,
    /// because each transfer is claimed once and settled once.
    fn is_follow_up(&self) -> bool {
        matches!(self, Self::Claim { .. } | Self::Settle { .. })
    }

    fn electorate(&self) -> Option<Electorate> {
        matches!(
            self,
            Self::Connect { .. } | Self::Pause { .. } | Self::Repoint { .. }
        )
        .then_some(Electorate::Seats)
    }

    /// Returns the most that the action can take from the sender. The action carries no asset id,
    /// so the same amount is returned whichever asset is asked about.
    fn outgoing(&self, _: AssetId) -> u64 {
        if let Self::Send { units, .. } = self {
            *units
        } else {
            0
        }
    }

    fn since(&self) -> u16 {
        if matches!(
            self,
            Self::Pause { .. }
                | Self::Repoint { .. }
                | Self::Connect {
                    side: Side::BoundVouchers { .. },
                    ..
                }
        ) {
            4
        } else {
            0
        }
    }

    fn is_protective(&self) -> bool {
        matches!(self, Self::Pause { paused: true, .. })
    }

    fn is_exit(&self) -> bool {
        matches!(self, Self::Send { .. })
    }

    fn remote_payee(&self) -> Option<AccountId> {
        if let Self::Send { to, .. } = self {
            Some(*to)
        } else {
            None
        }
    }

    fn is_appointed_duty(&self) -> bool {
        matches!(self, Self::Follow { .. })
    }
}
