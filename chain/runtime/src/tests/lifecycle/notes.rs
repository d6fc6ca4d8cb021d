//! Hidden notes of POINT. The model knows the amount of each.

use wmall_proofs::amount::{self, Opening};

use super::actions::{PlannedAction, attempt, duty, party};
use super::*;
use crate::shielded::{Act as Shielded, HiddenNote, Move, NOTES};
use crate::tests::privacy::shielded::{opening, register, unproven_move};

const UNITS: u64 = 700;

pub(super) fn enable(chain: &mut Chain) {
    chain.ok(
        COUNCIL,
        Shielded::Enable {
            asset: POINT,
            auditor: None,
        }
        .body(),
    );
    PARTIES.into_iter().for_each(|who| register(chain, who));
}

fn in_point(action: Move) -> Body {
    Shielded::Move(Move {
        asset: POINT,
        ..action
    })
    .body()
}

impl World {
    fn unspent_notes(&self) -> Vec<HiddenNote> {
        let all = self
            .state()
            .scan(&NOTES, 0..=u128::MAX, usize::MAX)
            .unwrap();
        all.into_iter().map(|(_, note)| note).collect()
    }

    pub(super) fn hidden_units(&self, who: u8) -> u64 {
        let own = self
            .unspent_notes()
            .into_iter()
            .filter(|note| note.output.owner == account(who));
        own.count() as u64 * UNITS
    }

    fn new_note(&mut self, owner: u8) -> (u8, Opening) {
        let note = opening(UNITS, self.notes.len() as u64);
        self.notes.insert(note.commitment(), note);
        (owner, note)
    }

    /// Returns the owner of a note, and the input that spends it.
    fn any_note(&mut self) -> Option<(u8, (u64, Opening))> {
        let note = self.pick(&self.unspent_notes())?;
        Some((
            party(&note.output.owner),
            (note.id, self.notes[&note.output.commitment]),
        ))
    }

    pub(super) fn shield(&mut self, who: u8) -> Option<PlannedAction> {
        attempt(
            who,
            in_point(unproven_move(&[], (UNITS, 0), &[self.new_note(who)])),
        )
    }

    pub(super) fn pay_hidden(&mut self, to: u8) -> Option<PlannedAction> {
        let (owner, input) = self.any_note()?;
        attempt(
            owner,
            in_point(unproven_move(&[input], (0, 0), &[self.new_note(to)])),
        )
    }

    pub(super) fn unshield(&mut self, _: u8) -> Option<PlannedAction> {
        let (owner, input) = self.any_note()?;
        duty(
            owner,
            in_point(unproven_move(&[input], (0, UNITS), &[])),
            &[],
        )
    }

    /// Adds the range proof of a hidden payment.
    pub(super) fn prove(&self, unsigned: &mut Unsigned) {
        if let Some(Shielded::Move(action)) = Shielded::of(&unsigned.body) {
            let outputs = Vec::from_iter(
                action
                    .outputs
                    .iter()
                    .map(|output| self.notes[&output.commitment]),
            );
            crate::add_proof(unsigned, |binding| {
                amount::prove(binding, &outputs, [0; 32])
            })
            .unwrap();
        }
    }
}
