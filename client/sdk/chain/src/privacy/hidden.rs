//! Hidden amounts: finds an account's notes, and builds and audits the actions that move them.
//!
//! A note is a commitment to a hidden amount. It carries its opening (the amount and the blinding
//! seed), encrypted to the note's owner. A wallet can therefore recover its notes from the chain,
//! and stores only its key's seed.

use std::cmp::Reverse;
use std::sync::Arc;

use futures_util::{StreamExt, TryStreamExt, stream};
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::json;
use wmall_base::random;
use wmall_chain_api::KeyFile;
use wmall_chain_runtime::payments::Referenced;
use wmall_chain_runtime::queries::{self, TypedQuery};
use wmall_chain_runtime::shielded::{
    Act, HiddenNote, MAX_INPUTS, Move, NOTES, Output, POOLS, Pool, note_position,
};
use wmall_client_light::ChainError;
use wmall_client_store::{ReaderId, ReaderKey};
use wmall_ledger::json::Decimal;
use wmall_ledger::{AccountId, AssetId, Position};
use wmall_proofs::amount::{self, Opening};

use crate::ChainClient;
use crate::signing::Provable;

/// Maximum number of pages of 256 notes that are read for one account.
const MAX_NOTE_PAGES: usize = 1024;
const MAX_CONCURRENT_NOTE_PROOFS: usize = 8;

/// A note that its owner has decrypted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, JsonSchema)]
pub struct OwnNote {
    /// The note's number.
    #[serde(with = "Decimal")]
    pub id: u64,
    /// The note's asset.
    pub asset: AssetId,
    /// The account that created the note.
    pub from: AccountId,
    /// The note's amount.
    #[serde(with = "Decimal")]
    pub units: u64,
    #[serde(skip)]
    seed: [u8; 32],
}

/// The recipient and amount of one output (note) of a hidden payment, as decrypted by the asset's
/// auditor.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, JsonSchema)]
pub struct AuditedNote {
    /// The recipient.
    pub owner: AccountId,
    /// The amount.
    #[serde(with = "Decimal")]
    pub units: u64,
}

/// The kind of a hidden payment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Payment {
    /// Moves units from the public balance into a note.
    Shield,
    /// Pays a hidden amount to an account.
    Transfer(AccountId),
    /// Moves units from notes to the public balance.
    Unshield,
}

fn note_hpke_info(commitment: &[u8; 32]) -> Vec<u8> {
    [&b"wmall 2026 note v1"[..], commitment].concat()
}

fn encrypt_note_opening(reader: ReaderId, opening: &Opening) -> Result<Vec<u8>, ChainError> {
    let message = [&opening.units.to_le_bytes()[..], &opening.seed].concat();
    reader
        .seal_message(&note_hpke_info(&opening.commitment()), &message)
        .ok_or_else(|| ChainError::Refused(format!("cannot encrypt to {reader}")))
}

/// Decrypts a note's opening. Returns `None` unless `sealed` is encrypted to `key` and matches the
/// commitment.
fn decrypt_note_opening(key: &KeyFile, commitment: &[u8; 32], sealed: &[u8]) -> Option<Opening> {
    let message = key.lineage().find_map(|key| {
        ReaderKey::of_account(&key).open_message(&note_hpke_info(commitment), sealed)
    })?;
    let (units, seed) = message.split_first_chunk()?;
    Some(Opening {
        units: u64::from_le_bytes(*units),
        seed: seed.try_into().ok()?,
    })
    .filter(|opening| opening.commitment() == *commitment)
}

