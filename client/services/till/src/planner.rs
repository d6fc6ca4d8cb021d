//! Decides which ledger entries record a sale, given what the ledger already has.

use futures_util::{StreamExt, TryStreamExt, stream};
use serde_json::{Value, json};
use wmall_chain_api::{Bytes, MemberIds};
use wmall_chain_runtime::payments::MAX_REFERENCE;
use wmall_chain_runtime::points::{
    Change, Customer, Entry, MAX_ENTRIES, MemberId, Program, Recorded,
};
use wmall_client::{ChainClient, ChainError};
use wmall_ledger::json::Decimal;

use crate::sale::{Refund, Sale};

pub(crate) const CONCURRENT_READS: usize = 4;

/// Plans a merchant's entries. It needs no key. Internal and unstable.
#[doc(hidden)]
pub struct SalePlanner<'a> {
    chain: &'a ChainClient,
    program: Program,
}

/// A batch of sales whose members a device has hashed. Internal and unstable.
#[doc(hidden)]
#[derive(serde::Deserialize)]
pub struct DeviceBatch {
    sales: Vec<Sale<MemberIds>>,
    /// Whether the ledger has rejected the first plan with `entry_conflict`.
    after_conflict: bool,
    /// Whether to return each sale's [`SaleEffect`] instead of its entries.
    #[serde(default)]
    is_check: bool,
}

/// What recording a sale would do.
#[derive(serde::Serialize)]
pub(crate) struct SaleEffect {
    /// The most units of points that it would count against a daily limit.
    #[serde(with = "Decimal")]
    pub(crate) units: u64,
    /// Whether the ledger has another entry under one of its references.
    is_conflict: bool,
}

fn units_of(change: &Change) -> u64 {
    match change {
        Change::Award { units, .. } | Change::Deduct { units, .. } => *units,
        Change::Reverse { units, .. } => units.unwrap_or(0),
        _ => 0,
    }
}

/// Whether `entry` repeats `first`. The member's id may differ, because the merchant may have replaced
/// its secret since. Only the ledger can tell.
fn may_repeat(entry: &Entry, first: &Recorded) -> bool {
    let mut entry = entry.clone();
    match (&mut entry.change, first.customer) {
        (Change::Award { customer, .. }, earlier @ Customer::Member(_)) => *customer = earlier,
        (Change::Deduct { member, .. }, Customer::Member(earlier)) => *member = earlier,
        _ => {}
    }
    entry.content() == first.content
}

/// Returns `reference#suffix`, the reference for an additional entry about a sale. `reference` is
/// hashed if the result would be too long.
pub(crate) fn derived_reference(reference: &str, suffix: &str) -> String {
    let fits = reference.len() + suffix.len() < MAX_REFERENCE;
    if fits {
        format!("{reference}#{suffix}")
    } else {
        format!("{}#{suffix}", blake3::hash(reference.as_bytes()))
    }
}

pub(crate) fn award_or_deduct(member: MemberId, units: u64, is_negative: bool) -> Change {
    if is_negative {
        Change::Deduct { member, units }
    } else {
        Change::Award {
            customer: Customer::Member(member),
            units,
        }
    }
}

/// Whether `first` is the plain award or deduction of a sale, under any spelling of its member.
fn is_plain_entry_of(first: &Recorded, sale: &Sale<MemberIds>, units: u64) -> bool {
    let Customer::Member(member) = first.customer else {
        return false;
    };
    let is_same_member = match sale.member {
        Some(MemberIds::Canonical(id)) => id == member,
        Some(MemberIds::Respelled { typed, canonical }) => [typed, canonical].contains(&member),
        None => false,
    };

    let entry = Entry {
        reference: String::new(),
        change: award_or_deduct(member, units, sale.points < 0),
    };
    is_same_member && entry.content() == first.content
}

impl<'a> SalePlanner<'a> {
    pub fn new(chain: &'a ChainClient, program: Program) -> Self {
        Self { chain, program }
    }

