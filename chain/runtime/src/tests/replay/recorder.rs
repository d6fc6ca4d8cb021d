//! Records the chains that this crate's tests run, for `make record-chains`.
//!
//! With `WMALL_RECORD=PROTOCOL`, every test chain starts at that protocol and is saved when it is dropped.

#![expect(
    clippy::disallowed_methods,
    reason = "the files are test data, and no input of the ledger"
)]

use std::path::{Path, PathBuf};

use bincode::{Decode, Encode};

use crate::tests::*;

/// A recording ends before the first block with more transactions than this.
const MAX_TRANSACTIONS_PER_RECORDED_BLOCK: usize = 32;
/// A recording ends after this many blocks.
const MAX_BLOCKS_PER_RECORDING: usize = 400;

#[derive(Clone, Encode, Decode)]
pub(in crate::tests) struct RecordedBlock {
    pub(in crate::tests) epoch: Epoch,
    pub(in crate::tests) time: Time,
    pub(in crate::tests) transactions: Vec<Transaction>,
    /// The block hash, which covers the receipts and the writes.
    pub(in crate::tests) hash: Digest,
}

#[derive(Clone, Encode, Decode)]
pub(in crate::tests) struct Recording {
    pub(in crate::tests) genesis: Genesis,
    /// The modules' sections, as JSON.
    pub(in crate::tests) sections: String,
    pub(in crate::tests) first_root: Digest,
    pub(in crate::tests) blocks: Vec<RecordedBlock>,
}

/// Returns the protocol that is being recorded, if any.
pub(crate) fn protocol_being_recorded() -> Option<u16> {
    std::env::var("WMALL_RECORD").ok()?.parse().ok()
}

/// Returns the directory to which all test chains are saved.
pub(crate) fn recordings_directory() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../target/recordings")
}

#[derive(Clone, Default)]
pub(in crate::tests) struct Recorder(Option<Recording>);

impl Recorder {
    pub(crate) fn start(
        genesis: &Genesis,
        sections: &Sections,
        state: &BTreeMap<Key, Vec<u8>>,
    ) -> Self {
        Self(protocol_being_recorded().map(|_| Recording {
            genesis: genesis.clone(),
            sections: serde_json::to_string(sections).unwrap(),
            first_root: state_root(state),
            blocks: Vec::new(),
        }))
    }

    pub(crate) fn add(&mut self, block: Block, hash: Digest) {
        let Some(recording) = &mut self.0 else { return };
        let Block {
            epoch,
            time,
            transactions,
            ..
        } = block;
        if transactions.len() > MAX_TRANSACTIONS_PER_RECORDED_BLOCK
            || recording.blocks.len() == MAX_BLOCKS_PER_RECORDING
        {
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
        std::fs::create_dir_all(recordings_directory()).unwrap();
        std::fs::write(
            recordings_directory().join(blake3::hash(&bytes).to_string()),
            bytes,
        )
        .unwrap();
    }
}

impl Drop for Recorder {
    fn drop(&mut self) {
        self.save();
    }
}
