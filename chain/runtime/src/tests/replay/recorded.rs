//! Replays the chains in `golden/recorded-PROTOCOL.bin`, and checks that they cover every action.
//!
//! `make record-chains` selects them from the chains that the other tests run. They keep their transactions and
//! zero-knowledge proofs as bytes, so a change to a test or to a prover does not change them.

#![expect(
    clippy::disallowed_methods,
    reason = "the files are test data, and no input of the ledger"
)]

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use bincode::{Decode, Encode};
use serde_json::Value;
use wmall_ledger::{
    Context, LedgerEvent, ModuleParameter, NEWEST_PROTOCOL, Reader, Runtime, decode,
};

use super::recorder::{self, RecordedBlock, Recording};
use crate::framework::registry::Registry;
use crate::tests::*;

/// The BLAKE3 hash of each released protocol's file. These files never change.
const RELEASED_RECORDING_HASHES: [(u16, &str); 4] = [
    (
        2,
        "3b9828183bfa02e4bfdeacd9df0c1816b42f160ab5d99296a557bc8515ffd949",
    ),
    (
        3,
        "076c085ca251f661bef7778d396d41e2a803c7c0b66550661f54fba1ed265149",
    ),
    (
        4,
        "f567472487814e8a7f11dad1ecf303dc2795a543814f978ba2a0e162ff5a5c49",
    ),
    (
        5,
        "655407cb3bb814a4b557aba7bf8aa595e1a59b117c6d1ea336e79931236be047",
    ),
];
/// A `CoverageCase` is left out of the recorded file if the blocks needed to exercise it take more
/// than this many bytes.
const MAX_BYTES_PER_CASE: usize = 24_000;
/// The maximum size of a recorded file, which keeps it within the repository's limit.
const MAX_FILE_BYTES: usize = 1_000_000;
/// The weight of a successful action; other cases weigh 1. This priority makes all successful
/// actions fit into the file.
const SUCCESSFUL_ACTION_COVERAGE_WEIGHT: usize = 16;

/// A behaviour that a block exercises. `variant` is the index in the module's `Act` or `Due`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum CoverageCase {
    Action {
        module: &'static str,
        variant: u32,
        code: u16,
    },
    Scheduled {
        module: &'static str,
        variant: u32,
        code: u16,
    },
    /// The ledger's own scheduled action.
    HoldExpired,
    /// A path in the JSON of a successful action or of an event. This tells nested variants and options apart.
    Field(String),
}

impl CoverageCase {
    fn weight(&self) -> usize {
        match self {
            Self::Action { code: 0, .. } | Self::Scheduled { code: 0, .. } => {
                SUCCESSFUL_ACTION_COVERAGE_WEIGHT
            }
            _ => 1,
        }
    }
}

fn recording_path(protocol: u16) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("golden/recorded-{protocol}.bin"))
}

/// The contents of a recorded file. Most chains start with the same blocks, so each block is stored
/// only once.
#[derive(Default, Encode, Decode)]
struct PackedRecordings {
    blocks: Vec<RecordedBlock>,
    /// Each chain without its blocks, and the indexes of those blocks.
    chains: Vec<(Recording, Vec<u16>)>,
}

impl PackedRecordings {
    fn add(&mut self, mut recording: Recording) {
        let index_of = |block: RecordedBlock| {
            let index = self
                .blocks
                .iter()
                .position(|known| known.hash == block.hash)
                .unwrap_or_else(|| {
                    self.blocks.push(block);
                    self.blocks.len() - 1
                });
            u16::try_from(index).unwrap()
        };

        let indexes = recording.blocks.drain(..).map(index_of).collect();
        self.chains.push((recording, indexes));
    }

    fn recordings(&self) -> impl Iterator<Item = Recording> {
        self.chains.iter().map(|(chain, indexes)| Recording {
            blocks: indexes
                .iter()
                .map(|index| self.blocks[usize::from(*index)].clone())
                .collect(),
            ..chain.clone()
        })
    }
}

fn encoded_variant_index(payload: &[u8], variants: u32) -> u32 {
    payload
        .first_chunk()
        .filter(|_| variants > 1)
        .map_or(0, |index| u32::from_le_bytes(*index))
}

