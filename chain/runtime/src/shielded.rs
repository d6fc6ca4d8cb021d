//! The shielded module: notes whose amounts are hidden in Pedersen commitments. Their owners are public.
//!
//! One action spends notes and creates notes, and may move a public amount into or out of the asset's pool. The
//! commitments must balance, and a range proof shows that no new amount is negative. The pool's total is public, so even
//! a broken proof cannot take out more than was put in.

use std::ops::RangeInclusive;

use bincode::{Decode, Encode};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use wmall_ledger::json::{Base64, Decimal, Hexadecimal};
use wmall_ledger::{
    ASSET_TERMS, AccountId, AssetId, Body, Context, FROZEN, Fault, Position, Reader, StateError, Table,
    council, encode, pot,
};
use wmall_proofs::Binding;
use wmall_proofs::amount::{self, MAX_COMMITMENTS, RangeClaim};

use crate::audience::Audience;
use crate::codes::{Code, Failure};
use crate::module::{Module, NoDue, NoSection, all, body, page, require};
use crate::payments::once;
use crate::point::{PAGE, POINT, add, balance};
use crate::private::{NO_READER, READERS};
use crate::proof::Claim;
use crate::wmall::Electorate;

/// The pools of the assets that allow hidden amounts, by asset id.
pub const POOLS: Table<Position, Pool> = Table::new(Shielded::NUMBER, "pools");
/// The unspent notes, at [`note_position`].
pub const NOTES: Table<Position, HiddenNote> = Table::new(Shielded::NUMBER, "notes");
const NEXT_ID: Table<(), u64> = Table::new(Shielded::NUMBER, "next-id");

/// Maximum number of notes that one action spends.
pub const MAX_INPUTS: usize = 16;
/// Length of an encrypted opening: an HPKE key, the amount, the seed and a tag.
pub const SEALED_BYTES: usize = 32 + 8 + 32 + 16;
/// Work of adding one commitment, and of comparing the sums.
const POINT_WORK: u64 = 1024;
const BALANCE_WORK: u64 = 8192;
const POOL: &str = "pool";

const NOT_ENABLED: Failure = Failure(2100);
const UNKNOWN_NOTE: Failure = Failure(2101);
const UNBALANCED: Failure = Failure(2102);
const NEEDS_AUDITOR: Failure = Failure(2103);
const POOL_EMPTY: Failure = Failure(2104);

/// The hidden part of an asset's supply.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ShieldedPool")]
pub struct Pool {
    /// The asset.
    pub asset: AssetId,
    /// The account that must co-sign every action, and can read its amounts.
    pub auditor: Option<AccountId>,
    /// The sum of all notes.
    #[serde(with = "Decimal")]
    pub total: u64,
}

/// A new note.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "NoteOutput")]
pub struct Output {
    /// The account that can spend it.
    pub owner: AccountId,
    /// The commitment to its amount.
    #[serde(with = "Hexadecimal")]
    pub commitment: [u8; 32],
    /// The opening, encrypted to the owner's reader key.
    #[serde(with = "Base64")]
    pub for_owner: Vec<u8>,
    /// The opening, encrypted to the auditor's reader key. Empty without an auditor.
    #[serde(with = "Base64")]
    pub for_auditor: Vec<u8>,
}

/// An unspent note.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct HiddenNote {
    /// Its number.
    #[serde(with = "Decimal")]
    pub id: u64,
    /// Its asset.
    pub asset: AssetId,
    /// The account that created it.
    pub from: AccountId,
    /// Its owner and its hidden amount.
    pub output: Output,
}

/// Returns a note's key in [`NOTES`].
pub fn note_position(owner: &AccountId, id: u64) -> Position {
    Position(u128::from_be_bytes(owner.prefix()) >> 64 << 64 | u128::from(id))
}

fn notes_of(owner: &AccountId, from: u64) -> RangeInclusive<u128> {
    note_position(owner, from).0..=note_position(owner, u64::MAX).0
}

/// Spends notes of the sender and creates notes, so that `spend + shield = outputs + unshield`.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[schemars(rename = "NoteMove")]
pub struct Move {
    /// The asset of all notes.
    pub asset: AssetId,
    /// Ids of up to 16 notes. Their commitments are read from the state.
    pub spend: Vec<u64>,
    /// Units taken from the sender's public balance.
    #[serde(with = "Decimal")]
    pub shield: u64,
    /// Up to 4 new notes.
    pub outputs: Vec<Output>,
    /// Units paid to the sender's public balance.
    #[serde(with = "Decimal")]
    pub unshield: u64,
    /// The inputs' blinding factors less those of the outputs.
    #[serde(with = "Hexadecimal")]
    pub offset: [u8; 32],
    /// The asset's auditor, who must sign too.
    pub auditor: Option<AccountId>,
    /// The sender's own id for the payment, which counts once. May be empty.
    pub reference: String,
    /// A range proof for the outputs. Empty without outputs.
    #[serde(with = "Base64")]
    pub proof: Vec<u8>,
}

