//! Hidden notes of POINT. The model knows the amount of each.

use wmall_proofs::amount::{self, Opening};

use super::actions::{
    PlannedAction, action_that_may_fail, action_that_must_succeed, party_number_of_account,
};
use super::*;
use crate::shielded::{Act as Shielded, HiddenNote, Move, NOTES};
use crate::tests::privacy::shielded::{
    commitment_opening, move_without_range_proof, register_reader_key,
};

const SHIELDED_NOTE_AMOUNT: u64 = 700;

pub(super) fn enable_shielded_point(chain: &mut Chain) {
    chain.send_ok(
        COUNCIL,
        Shielded::Enable {
            asset: POINT,
            auditor: None,
        }
        .body(),
    );
    PARTIES
        .into_iter()
        .for_each(|who| register_reader_key(chain, who));
}

fn shielded_point_action(action: Move) -> Body {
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
        own.count() as u64 * SHIELDED_NOTE_AMOUNT
    }

    fn new_note(&mut self, owner: u8) -> (u8, Opening) {
        let note = commitment_opening(SHIELDED_NOTE_AMOUNT, self.notes.len() as u64);
        self.notes.insert(note.commitment(), note);
        (owner, note)
    }

    /// Returns the owner of a note, and the input that spends it.
    fn pick_spendable_note(&mut self) -> Option<(u8, (u64, Opening))> {
        let note = self.pick(&self.unspent_notes())?;
        Some((
            party_number_of_account(&note.output.owner),
            (note.id, self.notes[&note.output.commitment]),
        ))
    }

    pub(super) fn shield(&mut self, who: u8) -> Option<PlannedAction> {
        action_that_may_fail(
            who,
            shielded_point_action(move_without_range_proof(
                &[],
                (SHIELDED_NOTE_AMOUNT, 0),
                &[self.new_note(who)],
            )),
        )
    }

    pub(super) fn pay_hidden(&mut self, to: u8) -> Option<PlannedAction> {
        let (owner, input) = self.pick_spendable_note()?;
        action_that_may_fail(
            owner,
            shielded_point_action(move_without_range_proof(
                &[input],
                (0, 0),
                &[self.new_note(to)],
            )),
        )
    }

    pub(super) fn unshield(&mut self, _: u8) -> Option<PlannedAction> {
        let (owner, input) = self.pick_spendable_note()?;
        action_that_must_succeed(
            owner,
            shielded_point_action(move_without_range_proof(
                &[input],
                (0, SHIELDED_NOTE_AMOUNT),
                &[],
            )),
            &[],
        )
    }

    /// Adds the range proof of a hidden payment.
    pub(super) fn attach_range_proof(&self, unsigned: &mut Unsigned) {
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