fn add_json_field_coverage(path: &str, value: &Value, cases: &mut BTreeSet<CoverageCase>) {
    match value {
        Value::Object(fields) => {
            fields.iter().for_each(|(name, value)| {
                add_json_field_coverage(&format!("{path}.{name}"), value, cases)
            });
        }
        Value::Array(items) => items
            .iter()
            .for_each(|item| add_json_field_coverage(path, item, cases)),
        Value::Null | Value::Bool(_) => {
            cases.extend([CoverageCase::Field(format!("{path}={value}"))])
        }
        // A variant without data is a string.
        Value::String(word)
            if word.len() > 2 && word.chars().all(|c| c.is_ascii_lowercase() || c == '_') =>
        {
            cases.insert(CoverageCase::Field(format!("{path}={word}")));
        }
        _ => cases.extend([CoverageCase::Field(path.into())]),
    }
}

/// Wraps [`Modules`] to record the scheduled actions that run, because their receipts do not name
/// their variants.
#[derive(Default)]
struct ObservedRuntime(RefCell<BTreeSet<CoverageCase>>);

// A method that is not forwarded would replay with the trait's default.
#[deny(clippy::missing_trait_methods)]
impl Runtime for ObservedRuntime {
    fn run_due(&self, act: &Body, context: &mut Context<'_, '_>) -> Result<(), u16> {
        let result = Modules.run_due(act, context);
        if let Ok(module) = crate::framework::registry::find_module(act.module) {
            self.0.borrow_mut().insert(CoverageCase::Scheduled {
                module: module.name,
                variant: encoded_variant_index(&act.payload, (module.due_variants)()),
                code: result.err().unwrap_or(0),
            });
        }
        result
    }

    fn run(&self, transaction: &Transaction, context: &mut Context<'_, '_>) -> Result<(), u16> {
        Modules.run(transaction, context)
    }

    fn serve(&self, caller: u16, request: &Body, context: &mut Context<'_, '_>) -> Result<(), u16> {
        Modules.serve(caller, request, context)
    }

    fn knows(&self, body: &Body, protocol: u16) -> bool {
        Modules.knows(body, protocol)
    }

    fn declared_work(&self, body: &Body) -> u64 {
        Modules.declared_work(body)
    }

    fn is_duty(&self, unsigned: &Unsigned) -> bool {
        Modules.is_duty(unsigned)
    }

    fn since(&self, module: u16) -> u16 {
        Modules.since(module)
    }

    fn needs_permit(&self, body: &Body) -> bool {
        Modules.needs_permit(body)
    }

    fn is_follow_up(&self, body: &Body) -> bool {
        Modules.is_follow_up(body)
    }

    fn exemption(&self, unsigned: &Unsigned) -> wmall_ledger::Exemption {
        Modules.exemption(unsigned)
    }

    fn migrations(&self, from: u16) -> Vec<Body> {
        Modules.migrations(from)
    }

    fn proof_weight(&self, body: &Body) -> u32 {
        Modules.proof_weight(body)
    }

    fn verify_proofs(&self, all: &[&Unsigned]) -> Vec<bool> {
        Modules.verify_proofs(all)
    }

    fn parameters(&self) -> &[ModuleParameter] {
        Modules.parameters()
    }
}

/// Adds each `CoverageCase` that a receipt exercises. `body` is `None` for a scheduled action.
fn add_receipt_coverage(
    body: Option<&Body>,
    receipt: &Receipt,
    cases: &mut BTreeSet<CoverageCase>,
) {
    if let Some(body) = body
        && let Ok(module) = crate::framework::registry::find_module(body.module)
    {
        let variant = encoded_variant_index(&body.payload, (module.act_variants)());
        cases.insert(CoverageCase::Action {
            module: module.name,
            variant,
            code: receipt.code,
        });
    }

    if receipt.code != 0 {
        return;
    }

    if receipt
        .ledger_events()
        .any(|event| matches!(event, LedgerEvent::Scheduled { module: 0, .. }))
    {
        cases.insert(CoverageCase::HoldExpired);
    }

    let events = receipt.events.iter().filter_map(crate::decode_event);
    for (module, value) in events.chain(body.and_then(crate::decode_act)) {
        add_json_field_coverage(module, &value, cases);
    }
}

