//! Records the chains that this crate's tests run, for `make record-chains`.
//!
//! With `WMALL_RECORD=PROTOCOL`, every test chain starts at that protocol and is saved when it is dropped.

#![expect(
    clippy::disallowed_methods,
    reason = "the files are test data, and no input of the ledger"
)]

use std::path::{Path, PathBuf};

use bincode::{Decode, Encode};

use super::*;

/// A recording ends before a larger block, or after this many blocks.
const MAX_TRANSACTIONS: usize = 32;
const MAX_BLOCKS: usize = 400;

#[derive(Clone, Encode, Decode)]
pub(super) struct RecordedBlock {
    pub(super) epoch: Epoch,
    pub(super) time: Time,
    pub(super) transactions: Vec<Transaction>,
    /// The block hash, which covers the receipts and the writes.
    pub(super) hash: Digest,
}

#[derive(Clone, Encode, Decode)]
pub(super) struct Recording {
    pub(super) genesis: Genesis,
    /// The modules' sections, as JSON.
    pub(super) sections: String,
    pub(super) first_root: Digest,
    pub(super) blocks: Vec<RecordedBlock>,
}

/// Returns the protocol that is being recorded, if any.
pub(super) fn protocol() -> Option<u16> {
    std::env::var("WMALL_RECORD").ok()?.parse().ok()
}

/// Returns the directory to which all test chains are saved.
pub(super) fn directory() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../target/recordings")
}

#[derive(Clone, Default)]
pub(super) struct Recorder(Option<Recording>);

impl Recorder {
    pub(super) fn start(
        genesis: &Genesis,
        sections: &Sections,
        state: &BTreeMap<Key, Vec<u8>>,
    ) -> Self {
        Self(protocol().map(|_| Recording {
            genesis: genesis.clone(),
            sections: serde_json::to_string(sections).unwrap(),
            first_root: state_root(state),
            blocks: Vec::new(),
        }))
    }

    pub(super) fn add(&mut self, block: Block, hash: Digest) {
        let Some(recording) = &mut self.0 else { return };
        let Block {
            epoch,
            time,
            transactions,
            ..
        } = block;
        if transactions.len() > MAX_TRANSACTIONS || recording.blocks.len() == MAX_BLOCKS {
            return self.save();
        }
        recording.blocks.push(RecordedBlock {
            epoch,
            time,
            transactions,
            hash,
        });
    }

    fn save(&mut self) {
        let Some(recording) = self.0.take() else {
            return;
        };
        let bytes = encode(&recording);
        std::fs::create_dir_all(directory()).unwrap();
        std::fs::write(directory().join(blake3::hash(&bytes).to_string()), bytes).unwrap();
    }
}

impl Drop for Recorder {
    fn drop(&mut self) {
        self.save();
    }
}