    pub(crate) fn points_to_base_units(&self, points: u64) -> u64 {
        points.saturating_mul(10u64.saturating_pow(self.program.decimals.into()))
    }

    async fn recorded_entry(&self, reference: &str) -> Result<Option<Recorded>, ChainError> {
        self.chain
            .till_entry(&self.program.merchant, reference)
            .await
    }

    /// Returns the reference for a receipt's award and, if the award is recorded, the units that
    /// can still be reversed. The award gets a derived reference if another entry, such as a
    /// redemption, has taken the receipt's own reference.
    async fn award_reference_and_reversible_units(
        &self,
        receipt: &str,
    ) -> Result<(String, Option<u64>), ChainError> {
        match self.recorded_entry(receipt).await? {
            // Only an award is reversible.
            Some(first) if first.reversible.is_none() => {
                let other = derived_reference(receipt, "earned");
                let left = self
                    .recorded_entry(&other)
                    .await?
                    .and_then(|first| first.reversible);
                Ok((other, left))
            }
            first => Ok((receipt.into(), first.and_then(|award| award.reversible))),
        }
    }

    /// Returns the ledger entries that record a sale or a refund. Returns `None` to skip a refund
    /// whose sale is already recorded with a refunded total, which may include it.
    async fn plan_entries(&self, sale: &Sale<MemberIds>) -> Result<Option<Vec<Entry>>, ChainError> {
        let member = match sale.member {
            Some(ids) => Some(self.chain.card_id(self.program.asset, ids).await?),
            None => None,
        };
        let units = self.points_to_base_units(sale.points.unsigned_abs());
        let plain_entries = |reference: &str| {
            let member = member.filter(|_| units > 0);
            Vec::from_iter(member.map(|member| Entry {
                reference: reference.into(),
                change: award_or_deduct(member, units, sale.points < 0),
            }))
        };
        let Some(refund) = &sale.refund else {
            return Ok(Some(plain_entries(&sale.reference)));
        };

        let first_total = derived_reference(sale.sale_reference(), "refunded");
        let has_totals = self.recorded_entry(&first_total).await?.is_some();
        let (award, left) = self
            .award_reference_and_reversible_units(sale.sale_reference())
            .await?;
        let reverse = |reference, units| Entry {
            reference,
            change: Change::Reverse {
                sale: award.clone(),
                units: Some(units),
            },
        };

        Ok(Some(match refund {
            Refund::Leaves(kept) => {
                let mut entries = if left.is_none() {
                    plain_entries(&award)
                } else {
                    Vec::new()
                };
                let left = left.unwrap_or(units);
                // Derive the reversal's reference from the state that was just read. Two concurrent
                // writers then choose the same reference, and the ledger applies only one reversal.
                let reference = if has_totals {
                    derived_reference(&sale.reference, &format!("refunded-from-{left}"))
                } else {
                    first_total
                };

                let excess = left.saturating_sub(self.points_to_base_units(*kept));
                entries.extend((excess > 0).then(|| reverse(reference, excess)));
                entries
            }
            Refund::Of { .. } if has_totals && left > Some(0) => return Ok(None),
            // There is nothing to reverse. Either a refunded total has already taken back all the
            // points, or the buyer was not a member and earned none.
            Refund::Of { .. } if has_totals || left.is_none() && sale.member.is_none() => {
                Vec::new()
            }
            Refund::Of { sale: None, .. } if left.is_none() => plain_entries(&sale.reference),
            Refund::Of { ordinal, .. } => match self.recorded_entry(&sale.reference).await? {
                // An earlier import, which did not know the sale, has already recorded this refund
                // as a plain deduction.
                Some(first) if is_plain_entry_of(&first, sale, units) => Vec::new(),
                _ => vec![reverse(
                    derived_reference(&sale.reference, &format!("refund{}-{ordinal}", sale.points)),
                    units,
                )],
            },
        }))
    }

