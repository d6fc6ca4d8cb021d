//! Chooses and raises the fees of an EIP-1559 transaction. All amounts are in wei per unit of gas.

pub(crate) const WEI_PER_GWEI: u128 = 1_000_000_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Fees {
    /// What the block's producer gets on top of the base fee.
    pub(crate) tip: u128,
    /// The most that is paid, including the base fee and the tip.
    pub(crate) max_fee: u128,
}

impl Fees {
    /// Returns the fees of a new transaction. They leave room below `limits`, which a stuck
    /// transaction needs to be replaced.
    pub(crate) fn initial(base_fee: u128, suggested_tip: u128, limits: Self) -> Self {
        let room = limits.max_fee.saturating_sub(base_fee);
        let tip = suggested_tip.min(limits.tip * 2 / 3).min(room / 2);

        // Allow for the base fee to double.
        let margin = base_fee.min((room - tip) / 2);
        Self {
            tip,
            max_fee: base_fee + margin + tip,
        }
    }

    /// Returns the fees of a replacement. Nodes require both fees to rise by 10%, so this returns
    /// `None` if the limits leave no room for that.
    pub(crate) fn raised(self, base_fee: u128, limits: Self) -> Option<Self> {
        let raise = |fee: u128| fee + fee / 4 + 1;
        let is_enough = |new: u128, old: u128| new > old + old / 10;
        let max_tip = limits.tip.min(limits.max_fee);
        let tip = raise(self.tip).min(max_tip);

        // A version whose tip cannot be raised again must outlast any base fee within the limit.
        let max_fee = if is_enough(max_tip, tip) {
            raise(self.max_fee)
                .max(2 * base_fee + tip)
                .min(limits.max_fee)
        } else {
            limits.max_fee
        };

        (is_enough(tip, self.tip) && is_enough(max_fee, self.max_fee))
            .then_some(Self { tip, max_fee })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fees_stay_within_both_limits_and_can_be_raised() {
        let limits = Fees {
            tip: 50,
            max_fee: 200,
        };

        for base_fee in 0..=limits.max_fee {
            for suggested_tip in [0, 1, 30, 1000, u128::MAX] {
                let first = Fees::initial(base_fee, suggested_tip, limits);
                let versions = Vec::from_iter(std::iter::successors(Some(first), |fees| {
                    fees.raised(base_fee, limits)
                }));

                assert!(versions.len() > 1 || base_fee > 100, "{versions:?}");
                assert!(versions[versions.len() - 1].max_fee > 180, "{versions:?}");
                for Fees { tip, max_fee } in versions {
                    assert!(tip <= limits.tip.min(max_fee));
                    assert!((base_fee..=limits.max_fee).contains(&max_fee));
                }
            }
        }
    }
}
