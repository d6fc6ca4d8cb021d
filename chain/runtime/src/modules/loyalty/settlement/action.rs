//! Actions of the settlement module, and their descriptions.

use crate::modules::prelude::*;
use crate::point::describe_point_amount;

/// An action of the settlement module. Amounts are in units of POINT, and references are optional.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "SettlementAction")]
#[non_exhaustive]
#[expect(missing_docs, reason = "the variants' descriptions cover their fields")]
pub enum Act {
    /// Pays from the sender's account into a merchant's deposit. The payment that opens the deposit
    /// must be at least its required balance.
    Deposit {
        merchant: AccountId,
        #[serde(with = "Decimal")]
        units: u64,
        reference: String,
    },
    /// Pays POINT from a deposit back to its merchant. Only the part above what the deposit must
    /// keep can be withdrawn.
    Withdraw {
        merchant: AccountId,
        #[serde(with = "Decimal")]
        units: u64,
        reference: String,
    },
    /// Objects to a closed statement, which postpones its payment.
    Dispute {
        merchant: AccountId,
        period: u32,
        reason: String,
    },
    /// An arbiter refunds part of a disputed statement's fee, or nothing. The statement is then paid.
    Rule {
        merchant: AccountId,
        period: u32,
        #[serde(with = "Decimal")]
        refund: u64,
        reason: String,
    },
}

impl Act {
    /// Encodes the action as a transaction body.
    pub fn body(&self) -> Body {
        encode_action_body(SETTLEMENT_MODULE, self)
    }
}

impl Action for Act {
    fn describe(&self, _: Option<&Receipt>) -> Description {
        match self {
            Self::Deposit {
                merchant,
                units,
                reference,
            } => say!(
                "[Pay|Paid] {amount} into the deposit of {merchant}",
                amount = describe_point_amount(units),
                merchant
            )
            .with_reference(reference),
            Self::Withdraw {
                merchant,
                units,
                reference,
            } => {
                let amount = describe_point_amount(units);
                say!(
                    "[Withdraw|Withdrew] {amount} from the deposit of {merchant}",
                    amount,
                    merchant
                )
                .with_reference(reference)
            }
            Self::Dispute {
                merchant,
                period,
                reason,
            } => say!(
                "[Dispute|Disputed] statement {period} of {merchant}",
                period,
                merchant
            )
            .note("reason", reason),
            Self::Rule {
                merchant,
                period,
                refund,
                reason,
            } => say!(
                "[Rule|Ruled] on statement {period} of {merchant}, with a refund of {refund}",
                period,
                merchant,
                refund = describe_point_amount(refund)
            )
            .note("reason", reason),
        }
    }

    fn named(self) -> Vec<AccountId> {
        let (Self::Deposit { merchant, .. }
        | Self::Withdraw { merchant, .. }
        | Self::Dispute { merchant, .. }
        | Self::Rule { merchant, .. }) = self;
        vec![merchant]
    }

    /// Returns the most that the action can take from the sender. The action carries no asset id,
    /// so the same amount is returned whichever asset is asked about.
    fn outgoing(&self, _: AssetId) -> u64 {
        if let Self::Deposit { units, .. } = self {
            *units
        } else {
            0
        }
    }

    fn is_exit(&self) -> bool {
        matches!(self, Self::Withdraw { .. } | Self::Deposit { .. })
    }
}