    /// Returns the entries of each sale, or `None` for a refund that is skipped.
    pub(crate) async fn plan_batch(
        &self,
        sales: &[Sale<MemberIds>],
    ) -> Result<Vec<Option<Vec<Entry>>>, ChainError> {
        let plans = Vec::from_iter(sales.iter().map(|sale| self.plan_entries(sale)));
        stream::iter(plans)
            .buffered(CONCURRENT_READS)
            .try_collect()
            .await
    }

    /// Returns a second plan for entries that conflict with the ledger, if there is one. Another kind
    /// of entry may have taken an award's reference, or the member may have had another spelling.
    pub(crate) async fn resolve_conflict(
        &self,
        sale: &Sale<MemberIds>,
        entries: &[Entry],
    ) -> Result<Option<Vec<Entry>>, ChainError> {
        let [rejected] = entries else {
            return Ok(None);
        };
        let mut entry = rejected.clone();
        if let Change::Award { .. } = entry.change {
            (entry.reference, _) = self
                .award_reference_and_reversible_units(&entry.reference)
                .await?;
        }

        let units = self.points_to_base_units(sale.points.unsigned_abs());
        if let Some(first) = self.recorded_entry(&entry.reference).await?
            && let Customer::Member(member) = first.customer
            && is_plain_entry_of(&first, sale, units)
        {
            entry.change = award_or_deduct(member, units, sale.points < 0);
        }

        Ok((entry != *rejected).then(|| vec![entry]))
    }

    async fn effect_of_entries(&self, entries: &[Entry]) -> Result<SaleEffect, ChainError> {
        let mut effect = SaleEffect {
            units: 0,
            is_conflict: false,
        };

        for entry in entries {
            match self.recorded_entry(&entry.reference).await? {
                Some(first) => effect.is_conflict |= !may_repeat(entry, &first),
                None => effect.units = effect.units.saturating_add(units_of(&entry.change)),
            }
        }
        Ok(effect)
    }

    async fn effect_of_sale(&self, sale: &Sale<MemberIds>) -> Result<SaleEffect, ChainError> {
        let entries = self.plan_entries(sale).await?.unwrap_or_default();
        let mut effect = self.effect_of_entries(&entries).await?;

        if effect.is_conflict
            && let Some(second) = self.resolve_conflict(sale, &entries).await?
        {
            effect = self.effect_of_entries(&second).await?;
        }
        // A refund without a member takes points back once its sale, earlier in the file, is recorded.
        if sale.member.is_none() && entries.is_empty() {
            effect.units = self.points_to_base_units(sale.points.unsigned_abs());
        }
        Ok(effect)
    }

    /// Returns what each sale would do. Nothing is recorded.
    pub(crate) async fn check_batch(
        &self,
        sales: &[Sale<MemberIds>],
    ) -> Result<Vec<SaleEffect>, ChainError> {
        let effects = Vec::from_iter(sales.iter().map(|sale| self.effect_of_sale(sale)));
        stream::iter(effects)
            .buffered(CONCURRENT_READS)
            .try_collect()
            .await
    }

    /// Returns the encoded entries of each sale. Null stands for a skipped refund, or for a conflict
    /// that cannot be resolved.
    pub async fn plan_for_device(&self, batch: &DeviceBatch) -> Result<Value, ChainError> {
        let sales = &batch.sales[..batch.sales.len().min(MAX_ENTRIES)];
        if batch.is_check {
            return Ok(json!(self.check_batch(sales).await?));
        }

        let mut encoded = Vec::new();
        for (sale, plan) in sales.iter().zip(self.plan_batch(sales).await?) {
            let plan = match plan {
                Some(entries) if batch.after_conflict => {
                    self.resolve_conflict(sale, &entries).await?
                }
                plan => plan,
            };
            encoded.push(plan.map(|entries| Bytes(wmall_ledger::encode(&entries))));
        }

        Ok(json!(encoded))
    }
}