impl Move {
    fn commitments(&self) -> Vec<[u8; 32]> {
        self.outputs.iter().map(|output| output.commitment).collect()
    }
}

/// An action of the shielded module.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "ShieldedAction")]
#[non_exhaustive]
#[expect(missing_docs, reason = "the variants' descriptions cover their fields")]
pub enum Act {
    /// Allows hidden amounts of `asset`, or changes its `auditor`. For its issuer, or for POINT the council.
    Enable { asset: AssetId, auditor: Option<AccountId> },
    /// Shields, transfers or unshields.
    Move(Move),
}

impl Act {
    /// Encodes the action as a transaction body.
    pub fn body(&self) -> Body {
        body::<Shielded>(self)
    }

    /// Decodes a transaction body, or returns `None` if it is not an action of this module.
    pub fn of(body: &Body) -> Option<Self> {
        crate::module::act_in::<Shielded>(body)
    }
}

#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[schemars(rename = "ShieldedQuery")]
pub(crate) enum Query {
    /// Up to 256 unspent notes of an account, starting at an id.
    Notes {
        owner: AccountId,
        #[serde(with = "Decimal")]
        from: u64,
    },
}

/// A retry has other notes and commitments, so a reference stands only for what is public.
fn public_part(asset: AssetId, payee: Option<AccountId>, amounts: (u64, u64)) -> Body {
    Body { module: Shielded::NUMBER, payload: encode(&(asset, payee, amounts)) }
}

/// Returns the [content](crate::payments::Referenced::content) of a reference, from the owner of the first output if that
/// is not the sender, and the units that are shielded and unshielded.
pub fn reference_content(asset: AssetId, payee: Option<AccountId>, amounts: (u64, u64)) -> [u8; 32] {
    crate::payments::content_of(&public_part(asset, payee, amounts))
}

fn enable(context: &mut Context<'_, '_>, asset: AssetId, auditor: Option<AccountId>) -> Result<(), Failure> {
    let issuer = context.asset(asset).ok_or(Code::UnknownAsset)?.issuer;
    match context.get(&POINT, &()) == Some(asset) {
        true if context.sender != council() => return Err(Code::NotCouncil.into()),
        false if context.sender != issuer => return Err(Code::NotIssuer.into()),
        _ => {}
    }
    auditor.map(|auditor| context.get(&READERS, &auditor).ok_or(NO_READER)).transpose()?;
    let at = Position(asset.0.into());
    let (total, before) = context.get(&POOLS, &at).map_or((0, None), |pool| (pool.total, pool.auditor));
    // An auditor that does not sign freezes every note, and the holders have not agreed to that.
    let may_freeze = context.get(&ASSET_TERMS, &asset).is_some_and(|terms| terms.freezable);
    require(
        context,
        total == 0 || before.is_some() || auditor.is_none() || may_freeze,
        "an asset that cannot be frozen gets its first auditor only while the pool is empty",
    )?;
    context.put(&POOLS, &at, &Pool { asset, auditor, total });
    Ok(())
}

fn apply(context: &mut Context<'_, '_>, action: &Move) -> Result<(), Failure> {
    let (&Move { asset, shield, unshield, .. }, sender) = (action, context.sender);
    let mut pool = context.get(&POOLS, &Position(asset.0.into())).ok_or(NOT_ENABLED)?;
    if action.auditor != pool.auditor || pool.auditor.is_some_and(|auditor| !context.acts_for(&auditor)) {
        return Err(NEEDS_AUDITOR);
    }
    let lengths = (SEALED_BYTES, pool.auditor.map_or(0, |_| SEALED_BYTES));
    let fits = action.spend.len() <= MAX_INPUTS
        && action.outputs.len() <= MAX_COMMITMENTS
        && (shield > 0 || !action.spend.is_empty())
        && action.proof.len() == amount::proof_length(action.outputs.len())
        && action.outputs.iter().all(|output| (output.for_owner.len(), output.for_auditor.len()) == lengths);
    require(
        context,
        fits,
        "an action spends an amount or up to 16 notes, and creates up to 4 well-formed notes",
    )?;
    if context.get(&FROZEN, &(asset, sender.prefix())).is_some() {
        return Err(Fault::Frozen.into());
    }
    let mut inputs = Vec::new();
    for id in &action.spend {
        let at = note_position(&sender, *id);
        let note = context.get(&NOTES, &at).filter(|note| (note.output.owner, note.asset) == (sender, asset));
        inputs.push(note.ok_or(UNKNOWN_NOTE)?.output.commitment);
        context.delete(&NOTES, &at);
    }
    context.charge(
        POINT_WORK
            .saturating_mul(inputs.len().saturating_add(action.outputs.len()) as u64)
            .saturating_add(BALANCE_WORK),
    );
    if !amount::balances((&inputs, shield), (&action.commitments(), unshield), &action.offset) {
        return Err(UNBALANCED);
    }
    let mut id = context.get(&NEXT_ID, &()).unwrap_or(0);
    for output in &action.outputs {
        context.get(&READERS, &output.owner).ok_or(NO_READER)?;
        context.put(
            &NOTES,
            &note_position(&output.owner, id),
            &HiddenNote { id, asset, from: sender, output: output.clone() },
        );
        id = add(id, 1)?;
    }
    context.put(&NEXT_ID, &(), &id);
    pool.total = add(pool.total, shield)?.checked_sub(unshield).ok_or(POOL_EMPTY)?;
    context.put(&POOLS, &Position(asset.0.into()), &pool);
    let account = context.pot(POOL);
    for (parties, units) in [((&sender, &account), shield), ((&account, &sender), unshield)] {
        if units > 0 {
            context.transfer(parties, asset, units)?;
        }
    }
    Ok(())
}

