//! Classes of members, with their reserved seats and stakes. Needs protocol 5.

use super::parameters::STAKE;
use crate::members;
use crate::modules::prelude::*;
use crate::wmall::faulty;

/// The class of each member that is not an enterprise.
pub const CLASSES: Table<AccountId, MemberClass> = Table::new(GOV_MODULE, "classes");
/// The terms of each class that a decision has given any.
pub const CLASS_TERMS: Table<(), Vec<ClassTerms>> = Table::new(GOV_MODULE, "class-terms");

/// The kind of organisation that a member is.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
#[expect(missing_docs, reason = "the names say it all")]
pub enum MemberClass {
    #[default]
    Enterprise,
    NonProfit,
    Academic,
    Partner,
    Regulator,
    ConsumerRepresentative,
}

/// How the members of a class stand for election.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct ClassTerms {
    /// The class.
    pub class: MemberClass,
    /// The number of seats that go to its highest-ranked candidates, whatever their rank.
    pub reserved_seats: u8,
    /// A candidate's stake in units of WMALL, which may be 0. Null means `gov.stake`.
    #[serde(with = "MaybeDecimal")]
    pub stake: Option<u64>,
}

fn load_class_terms(context: &Context<'_, '_>) -> Vec<ClassTerms> {
    let stored = context
        .is_rule_active(Rule::MemberClasses)
        .then(|| context.get(&CLASS_TERMS, &()));
    stored.flatten().unwrap_or_default()
}

fn class_of(context: &Context<'_, '_>, member: &AccountId) -> MemberClass {
    context.get(&CLASSES, member).unwrap_or_default()
}

pub(super) fn set_class(
    context: &mut Context<'_, '_>,
    member: &AccountId,
    class: MemberClass,
) -> Outcome {
    members::require_member(context, member)?;
    if class == MemberClass::default() {
        context.delete(&CLASSES, member);
    } else {
        context.put(&CLASSES, member, &class);
    }
    Ok(())
}

pub(super) fn set_class_terms(context: &mut Context<'_, '_>, terms: ClassTerms) -> Outcome {
    let (_, max_stake) = STAKE.range;
    let is_affordable = terms.stake.is_none_or(|stake| stake <= max_stake);
    require(context, is_affordable, "a stake is at most 1000000 WMALL")?;

    let reserved =
        |all: &[ClassTerms]| sum_as_u128(all.iter().map(|one| one.reserved_seats.into()));
    let mut all = load_class_terms(context);
    let before = reserved(&all);
    all.retain(|known| known.class != terms.class);
    all.push(terms);

    // The validator set may have shrunk since the seats were reserved, so allow any step back.
    let max = faulty(context.seats().keys.len());
    let rule = format!(
        "the classes together can reserve only as many seats as validators may fail, which is now {max}"
    );
    require(context, reserved(&all) <= before.max(max as u128), &rule)?;

    context.put(&CLASS_TERMS, &(), &all);
    Ok(())
}

/// Returns the WMALL that a member must lock to stand for election.
pub(super) fn required_stake(context: &Context<'_, '_>, member: &AccountId) -> u64 {
    let all = load_class_terms(context);
    let own = all
        .iter()
        .find(|terms| terms.class == class_of(context, member));
    own.and_then(|terms| terms.stake)
        .unwrap_or_else(|| context.parameter(&STAKE))
}

/// Returns the items of the ranked members, with those that take a reserved seat first. Of `size`
/// seats, at most F are reserved.
pub(super) fn with_reserved_seats_first<T>(
    context: &Context<'_, '_>,
    ranked: impl Iterator<Item = (AccountId, T)>,
    size: usize,
) -> Vec<T> {
    let mut quotas = load_class_terms(context);
    let mut reserved = Vec::new();
    let mut others = Vec::new();

    for (member, item) in ranked {
        let quota = quotas
            .iter_mut()
            .find(|quota| quota.reserved_seats > 0 && quota.class == class_of(context, &member));
        match quota {
            Some(quota) if reserved.len() < faulty(size) => {
                quota.reserved_seats = quota.reserved_seats.saturating_sub(1);
                reserved.push(item);
            }
            _ => others.push(item),
        }
    }
    reserved.into_iter().chain(others).collect()
}