/// Chooses the notes to spend, largest first, until their sum reaches `units`. Notes with a zero
/// amount fill any remaining inputs, up to `MAX_INPUTS`. Returns the notes and the change.
fn select_input_notes(
    mut notes: Vec<OwnNote>,
    units: u64,
) -> Result<(Vec<OwnNote>, u64), ChainError> {
    notes.sort_by_key(|note| Reverse(note.units));
    let count = notes.iter().filter(|note| note.units > 0).count();
    let mut sum = 0u64;

    notes.retain(|note| {
        let is_needed = sum < units;
        sum = sum.saturating_add(if is_needed { note.units } else { 0 });
        is_needed || note.units == 0
    });
    notes.truncate(MAX_INPUTS);

    let covered = notes
        .iter()
        .fold(0u64, |sum, note| sum.saturating_add(note.units));
    let change = covered.checked_sub(units).ok_or_else(|| {
        ChainError::Refused(match sum < units {
            true => "the hidden balance is too low; `wmall hidden balance` shows it".into(),
            false => format!(
                "the amount needs more than {MAX_INPUTS} of the {count} notes; merge them first, by transferring up to \
                 {covered} units to your own account"
            ),
        })
    })?;
    Ok((notes, change))
}

impl AuditedNote {
    /// Decrypts the amount of each output (note) of a hidden payment with the auditor's key.
    /// Returns `None` if any of them cannot be decrypted.
    pub fn all_in(action: &Move, auditor: &KeyFile) -> Option<Vec<Self>> {
        let audit = |output: &Output| {
            Some(Self {
                owner: output.owner,
                units: decrypt_note_opening(auditor, &output.commitment, &output.for_auditor)?
                    .units,
            })
        };
        action.outputs.iter().map(audit).collect()
    }
}

/// Returns the blinding seed for the note that gives the sender their change in a hidden payment.
/// The seed consists of `random`, four bytes that mark this format, and a hash of `paid`. The
/// sender can therefore later confirm from the seed how much was paid.
fn change_note_blinding_seed(random: [u8; 20], paid: u64) -> [u8; 32] {
    let mark = blake3::derive_key("wmall 2026 change seed v1", &random);
    let amount = blake3::keyed_hash(&mark, &paid.to_le_bytes());
    let seed = [&random, &mark[..4], &amount.as_bytes()[..8]].concat();
    std::array::from_fn(|at| seed[at])
}

impl ChainClient {
    /// Returns whether this hidden payment is a retry of `first`, the earlier transaction with the
    /// same reference. Returns `None` if their hidden amounts cannot be compared.
    pub async fn is_same_hidden(
        &self,
        key: &KeyFile,
        first: &Referenced,
        payment: Payment,
        asset: AssetId,
        units: u64,
    ) -> Option<bool> {
        let (recipient, public) = match payment {
            Payment::Transfer(to) => (Some(to), (0, 0)),
            Payment::Shield => (None, (units, 0)),
            Payment::Unshield => (None, (0, units)),
        };
        let payee = wmall_chain_runtime::shielded::payee(&key.account(), recipient);
        let is_same =
            first.content == wmall_chain_runtime::shielded::reference_content(asset, payee, public);

        if is_same && payee.is_some() {
            self.hidden_amount_matches(key, first, units).await
        } else {
            Some(is_same)
        }
    }

    /// Returns whether a hidden transfer of the key's account paid `units`, as one validator reports it. Returns `None`
    /// if the transaction is no longer served, or was made by release 0.2.0.
    async fn hidden_amount_matches(
        &self,
        key: &KeyFile,
        first: &Referenced,
        units: u64,
    ) -> Option<bool> {
        let client = self.any_indexed(first.height).await.ok()?;
        let view = wmall_chain_api::ChainApiClient::transaction(&client, first.transaction.into())
            .await
            .ok()?;
        let outputs = json!(view)
            .pointer_mut("/decoded/transaction/action/move/outputs")?
            .take();
        let change = serde_json::from_value::<Vec<Output>>(outputs).ok()?.pop()?;

        let seed = decrypt_note_opening(key, &change.commitment, &change.for_owner)?.seed;
        let expected = change_note_blinding_seed(*seed.first_chunk()?, units);
        // `change_note_blinding_seed` writes 20 random bytes and then a 4-byte format marker. If the marker
        // differs, the seed was made in another way, and says nothing about the amount.
        (seed[..24] == expected[..24]).then_some(seed == expected)
    }