pub(crate) struct Shielded;

impl Module for Shielded {
    const NUMBER: u16 = 21;
    const NAME: &'static str = "shielded";
    const SINCE: u16 = 3;
    const HAS_PROOFS: bool = true;
    const ERRORS: &'static [(u16, &'static str)] = &[
        (NOT_ENABLED.0, "the asset's issuer has not allowed hidden amounts (`wmall hidden enable`)"),
        (UNKNOWN_NOTE.0, "a note is already spent, or is not the sender's"),
        (UNBALANCED.0, "the inputs and the outputs do not add up"),
        (NEEDS_AUDITOR.0, "the asset's auditor must sign too"),
        (POOL_EMPTY.0, "the pool holds less than would be taken out"),
    ];

    type Act = Act;
    type Due = NoDue;
    type Event = ();
    type Query = Query;
    type Response = Vec<HiddenNote>;
    type Section = NoSection;

    fn run(act: Act, context: &mut Context<'_, '_>) -> Result<(), Failure> {
        match act {
            Act::Enable { asset, auditor } => enable(context, asset, auditor),
            Act::Move(action) => {
                let payee = action
                    .outputs
                    .first()
                    .map(|output| output.owner)
                    .filter(|owner| *owner != context.sender);
                let content = public_part(action.asset, payee, (action.shield, action.unshield));
                once(context, (&action.reference, &content), |context| apply(context, &action))
            }
        }
    }

    fn proof(act: &mut Act) -> Option<&mut Vec<u8>> {
        if let Act::Move(action) = act {
            (!action.outputs.is_empty()).then_some(&mut action.proof)
        } else {
            None
        }
    }

    fn claim(act: Act, _: &[u8; 32], binding: Binding) -> Option<Claim> {
        let Act::Move(action) = act else { return None };
        (!action.outputs.is_empty()).then(|| {
            Claim::Range(RangeClaim { binding, commitments: action.commitments(), proof: action.proof })
        })
    }

    fn describe(act: &Act) -> String {
        match act {
            Act::Enable { asset, auditor: None } => {
                format!("hidden amounts of asset {asset} allowed, without an auditor")
            }
            Act::Enable { asset, auditor: Some(auditor) } => {
                format!("hidden amounts of asset {asset} allowed, audited by {auditor}")
            }
            Act::Move(Move { asset, shield, unshield, outputs, .. }) => {
                let public = [(shield, "shielded"), (unshield, "unshielded")]
                    .into_iter()
                    .filter(|(units, _)| **units > 0);
                let public = public.map(|(units, verb)| format!("{units} units of asset {asset} {verb}"));
                let notes = outputs.iter().map(|output| format!("a hidden amount to {}", output.owner));
                Vec::from_iter(public.chain(notes)).join(", ")
            }
        }
    }

    fn audience(Query::Notes { owner, .. }: &Query) -> Audience {
        Audience::Account(*owner)
    }

    fn query(Query::Notes { owner, from }: Query, state: Reader<'_>) -> Result<Vec<HiddenNote>, StateError> {
        page(state, &NOTES, notes_of(&owner, from), PAGE)
    }

    fn broken_invariant(state: Reader<'_>) -> Result<Option<String>, StateError> {
        for Pool { asset, total, .. } in all(state, &POOLS)? {
            if balance(state, &pot(Self::NUMBER, POOL), asset)? < total.into() {
                return Ok(Some(format!("the pool of asset {asset} is not covered")));
            }
        }
        Ok(None)
    }

    fn named(act: Act) -> Vec<AccountId> {
        match act {
            Act::Enable { auditor, .. } => Vec::from_iter(auditor),
            Act::Move(action) => {
                action.outputs.iter().map(|output| output.owner).chain(action.auditor).collect()
            }
        }
    }

    fn outgoing(act: &Act, of: AssetId) -> u64 {
        match act {
            Act::Move(action) if action.asset == of => action.shield,
            _ => 0,
        }
    }

    /// Without outputs there is no proof to pay for, and the state only shrinks.
    fn needs_permit(act: &Act) -> bool {
        matches!(act, Act::Move(action) if !action.outputs.is_empty())
    }

    fn is_duty(unsigned: &wmall_ledger::Unsigned) -> bool {
        unsigned.sender == council()
    }

    fn electorate(act: &Act) -> Option<Electorate> {
        matches!(act, Act::Enable { .. }).then_some(Electorate::Seats)
    }
}
