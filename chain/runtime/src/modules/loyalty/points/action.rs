//! Actions of the points module, and their descriptions.

use super::state::{Change, Customer, Entry, MemberId};
use crate::modules::prelude::*;

/// An action of the points module. To give points away, transfer them like any asset.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "PointsAction")]
#[non_exhaustive]
#[expect(missing_docs, reason = "the variants' descriptions cover their fields")]
pub enum Act {
    /// A merchant creates its points. `fingerprint` identifies the secret that hashes its member numbers.
    Create {
        symbol: String,
        name: String,
        decimals: u8,
        #[serde(with = "Hexadecimal")]
        fingerprint: [u8; 32],
    },
    /// A merchant or its till records up to 256 entries: all of them, or none.
    Record {
        merchant: AccountId,
        entries: Vec<Entry>,
    },
    /// A customer spends points from a wallet on goods. The reference is required.
    Redeem {
        merchant: AccountId,
        #[serde(with = "Decimal")]
        units: u64,
        reference: String,
    },
    /// A merchant or its till offers to link a member number to a wallet.
    OfferLink {
        merchant: AccountId,
        member: MemberId,
        account: AccountId,
    },
    /// A customer accepts the merchant's offer to link a member number to its wallet. If the number
    /// is already linked, this only moves the number's points to the wallet.
    AcceptLink { merchant: AccountId },
    /// A customer moves points from a wallet back to its member number. The reference is optional.
    Return {
        merchant: AccountId,
        #[serde(with = "Decimal")]
        units: u64,
        reference: String,
    },
    /// A merchant keeps its new awards pending for this long. Until then, they can be reversed but not spent.
    SetPending { seconds: u32 },
    /// A merchant replaces its member secret, and moves up to 256 cards from their old ids to their new ones.
    Rekey {
        #[serde(with = "Hexadecimal")]
        fingerprint: [u8; 32],
        moves: Vec<(MemberId, MemberId)>,
    },
    /// A customer collects the `units` of points that a sale awarded to a voucher. A voucher is an
    /// account whose key is printed on the receipt, and that key must also sign the transaction.
    Claim {
        merchant: AccountId,
        sale: String,
        voucher: AccountId,
        #[serde(with = "Decimal")]
        units: u64,
    },
}

impl Act {
    /// Encodes the action as a transaction body.
    pub fn body(&self) -> Body {
        encode_action_body(POINTS_MODULE, self)
    }

    /// Decodes a body if it is an action of this module.
    pub fn of(body: &Body) -> Option<Self> {
        decode_module_action(POINTS_MODULE, body)
    }
}

fn describe_change(merchant: &AccountId, change: &Change) -> Description {
    let points = |units| describe_merchant_points(merchant, units);
    match change {
        Change::Award {
            customer: Customer::Account(to),
            units,
        } => {
            say!(
                "[Award|Awarded] {amount} to {to}",
                amount = points(units),
                to
            )
        }
        Change::Award { units, .. } => {
            say!(
                "[Award|Awarded] {amount} to a member number",
                amount = points(units)
            )
        }
        Change::Reverse {
            sale,
            units: Some(units),
        } => {
            say!(
                "[Take|Took] back {amount} of the sale {sale}",
                amount = points(units),
                sale
            )
        }
        Change::Reverse { sale, .. } => {
            say!(
                "[Take|Took] back the remaining points of the sale {sale}",
                sale
            )
        }
        Change::Deduct { units, .. } => {
            say!(
                "[Take|Took] back {amount} from a member number",
                amount = points(units)
            )
        }
        Change::Redeem { units, .. } => {
            say!(
                "[Redeem|Redeemed] {amount} of a member number",
                amount = points(units)
            )
        }
    }
}

impl Action for Act {
    fn describe(&self, _: Option<&Receipt>) -> Description {
        match self {
            Self::Create { symbol, name, .. } => {
                say!(
                    "[Create|Created] the points {symbol} ({name})",
                    symbol,
                    name
                )
            }
            Self::Record { merchant, entries } => match &entries[..] {
                [entry] => {
                    describe_change(merchant, &entry.change).with_reference(&entry.reference)
                }
                all => {
                    say!(
                        "[Record|Recorded] {count} till entries of {merchant}",
                        count = all.len(),
                        merchant
                    )
                }
            },
            Self::Redeem {
                merchant,
                units,
                reference,
            } => say!(
                "[Redeem|Redeemed] {amount} at {merchant}",
                amount = describe_merchant_points(merchant, units),
                merchant
            )
            .with_reference(reference),
            Self::OfferLink {
                merchant, account, ..
            } => {
                say!(
                    "[Offer|Offered] {account} a link to a membership of {merchant}",
                    account,
                    merchant
                )
            }
            Self::AcceptLink { merchant } => {
                say!("[Link|Linked] a membership of {merchant}", merchant)
            }
            Self::Return {
                merchant,
                units,
                reference,
            } => say!(
                "[Return|Returned] {amount} to a member number",
                amount = describe_merchant_points(merchant, units)
            )
            .with_reference(reference),
            Self::Claim { merchant, sale, .. } => {
                say!(
                    "[Collect|Collected] the points of receipt {sale} of {merchant}",
                    sale,
                    merchant
                )
            }
            Self::SetPending { seconds } => {
                say!(
                    "[Keep|Kept] new awards pending for {seconds} seconds",
                    seconds
                )
            }
            Self::Rekey { moves, .. } => {
                say!(
                    "[Move|Moved] {count} member numbers to a new secret",
                    count = moves.len()
                )
            }
        }
    }

    fn named(self) -> Vec<AccountId> {
        match self {
            Self::SetPending { .. } | Self::Rekey { .. } | Self::Create { .. } => Vec::new(),
            Self::Record { merchant, entries } => {
                let wallet = |entry: Entry| match entry.change {
                    Change::Award {
                        customer: Customer::Account(account),
                        ..
                    } => Some(account),
                    _ => None,
                };
                entries
                    .into_iter()
                    .filter_map(wallet)
                    .chain([merchant])
                    .collect()
            }
            Self::OfferLink {
                merchant, account, ..
            }
            | Self::Claim {
                merchant,
                voucher: account,
                ..
            } => {
                vec![merchant, account]
            }
            Self::Redeem { merchant, .. }
            | Self::AcceptLink { merchant }
            | Self::Return { merchant, .. } => {
                vec![merchant]
            }
        }
    }

    /// Returns the most that the action can take from the sender. The actions carry no asset id, so
    /// the same amount is returned whichever asset is asked about.
    fn outgoing(&self, _: AssetId) -> u64 {
        if let Self::Redeem { units, .. } | Self::Return { units, .. } = self {
            *units
        } else {
            0
        }
    }

    fn visibility(&self) -> Option<Visibility> {
        let Self::Record { merchant, entries } = self else {
            return None;
        };
        Some(Visibility {
            audience: Audience::Account(*merchant),
            is_batch: entries.len() > 1,
        })
    }

    fn cosigner(&self) -> Option<AccountId> {
        if let Self::Claim { voucher, .. } = self {
            Some(*voucher)
        } else {
            None
        }
    }

    fn since(&self) -> u16 {
        if matches!(
            self,
            Self::SetPending { .. } | Self::Rekey { .. } | Self::Claim { .. }
        ) {
            4
        } else {
            0
        }
    }

    fn is_exit(&self) -> bool {
        matches!(
            self,
            Self::Redeem { .. } | Self::Return { .. } | Self::AcceptLink { .. }
        )
    }
}