    /// Returns an asset's shielded pool, the ledger's record of the part of the asset that is held
    /// as hidden amounts. The result is verified by a proof.
    ///
    /// # Errors
    ///
    /// [`ChainError::NotFound`] if the asset does not allow hidden amounts.
    pub async fn pool(&self, asset: AssetId) -> Result<Pool, ChainError> {
        self.latest_entry(&POOLS, &Position(asset.0.into())).await?.ok_or_else(|| {
            ChainError::NotFound(format!(
                "asset {asset} has no hidden amounts; its issuer allows them with `wmall hidden enable`"
            ))
        })
    }

    /// Returns the unspent notes of the key's account, each proven. Notes that the key cannot open are left out.
    ///
    /// # Errors
    ///
    /// Only the [common errors](ChainClient#errors).
    pub async fn notes(&self, key: &KeyFile) -> Result<Vec<OwnNote>, ChainError> {
        let owner = key.account();

        let mut own = Vec::new();
        let client = self
            .network
            .final_up_to(self.newest_final_height().await.unwrap_or(0))
            .await?;
        let mut from = 0u64;
        for _ in 0..MAX_NOTE_PAGES {
            let query = queries::HiddenNotes { owner, from };
            let page: Vec<HiddenNote> = crate::tables::query_validator(
                &client,
                queries::HiddenNotes::MODULE,
                query.into_json(),
            )
            .await?;
            let Some(next) = page.last().and_then(|last| last.id.checked_add(1)) else {
                break;
            };
            if !page.is_sorted_by(|one, other| one.id < other.id) || page[0].id < from {
                return Err(ChainError::NotProven(
                    "the validator listed notes out of order".into(),
                ));
            }
            from = next;

            let opened = page.into_iter().filter_map(|note| {
                Some((
                    decrypt_note_opening(key, &note.output.commitment, &note.output.for_owner)?,
                    note,
                ))
            });

            // A validator could invent a note and encrypt it to this account, so being able to
            // decrypt a note proves nothing. Check each note against the proven state.
            let prove = async |(Opening { units, seed }, note): (Opening, HiddenNote)| {
                let stored = self
                    .table_entry(&NOTES, &note_position(&owner, note.id))
                    .await?;
                let is_own = stored.as_ref() == Some(&note) && note.output.owner == owner;
                Ok::<_, ChainError>(is_own.then_some(OwnNote {
                    id: note.id,
                    asset: note.asset,
                    from: note.from,
                    units,
                    seed,
                }))
            };

            let proofs: Vec<_> = opened.map(prove).collect();
            let proven: Vec<_> = stream::iter(proofs)
                .buffered(MAX_CONCURRENT_NOTE_PROOFS)
                .try_collect()
                .await?;
            own.extend(proven.into_iter().flatten());
        }

        Ok(own)
    }

