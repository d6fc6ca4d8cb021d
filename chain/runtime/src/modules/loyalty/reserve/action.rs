//! Actions of the reserve module, and their descriptions.

use crate::currencies::Money;
use crate::modules::prelude::*;
use crate::point::describe_point_amount;

/// An action of the reserve module. `Attest` and `Withdraw` need a reference; for the basket it is optional.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "ReserveAction")]
#[non_exhaustive]
#[expect(missing_docs, reason = "the variants' descriptions cover their fields")]
pub enum Act {
    /// The council creates POINT, under this symbol.
    Open { symbol: String },
    /// The council lists a merchant's points in the basket, or changes their terms.
    List {
        merchant: AccountId,
        #[serde(with = "Decimal")]
        ceiling: u64,
        haircut_bps: u16,
    },
    /// A gateway has received money, and mints `units` of POINT for it.
    Attest {
        to: AccountId,
        #[serde(with = "Decimal")]
        units: u64,
        reference: String,
    },
    /// Asks a gateway to pay out `units` of POINT as money. The amount and a fee are held until it does.
    Withdraw {
        gateway: AccountId,
        #[serde(with = "Decimal")]
        units: u64,
        reference: String,
    },
    /// The gateway pays a withdrawal, which burns its amount.
    Pay {
        #[serde(with = "Decimal")]
        withdrawal: u64,
    },
    /// The gateway declines a withdrawal, which returns its amount and fee.
    Decline {
        #[serde(with = "Decimal")]
        withdrawal: u64,
    },
    /// Deposits `units` of points in the basket, for at least `limit` units of new POINT.
    Mint {
        merchant: AccountId,
        #[serde(with = "Decimal")]
        units: u64,
        #[serde(with = "Decimal")]
        limit: u64,
        reference: String,
    },
    /// Takes `units` of points out of the basket, for at most `limit` units of POINT.
    Redeem {
        merchant: AccountId,
        #[serde(with = "Decimal")]
        units: u64,
        #[serde(with = "Decimal")]
        limit: u64,
        reference: String,
    },
    /// Lowers a mistaken attestation to `units`, and burns the difference from its recipient. The gateway may do so for
    /// `reserve.correction_s`, and the recipient and the council at any time.
    Correct {
        gateway: AccountId,
        reference: String,
        #[serde(with = "Decimal")]
        units: u64,
    },
    /// The council records that a revoked gateway's money is now with another gateway.
    Move {
        from: AccountId,
        to: AccountId,
        #[serde(with = "Decimal")]
        units: u64,
    },
    /// Sells a defaulted merchant's points out of the reserve's basket. The merchant's deposit pays
    /// for them, and that POINT is burnt. Anyone may send this action.
    Liquidate { merchant: AccountId },
    /// The sender absorbs the loss from a merchant's default. Up to `units` of the sender's POINT
    /// are burnt, in place of the POINT that was minted against that merchant's points.
    WriteOff {
        merchant: AccountId,
        #[serde(with = "Decimal")]
        units: u64,
        reference: String,
    },
    /// A holder whose account is frozen cancels an open withdrawal, signing with its new key. The
    /// amount and the fee return to the holder.
    Cancel {
        gateway: AccountId,
        #[serde(with = "Decimal")]
        withdrawal: u64,
    },
    /// A gateway names its foreign currency, once, and states how much of it already backs its POINT.
    NameCurrency { held: Money },
    /// Like `Attest`, for a gateway with a foreign currency. It mints POINT at the currency's bid.
    AttestForeign {
        to: AccountId,
        money: Money,
        reference: String,
    },
    /// A gateway has added money of its own to its foreign funds.
    TopUp { money: Money, reference: String },
    /// A gateway takes money out of its foreign funds, as far as they exceed the POINT that they back.
    TakeSurplus { money: Money, reference: String },
    /// A gateway passes `units` of attested POINT to another gateway, with money of the same value.
    /// Both sign.
    Transfer {
        to: AccountId,
        #[serde(with = "Decimal")]
        units: u64,
        reference: String,
    },
    /// A gateway or the council corrects the gateway's foreign funds, even into a gap: when the books
    /// showed `recorded`, the gateway really had `held`. Payments since then still count.
    Restate {
        gateway: AccountId,
        recorded: Money,
        held: Money,
        reference: String,
    },
    /// Like `Transfer`, with the money that leaves the sender and reaches the recipient. A gateway
    /// that holds the currency of POINT has null. It needs no valid exchange rate.
    TransferFunds {
        to: AccountId,
        #[serde(with = "Decimal")]
        units: u64,
        sent: Option<Money>,
        received: Option<Money>,
        reference: String,
    },
    /// Asks a gateway to pay out an amount of its foreign currency, for at most `limit` units of POINT
    /// and the fee.
    WithdrawForeign {
        gateway: AccountId,
        money: Money,
        #[serde(with = "Decimal")]
        limit: u64,
        reference: String,
    },
    /// Like `Correct`, for an attestation in a foreign currency, which is lowered to `money`.
    CorrectForeign {
        gateway: AccountId,
        reference: String,
        money: Money,
    },
}