/// Returns the new cases of each block, and stops before the first block whose hash differs from the recorded hash.
/// Only blocks that run under `protocol` have cases.
fn replay(recording: &Recording, protocol: u16) -> Vec<BTreeSet<CoverageCase>> {
    let mut chain = Chain::from_genesis_and_sections(
        &recording.genesis,
        &serde_json::from_str(&recording.sections).unwrap(),
    );
    assert_eq!(
        state_root(&chain.state),
        recording.first_root,
        "the first state differs"
    );

    let mut seen = BTreeSet::new();
    let blocks = recording.blocks.iter().map_while(|block| {
        let runtime = ObservedRuntime::default();
        chain.epoch = block.epoch;
        chain.now = block.time.0 - chain.sequence - 1;
        let done = chain.execute_block_unchecked(&runtime, block.transactions.clone());

        let mut cases = runtime.0.into_inner();
        for (index, outcome) in done.outcomes.iter().enumerate() {
            if let Outcome::Done(receipt) = outcome {
                add_receipt_coverage(
                    block
                        .transactions
                        .get(index)
                        .map(|sent| &sent.unsigned.body),
                    receipt,
                    &mut cases,
                );
            }
        }

        if Reader(&chain.state).protocol().unwrap().0 != protocol {
            cases.clear();
        }
        cases.retain(|case| seen.insert(case.clone()));
        (done.header.hash() == block.hash).then_some(cases)
    });
    blocks.collect()
}

/// Replays the recorded chains of one protocol version, and returns the behaviours that they
/// exercise.
fn replay_protocol(protocol: u16) -> BTreeSet<CoverageCase> {
    let packed: PackedRecordings =
        decode(&std::fs::read(recording_path(protocol)).unwrap()).unwrap();
    let mut cases = BTreeSet::new();
    for (index, recording) in packed.recordings().enumerate() {
        let blocks = replay(&recording, protocol);
        if let Some(block) = recording.blocks.get(blocks.len()) {
            let actions = Vec::from_iter(
                block
                    .transactions
                    .iter()
                    .map(|sent| crate::describe(&sent.unsigned.body)),
            );
            panic!(
                "protocol {protocol}, chain {index}: block {} has another hash: {actions:?}",
                blocks.len() + 1
            );
        }

        cases.extend(blocks.into_iter().flatten());
    }
    cases
}

#[test]
fn recordings_of_released_protocols_are_unchanged() {
    for (protocol, hash) in RELEASED_RECORDING_HASHES {
        assert_eq!(
            blake3::hash(&std::fs::read(recording_path(protocol)).unwrap()).to_string(),
            hash
        );
    }
}

#[test]
fn chains_of_protocol_2_replay_to_the_same_hashes() {
    assert!(replay_protocol(2).contains(&CoverageCase::HoldExpired));
}

#[test]
fn recorded_chains_replay_and_cover_every_action() {
    let recorded = (3..=NEWEST_PROTOCOL).filter(|protocol| recording_path(*protocol).exists());
    let cases = BTreeSet::from_iter(recorded.flat_map(replay_protocol));

    let mut missing = vec![CoverageCase::HoldExpired];
    for found in Modules::ALL {
        let module = found.name;
        missing.extend(
            (0..(found.act_variants)()).map(|variant| CoverageCase::Action {
                module,
                variant,
                code: 0,
            }),
        );
        missing.extend(
            (0..(found.due_variants)()).map(|variant| CoverageCase::Scheduled {
                module,
                variant,
                code: 0,
            }),
        );
    }

    missing.retain(|case| !cases.contains(case));
    // `NEEDS_PROPOSAL` also counts as covered: the action succeeded, but is only valid in a
    // proposal.
    let code = crate::wmall::NEEDS_PROPOSAL;
    missing.retain(|case| !matches!(*case, CoverageCase::Action { module, variant, .. } if cases.contains(&CoverageCase::Action { module, variant, code })));

    assert!(
        missing.is_empty(),
        "use these in a test, and run `make record-chains`: {missing:?}"
    );
}