    /// Builds a hidden payment from the key's account, for [`Self::execute_proven`]. If the asset
    /// has an auditor, use [`Self::draft_proven`] instead. A `reference` makes the payment
    /// idempotent.
    ///
    /// # Errors
    ///
    /// [`ChainError::NotFound`] if the asset has no pool, or a party has no reader key.
    /// [`ChainError::Refused`] if the notes do not cover the amount.
    pub async fn hidden_payment(
        &self,
        key: &KeyFile,
        payment: Payment,
        (asset, units): (AssetId, u64),
        reference: String,
    ) -> Result<Provable, ChainError> {
        let auditor = self.pool(asset).await?.auditor;
        let sender = key.account();
        let (inputs, change) = match payment {
            Payment::Shield => (Vec::new(), units),
            _ => select_input_notes(
                self.notes(key)
                    .await?
                    .into_iter()
                    .filter(|note| note.asset == asset)
                    .collect(),
                units,
            )?,
        };

        // A transfer creates a change note even for zero change. Otherwise observers would know
        // that the amount equals the sum of the inputs.
        let amounts = match payment {
            Payment::Transfer(to) if to == sender => vec![(sender, units.saturating_add(change))],
            Payment::Transfer(to) => vec![(to, units), (sender, change)],
            _ => Vec::from_iter((change > 0).then_some((sender, change))),
        };
        let audit_key = match &auditor {
            Some(auditor) => Some(self.reader_of(auditor).await?),
            None => None,
        };

        let mut openings = Vec::new();
        let mut outputs = Vec::new();
        let change_seed = change_note_blinding_seed(random::bytes(), units);
        for (owner, units) in amounts {
            let opening = Opening {
                units,
                seed: if owner == sender {
                    change_seed
                } else {
                    random::bytes()
                },
            };
            let registered = self.reader_of(&owner).await?;
            let for_owner = encrypt_note_opening(
                if owner == sender {
                    ReaderKey::of_account(key).id()
                } else {
                    registered
                },
                &opening,
            )?;
            let for_auditor = audit_key
                .map(|reader| encrypt_note_opening(reader, &opening))
                .transpose()?
                .unwrap_or_default();
            outputs.push(Output {
                owner,
                commitment: opening.commitment(),
                for_owner,
                for_auditor,
            });
            openings.push(opening);
        }

        let spent = Vec::from_iter(inputs.iter().map(|note| Opening {
            units: note.units,
            seed: note.seed,
        }));
        let action = Move {
            asset,
            spend: inputs.iter().map(|note| note.id).collect(),
            shield: if payment == Payment::Shield { units } else { 0 },
            unshield: if payment == Payment::Unshield {
                units
            } else {
                0
            },
            offset: amount::offset(&spent, &openings),
            proof: vec![0; amount::proof_length(outputs.len())],
            outputs,
            auditor,
            reference,
        };

        let prover =
            Arc::new(move |binding: &_| amount::prove(binding, &openings, random::bytes()));
        Ok(Provable {
            body: Act::Move(action).body(),
            cosigner: auditor.filter(|auditor| *auditor != sender),
            prover: Some(prover),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn note_opens_only_for_its_reader_and_commitment() {
        let reader = KeyFile::generate().unwrap();
        let opening = Opening {
            units: 7,
            seed: [1; 32],
        };
        let sealed = encrypt_note_opening(ReaderKey::of_account(&reader).id(), &opening).unwrap();
        let commitment = opening.commitment();

        assert_eq!(
            (
                sealed.len(),
                decrypt_note_opening(&reader, &commitment, &sealed)
            ),
            (wmall_chain_runtime::shielded::SEALED_BYTES, Some(opening))
        );
        assert_eq!(
            decrypt_note_opening(&KeyFile::generate().unwrap(), &commitment, &sealed),
            None
        );

        let inflated = ReaderKey::of_account(&reader).id().seal_message(
            &note_hpke_info(&commitment),
            &[&700u64.to_le_bytes()[..], &[1; 32]].concat(),
        );
        assert_eq!(
            decrypt_note_opening(&reader, &commitment, &inflated.unwrap()),
            None
        );
    }

    #[test]
    fn selection_takes_largest_and_empty_notes() {
        let note = |units| OwnNote {
            id: 0,
            asset: AssetId(0),
            from: AccountId([0; 32]),
            units,
            seed: [0; 32],
        };
        let chosen = |all: &[u64], units| {
            let (notes, change) =
                select_input_notes(all.iter().copied().map(note).collect(), units)
                    .map_err(|why| why.to_string())?;
            Ok::<_, String>((Vec::from_iter(notes.iter().map(|note| note.units)), change))
        };

        assert_eq!(chosen(&[1, 0, 5, 3], 7), Ok((vec![5, 3, 0], 1)));
        assert!(chosen(&[1, 2], 4).unwrap_err().contains("too low"));
        assert!(chosen(&[1; 20], 17).unwrap_err().contains("merge"));
    }
}