impl Act {
    /// Encodes the action as a transaction body.
    pub fn body(&self) -> Body {
        encode_action_body(RESERVE_MODULE, self)
    }

    /// Decodes a body if it is an action of this module.
    pub fn of(body: &Body) -> Option<Self> {
        decode_module_action(RESERVE_MODULE, body)
    }
}

fn describe_transfer(
    to: &AccountId,
    units: &u64,
    sent: Option<&Money>,
    received: Option<&Money>,
) -> Description {
    let amount = describe_point_amount(units);
    let [sent, received] = [sent, received].map(|money| money.map_or(amount.clone(), Part::from));

    say!(
        "[Move|Moved] reserves for {amount} to {to}: {sent} sent, and {received} received",
        amount,
        to,
        sent,
        received
    )
}

impl Action for Act {
    fn describe(&self, _: Option<&Receipt>) -> Description {
        match self {
            Self::Open { symbol } => say!("[Create|Created] the currency {symbol}", symbol),
            Self::List {
                merchant,
                ceiling,
                haircut_bps,
            } => say!(
                "[List|Listed] the points of {merchant} in the basket, with a ceiling of {ceiling} and a haircut \
                 of {haircut}",
                merchant,
                ceiling = describe_point_amount(ceiling),
                haircut = Part::Share(*haircut_bps)
            ),
            Self::Attest {
                to,
                units,
                reference,
            } => say!(
                "[Mint|Minted] {amount} for money from {to}",
                amount = describe_point_amount(units),
                to
            )
            .with_reference(reference),
            Self::Withdraw {
                gateway,
                units,
                reference,
            } => say!(
                "[Ask|Asked] {gateway} to pay out {amount} as money",
                gateway,
                amount = describe_point_amount(units)
            )
            .with_reference(reference),
            Self::Pay { withdrawal } => say!("[Pay|Paid] withdrawal {withdrawal}", withdrawal),
            Self::Cancel { withdrawal, .. } => {
                say!("[Cancel|Cancelled] withdrawal {withdrawal}", withdrawal)
            }
            Self::Decline { withdrawal } => {
                say!("[Decline|Declined] withdrawal {withdrawal}", withdrawal)
            }
            Self::Mint {
                merchant,
                units,
                reference,
                ..
            } => say!(
                "Put {amount} into the basket",
                amount = describe_merchant_points(merchant, units)
            )
            .with_reference(reference),
            Self::Redeem {
                merchant,
                units,
                reference,
                ..
            } => say!(
                "[Take|Took] {amount} out of the basket",
                amount = describe_merchant_points(merchant, units)
            )
            .with_reference(reference),
            Self::Correct {
                gateway,
                reference,
                units,
            } => say!(
                "[Lower|Lowered] the attestation {reference} of {gateway} to {amount}",
                reference,
                gateway,
                amount = describe_point_amount(units)
            ),
            Self::Move { from, to, units } => say!(
                "[Move|Moved] money for {amount} from {from} to {to}",
                amount = describe_point_amount(units),
                from,
                to
            ),
            Self::NameCurrency { held } => {
                say!("Set the gateway's currency, with funds of {held}", held)
            }
            Self::AttestForeign {
                to,
                money,
                reference,
            } => say!("[Mint|Minted] POINT for {money} from {to}", money, to)
                .with_reference(reference),
            Self::TopUp { money, reference } => {
                say!("[Add|Added] {money} to the gateway's funds", money).with_reference(reference)
            }
            Self::TakeSurplus { money, reference } => {
                say!("[Take|Took] {money} out of the gateway's funds", money)
                    .with_reference(reference)
            }
            Self::Transfer {
                to,
                units,
                reference,
            } => say!(
                "[Move|Moved] reserves for {amount} to {to}",
                amount = describe_point_amount(units),
                to
            )
            .with_reference(reference),
            Self::Restate {
                gateway,
                recorded,
                held,
                reference,
            } => say!(
                "[Correct|Corrected] the funds of {gateway} from {recorded} to {held}",
                gateway,
                recorded,
                held
            )
            .with_reference(reference),
            Self::TransferFunds {
                to,
                units,
                sent,
                received,
                reference,
            } => describe_transfer(to, units, sent.as_ref(), received.as_ref())
                .with_reference(reference),
            Self::WithdrawForeign {
                gateway,
                money,
                limit,
                reference,
            } => say!(
                "[Ask|Asked] {gateway} to pay out {money}, for at most {limit}",
                gateway,
                money,
                limit = describe_point_amount(limit)
            )
            .with_reference(reference),
            Self::CorrectForeign {
                gateway,
                reference,
                money,
            } => say!(
                "[Lower|Lowered] the attestation {reference} of {gateway} to {amount}",
                reference,
                gateway,
                amount = money
            ),
            Self::Liquidate { merchant } => {
                say!(
                    "[Liquidate|Liquidated] the basket's points of {merchant}",
                    merchant
                )
            }
            Self::WriteOff {
                merchant,
                units,
                reference,
            } => say!(
                "[Pay|Paid] up to {amount} to write off the points of {merchant}",
                amount = describe_point_amount(units),
                merchant
            )
            .with_reference(reference),
        }
    }