/// Selects recordings greedily: repeatedly adds the chain prefix that covers the most new cases per
/// new byte.
#[test]
#[ignore = "manual: `make record-chains` runs it"]
fn manual_select_recordings() {
    let protocol = std::env::var("WMALL_PROTOCOL").unwrap().parse().unwrap();
    assert!(
        RELEASED_RECORDING_HASHES
            .iter()
            .all(|(released, _)| *released != protocol),
        "protocol {protocol} is released"
    );

    let files = recorder::recordings_directory()
        .read_dir()
        .unwrap()
        .map(|entry| entry.unwrap().path());
    let read = |path| decode::<Recording>(&std::fs::read(path).unwrap()).unwrap();
    let recordings = Vec::from_iter(BTreeSet::from_iter(files).into_iter().map(read));

    // Some tests edit the state, and their chains replay only up to that point.
    let mut uncovered = Vec::from_iter(
        recordings
            .iter()
            .map(|recording| replay(recording, protocol)),
    );
    let sizes_of = |recording: &Recording| {
        Vec::from_iter(recording.blocks.iter().map(|block| encode(block).len()))
    };
    let mut sizes = Vec::from_iter(recordings.iter().map(sizes_of));

    let mut lengths = BTreeMap::new();
    let mut file = Vec::new();
    loop {
        let prefixes = (0..recordings.len()).flat_map(|chain| {
            (1..).zip(uncovered[chain].iter().zip(&sizes[chain])).scan(
                (0, 1),
                move |sum, (length, (cases, size))| {
                    *sum = (
                        sum.0 + cases.iter().map(CoverageCase::weight).sum::<usize>(),
                        sum.1 + size,
                    );
                    Some(((sum.0 << 32) / sum.1, chain, length))
                },
            )
        });
        let (gain, best, length) = prefixes.max().unwrap();
        if gain < (1 << 32) / MAX_BYTES_PER_CASE {
            break;
        }

        lengths.insert(best, length);
        let larger = encode_recording_prefixes(&recordings, &lengths);
        if larger.len() > MAX_FILE_BYTES {
            break;
        }
        file = larger;

        let covered = BTreeSet::from_iter(uncovered[best][..length].iter().flatten().cloned());
        uncovered
            .iter_mut()
            .flatten()
            .for_each(|cases| cases.retain(|case| !covered.contains(case)));

        // Blocks shared with the selected prefix are already in the file, so they cost no further
        // bytes.
        for (recording, sizes) in recordings.iter().zip(&mut sizes) {
            let pairs = recording
                .blocks
                .iter()
                .zip(&recordings[best].blocks[..length]);
            sizes[..pairs
                .take_while(|(own, kept)| own.hash == kept.hash)
                .count()]
                .fill(0);
        }
    }

    std::fs::write(recording_path(protocol), file).unwrap();
}

/// Encodes a file with prefixes of some recordings. `lengths` maps a recording's index to its
/// number of blocks.
fn encode_recording_prefixes(
    recordings: &[Recording],
    lengths: &BTreeMap<usize, usize>,
) -> Vec<u8> {
    let mut selected = PackedRecordings::default();
    for (chain, length) in lengths {
        let mut recording = recordings[*chain].clone();
        recording.blocks.truncate(*length);
        selected.add(recording);
    }
    encode(&selected)
}

/// Returns the recorded transactions of each action in the registry.
pub(crate) fn recorded_transactions_by_action() -> Vec<Vec<Transaction>> {
    let mut all = BTreeMap::<_, Vec<_>>::new();
    for protocol in 3..=NEWEST_PROTOCOL {
        let packed: PackedRecordings =
            decode(&std::fs::read(recording_path(protocol)).unwrap()).unwrap();
        for sent in packed
            .blocks
            .into_iter()
            .flat_map(|block| block.transactions)
        {
            let body = &sent.unsigned.body;
            if crate::check(body, NEWEST_PROTOCOL).is_ok() {
                let variants = (crate::framework::registry::find_module(body.module)
                    .unwrap()
                    .act_variants)();
                all.entry((body.module, encoded_variant_index(&body.payload, variants)))
                    .or_default()
                    .push(sent);
            }
        }
    }

    assert_eq!(
        all.len() as u32,
        Modules::ALL
            .iter()
            .map(|module| (module.act_variants)())
            .sum::<u32>()
    );
    all.into_values().collect()
}