    fn named(self) -> Vec<AccountId> {
        match self {
            Self::List {
                merchant: account, ..
            }
            | Self::Attest { to: account, .. }
            | Self::Correct {
                gateway: account, ..
            }
            | Self::AttestForeign { to: account, .. }
            | Self::Transfer { to: account, .. }
            | Self::TransferFunds { to: account, .. }
            | Self::Restate {
                gateway: account, ..
            }
            | Self::WithdrawForeign {
                gateway: account, ..
            }
            | Self::CorrectForeign {
                gateway: account, ..
            }
            | Self::Move { to: account, .. }
            | Self::Cancel {
                gateway: account, ..
            }
            | Self::Liquidate { merchant: account }
            | Self::WriteOff {
                merchant: account, ..
            }
            | Self::Withdraw {
                gateway: account, ..
            }
            | Self::Mint {
                merchant: account, ..
            }
            | Self::Redeem {
                merchant: account, ..
            } => vec![account],
            Self::Open { .. }
            | Self::Pay { .. }
            | Self::Decline { .. }
            | Self::NameCurrency { .. }
            | Self::TopUp { .. }
            | Self::TakeSurplus { .. } => Vec::new(),
        }
    }

    /// Returns the most that the action can take from the sender. The actions carry no asset ids,
    /// so the same amount is returned whichever asset is asked about.
    ///
    /// For a withdrawal this includes the highest possible fee, which is 10% of the amount
    /// withdrawn.
    fn outgoing(&self, _: AssetId) -> u64 {
        match *self {
            Self::Withdraw { units, .. } | Self::WithdrawForeign { limit: units, .. } => {
                units.saturating_add(units.div_ceil(10))
            }
            Self::Mint { units, .. }
            | Self::WriteOff { units, .. }
            | Self::Redeem { limit: units, .. } => units,
            _ => 0,
        }
    }

    fn cosigner(&self) -> Option<AccountId> {
        match self {
            Self::Transfer { to, .. } | Self::TransferFunds { to, .. } => Some(*to),
            _ => None,
        }
    }

    fn electorate(&self) -> Option<Electorate> {
        matches!(
            self,
            Self::Open { .. }
                | Self::List { .. }
                | Self::Correct { .. }
                | Self::CorrectForeign { .. }
                | Self::Restate { .. }
                | Self::Move { .. }
        )
        .then_some(Electorate::Seats)
    }

    fn since(&self) -> u16 {
        match self {
            Self::Correct { .. }
            | Self::Move { .. }
            | Self::Liquidate { .. }
            | Self::WriteOff { .. } => 4,
            Self::Cancel { .. }
            | Self::NameCurrency { .. }
            | Self::AttestForeign { .. }
            | Self::TopUp { .. }
            | Self::TakeSurplus { .. }
            | Self::Transfer { .. } => 5,
            Self::Restate { .. }
            | Self::TransferFunds { .. }
            | Self::WithdrawForeign { .. }
            | Self::CorrectForeign { .. } => 6,
            _ => 0,
        }
    }

    fn is_exit(&self) -> bool {
        matches!(
            self,
            Self::Withdraw { .. } | Self::WithdrawForeign { .. } | Self::Cancel { .. }
        )
    }

    fn is_protective(&self) -> bool {
        matches!(self, Self::List { ceiling: 0, .. })
    }
}
