//! The genesis directory that a chain's members pass around: `chain.toml`, and one signed file per validator
//! in `validators/`.
//!
//! Validator files can be added in any order; all members compute the same chain id.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use serde::de::IntoDeserializer;
use serde::{Deserialize, Serialize};
use toml::de::DeTable;
use wmall_base::human;
use wmall_chain_runtime::{Sections, launch};
use wmall_ledger::{
    AccountId, ArchiveRule, AssetId, BadGenesis, BadParameters, Council, FeeRule, FirstAsset, FirstValidator,
    Genesis, Parameters, Predecessor, encode,
};
use wmall_rbft::{Checker, Signer, Time, Zip215};

use crate::encoded::{Bytes, Hex};
use crate::files::{FileError, at, malformed, read, write_new};
use crate::key_file::{KeyFile, deserialize_keys};
use crate::units::{ParametersEntry, WrittenRule};
use crate::views::{FeeView, ParametersView};

const CHAIN: &str = "chain.toml";
const VALIDATORS: &str = "validators";
/// The table of `chain.toml` that has the modules' sections.
const MODULES: &str = "modules";

/// The council: the multi-signature account that decides on validators and parameters.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CouncilEntry {
    /// Number of signatures that a council transaction needs.
    pub threshold: u8,
    /// Public keys of the council's members.
    #[serde(deserialize_with = "deserialize_keys")]
    pub keys: Vec<Hex>,
}

impl CouncilEntry {
    /// Creates a council in which more than half of `keys` must sign.
    pub fn by_majority(keys: Vec<Hex>) -> Self {
        Self { threshold: keys.len() as u8 / 2 + 1, keys }
    }
}

/// An account's initial balance of an asset.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BalanceEntry {
    /// Id of the account.
    pub account: Hex,
    /// Initial balance, in the asset's smallest unit.
    pub units: u64,
}

/// An asset defined in the genesis.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AssetEntry {
    /// Name of the asset.
    pub name: String,
    /// Number of decimal places used to display amounts.
    pub decimals: u8,
    /// The account that may issue more of the asset.
    pub issuer: Hex,
    /// Initial balances.
    #[serde(default)]
    pub balances: Vec<BalanceEntry>,
}

/// Where a chain's blocks are stored permanently.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ArchiveEntry {
    /// Only on the validators. A block counts as archived as soon as it is final.
    #[default]
    None,
    /// In a Wmall store. A final block counts as archived once the store has it.
    Store(ArchiveRuleEntry),
}

/// Limits for archive segments, and the snapshot interval. A segment is sealed at the first checkpoint at
/// which it has reached any of its limits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "WrittenRule")]
pub struct ArchiveRuleEntry {
    /// Size limit of a segment, in bytes.
    #[serde(with = "human::size")]
    pub segment_bytes: u64,
    /// Limit on the number of blocks in a segment.
    pub segment_blocks: u64,
    /// Limit on the block time that a segment spans, in milliseconds.
    #[serde(rename = "segment_age", with = "human::duration")]
    pub segment_ms: u64,
    /// Number of blocks between state snapshots.
    pub snapshot_blocks: u64,
}

impl TryFrom<WrittenRule> for ArchiveRuleEntry {
    type Error = String;

    fn try_from(rule: WrittenRule) -> Result<Self, String> {
        let WrittenRule { segment_bytes, segment_blocks, snapshot_blocks, .. } = rule;
        Ok(Self { segment_bytes, segment_blocks, segment_ms: rule.age_ms()?, snapshot_blocks })
    }
}

impl Default for ArchiveRuleEntry {
    fn default() -> Self {
        let ArchiveRule { bytes, blocks, age_ms, snapshot_blocks } = ArchiveRule::default();
        Self { segment_bytes: bytes, segment_blocks: blocks, segment_ms: age_ms, snapshot_blocks }
    }
}

impl ArchiveEntry {
    fn rule(self) -> Option<ArchiveRule> {
        match self {
            Self::None => None,
            Self::Store(entry) => Some(ArchiveRule {
                bytes: entry.segment_bytes,
                blocks: entry.segment_blocks,
                age_ms: entry.segment_ms,
                snapshot_blocks: entry.snapshot_blocks,
            }),
        }
    }
}

/// The chain whose final state this chain starts from.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PredecessorEntry {
    /// Id of the predecessor chain.
    pub chain: Hex,
    /// Digest of the predecessor's checkpoint that this chain starts from.
    pub checkpoint: Hex,
}

/// The contents of `chain.toml`, apart from the modules' [`Sections`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ChainFile {
    /// Format version; see [`Genesis::version`].
    pub version: u8,
    /// Genesis time, in milliseconds since the Unix epoch.
    pub time_ms: u64,
    /// Where the chain's blocks are archived.
    #[serde(default)]
    pub archive: ArchiveEntry,
    /// Initial parameters of the chain.
    #[serde(with = "ParametersEntry")]
    pub parameters: ParametersView,
    /// Initial council.
    pub council: CouncilEntry,
    /// The chain that this one succeeds, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub predecessor: Option<PredecessorEntry>,
    /// Initial assets, numbered from 0 in this order.
    #[serde(default)]
    pub assets: Vec<AssetEntry>,
}

/// A file in `validators/`.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct ValidatorFile {
    key: Hex,
    address: String,
    /// Signature by `key` over the contents of `chain.toml` and `address`.
    signature: Bytes,
}

/// An error loading a genesis directory.
#[derive(Debug, thiserror::Error)]
pub enum GenesisError {
    /// A file is unreadable or malformed, or has an invalid signature.
    #[error(transparent)]
    File(#[from] FileError),
    /// The files do not describe a valid chain, for example because there are too few validators.
    #[error(transparent)]
    Genesis(#[from] BadGenesis),
}

impl From<&Parameters> for ParametersView {
    fn from(parameters: &Parameters) -> Self {
        let Parameters { checkpoint_interval, archive_bound, max_batches, max_batch_bytes, fees } =
            *parameters;
        let FeeRule { asset, base, per_byte, per_leaf } = fees;
        let fees = FeeView { asset: asset.0, base, per_byte, per_leaf };
        Self { checkpoint_interval, archive_bound, max_batches, max_batch_bytes, fees }
    }
}

impl From<&ParametersView> for Parameters {
    fn from(view: &ParametersView) -> Self {
        let FeeView { asset, base, per_byte, per_leaf } = view.fees;
        Self {
            checkpoint_interval: view.checkpoint_interval,
            archive_bound: view.archive_bound,
            max_batches: view.max_batches,
            max_batch_bytes: view.max_batch_bytes,
            fees: FeeRule { asset: AssetId(asset), base, per_byte, per_leaf },
        }
    }
}

impl ChainFile {
    /// Creates a chain definition for the newest protocol, with default parameters, no predecessor and no assets.
    pub fn new(time_ms: u64, council: CouncilEntry, archive: ArchiveEntry) -> Self {
        Self {
            version: Genesis::version_for(wmall_ledger::NEWEST_PROTOCOL),
            time_ms,
            archive,
            parameters: (&Parameters::default()).into(),
            council,
            predecessor: None,
            assets: Vec::new(),
        }
    }

    /// Returns the format version that a file of protocol 1 with this archive and predecessor needs.
    pub fn version_of(archive: ArchiveEntry, predecessor: Option<PredecessorEntry>) -> u8 {
        Genesis::version_of(predecessor.is_some(), archive.rule().is_some())
    }

    /// Returns the genesis without its validators.
    fn genesis(&self) -> Genesis {
        let asset = |entry: &AssetEntry| FirstAsset {
            name: entry.name.clone(),
            decimals: entry.decimals,
            issuer: AccountId(entry.issuer.0),
            balances: entry.balances.iter().map(|b| (AccountId(b.account.0), b.units)).collect(),
        };
        let mut keys: Vec<_> = self.council.keys.iter().map(|key| key.0).collect();
        keys.sort_unstable();
        Genesis {
            version: self.version,
            parameters: Parameters::from(&self.parameters),
            time: Time(self.time_ms),
            validators: Vec::new(),
            council: Council { keys, threshold: self.council.threshold },
            assets: self.assets.iter().map(asset).collect(),
            predecessor: self
                .predecessor
                .map(|before| Predecessor { chain: before.chain.0, checkpoint: before.checkpoint.0 }),
            archive: self.archive.rule(),
        }
    }

    /// Returns the digest that a validator signs. The chain id covers the validators' keys, and their signatures
    /// cover the sections.
    fn signed(&self, sections: &Sections, address: &String) -> [u8; 32] {
        let mut signed = encode(&(self.genesis().id().0, address));
        if !sections.is_empty() {
            let mut sections = serde_json::json!(sections);
            sections.sort_all_objects();
            signed.extend(sections.to_string().as_bytes());
        }
        blake3::derive_key("wmall 2026 genesis validator v1", &signed)
    }
}

/// A genesis directory.
pub struct GenesisFiles {
    folder: PathBuf,
}

impl GenesisFiles {
    /// Creates a handle for the directory `folder`, without accessing it.
    pub fn new(folder: &Path) -> Self {
        Self { folder: folder.to_path_buf() }
    }

    /// Returns whether the directory contains `chain.toml`.
    pub fn exists(&self) -> bool {
        self.folder.join(CHAIN).exists()
    }

    /// Creates the directory and writes `chain.toml`. Fails if that file exists.
    pub fn create(&self, chain: &ChainFile) -> Result<(), FileError> {
        self.create_with(chain, &Sections::new())
    }

    /// Like [`Self::create`], with sections for the modules.
    pub fn create_with(&self, chain: &ChainFile, sections: &Sections) -> Result<(), FileError> {
        let modules = BTreeMap::from_iter((!sections.is_empty()).then_some((MODULES, sections)));
        let text = toml::to_string(chain).and_then(|chain| Ok(chain + "\n" + &toml::to_string(&modules)?));
        self.begin(&text.map_err(|e| malformed(&self.folder.join(CHAIN), e))?)
    }

    fn begin(&self, chain: &str) -> Result<(), FileError> {
        let validators = self.folder.join(VALIDATORS);
        fs::create_dir_all(&validators).map_err(at(&validators))?;
        write_new(&self.folder.join(CHAIN), chain, 0o644)
    }

    fn chain(&self) -> Result<(ChainFile, Sections), FileError> {
        let path = self.folder.join(CHAIN);
        let text = read(&path)?;
        // Deserializing the parsed document keeps the line numbers in errors.
        let parse = || {
            let mut document = DeTable::parse(&text)?;
            let modules = document.get_mut().remove(MODULES);
            let sections =
                modules.map(|modules| Sections::deserialize(modules.into_deserializer())).transpose()?;
            Ok((ChainFile::deserialize(document.into_deserializer())?, sections.unwrap_or_default()))
        };
        parse().map_err(|mut error: toml::de::Error| {
            error.set_input(Some(&text));
            malformed(&path, error)
        })
    }

    /// Returns the modules' sections. [`Self::load`] verifies them.
    pub fn sections(&self) -> Result<Sections, FileError> {
        Ok(self.chain()?.1)
    }

    /// Adds a validator's file, signed with its key, and returns the file's path. Fails if the key was
    /// already added.
    pub fn add(&self, key: &KeyFile, address: &str) -> Result<PathBuf, FileError> {
        let address = address.to_string();
        let (chain, sections) = self.chain()?;
        let signature = key.signer().sign(&chain.signed(&sections, &address));
        let public = Hex(key.public());
        let path = self.folder.join(VALIDATORS).join(format!("{public}.toml"));
        let file = ValidatorFile { key: public, address, signature: Bytes(signature.to_vec()) };
        let text = toml::to_string(&file).map_err(|e| malformed(&path, e))?;
        write_new(&path, &text, 0o644)?;
        Ok(path)
    }

    /// Copies the genesis to the new directory `folder`. The copy is renamed into place once it is complete.
    pub fn copy_to(&self, folder: &Path) -> Result<(), FileError> {
        let part = folder.with_extension("new");
        if part.exists() {
            fs::remove_dir_all(&part).map_err(at(&part))?;
        }
        Self::new(&part).begin(&read(&self.folder.join(CHAIN))?)?;
        for path in self.validator_files()? {
            let name = path.file_name().unwrap_or_default();
            write_new(&part.join(VALIDATORS).join(name), &read(&path)?, 0o644)?;
        }
        fs::rename(&part, folder).map_err(at(folder))
    }

    fn validator_files(&self) -> Result<Vec<PathBuf>, FileError> {
        let folder = self.folder.join(VALIDATORS);
        let paths = fs::read_dir(&folder).map_err(at(&folder))?.map(|entry| Ok(entry?.path()));
        let paths: Vec<PathBuf> = paths.collect::<std::io::Result<_>>().map_err(at(&folder))?;
        Ok(paths.into_iter().filter(|path| path.extension().is_some_and(|e| e == "toml")).collect())
    }

    /// Reads all files, verifies every signature and returns the genesis. Validators are ordered by public
    /// key.
    pub fn load(&self) -> Result<Genesis, GenesisError> {
        let ((chain, sections), mut validators) = (self.chain()?, BTreeMap::new());
        for path in self.validator_files()? {
            let file: ValidatorFile = toml::from_str(&read(&path)?).map_err(|e| malformed(&path, e))?;
            let signature = file.signature.0.try_into().unwrap_or([0; 64]);
            if !Zip215.check(&file.key.0, &chain.signed(&sections, &file.address), &signature) {
                return Err(malformed(
                    &path,
                    "the signature does not match this chain.toml, address and key",
                )
                .into());
            }
            validators.insert(file.key.0, FirstValidator { key: file.key.0, address: file.address });
        }
        let genesis = Genesis { validators: validators.into_values().collect(), ..chain.genesis() };
        match launch(&genesis, &sections, &BTreeMap::new()) {
            // The fee asset may come from the predecessor's state.
            Err(BadGenesis::Parameters(BadParameters::Fees(_))) if genesis.predecessor.is_some() => {
                Ok(genesis)
            }
            launched => Ok(launched.map(|_| genesis)?),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chain(keys: &[KeyFile]) -> ChainFile {
        ChainFile {
            version: 1,
            archive: ArchiveEntry::None,
            predecessor: None,
            time_ms: 1_766_000_000_000,
            parameters: ParametersView::from(&Parameters::default()),
            council: CouncilEntry { threshold: 1, keys: vec![Hex(keys[0].public())] },
            assets: vec![AssetEntry {
                name: "points".into(),
                decimals: 2,
                issuer: keys[0].account().into(),
                balances: vec![BalanceEntry { account: keys[1].account().into(), units: 5 }],
            }],
        }
    }

    #[test]
    fn sizes_and_durations_have_units_and_a_file_without_them_is_the_same_chain() {
        let keys = [(); 2].map(|()| KeyFile::generate().unwrap());
        let file = ChainFile { archive: ArchiveEntry::Store(ArchiveRuleEntry::default()), ..chain(&keys) };
        let text = toml::to_string(&file).unwrap();
        let read = |text: &str| toml::from_str::<ChainFile>(text).map_err(|e| e.to_string());
        assert_eq!(read(&text), Ok(file.clone()));
        for (written, former) in [
            ("segment_bytes = \"64MiB\"", "segment_bytes = 67108864"),
            ("segment_age = \"1h\"", "segment_ms = 3600000"),
            ("max_batch_bytes = \"256KiB\"", "max_batch_bytes = 262144"),
        ] {
            assert!(text.contains(written), "{text}");
            assert_eq!(read(&text.replace(written, former)), Ok(file.clone()));
        }
        assert!(read(&text.replace("256KiB", "4GiB")).unwrap_err().contains("4GiB is too large"));
        assert!(read(&text.replace("\"1h\"", "3600")).is_err(), "seconds would pass for milliseconds");
    }

    #[test]
    fn the_validators_signatures_cover_the_sections() {
        let (keys, directory) =
            ([(); 4].map(|()| KeyFile::generate().unwrap()), tempfile::tempdir().unwrap());
        let (files, path) = (GenesisFiles::new(directory.path()), directory.path().join(CHAIN));
        let sections = serde_json::json!({ "ledger": { "restricted": 1 }, "council": { "permits": [keys[2].account().address()] } });
        let sections: Sections = serde_json::from_value(sections).unwrap();
        files
            .create_with(&ChainFile { version: Genesis::version_for(2), ..chain(&keys) }, &sections)
            .unwrap();
        keys.iter().for_each(|key| drop(files.add(key, "v:7600").unwrap()));
        assert_eq!((files.load().unwrap().protocol(), files.sections().unwrap()), (2, sections));
        let text = fs::read_to_string(&path).unwrap();
        for (changed, error) in [("restricted = 0", "signature"), ("restricted = 1\n[other]", "line ")] {
            fs::write(&path, text.replace("restricted = 1", changed)).unwrap();
            assert!(files.load().unwrap_err().to_string().contains(error));
        }
    }

    #[test]
    fn members_add_themselves_in_any_order_and_see_one_chain() {
        let keys: Vec<KeyFile> = (0..4).map(|_| KeyFile::generate().unwrap()).collect();
        let folders = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
        let chains = folders.each_ref().map(|folder| {
            let files = GenesisFiles::new(folder.path());
            files.create(&chain(&keys)).unwrap();
            files
        });
        for (i, key) in keys.iter().enumerate() {
            chains[0].add(key, &format!("v{i}:7600")).unwrap();
        }
        assert!(matches!(chains[1].load(), Err(GenesisError::Genesis(_))), "too few validators");
        for (i, key) in keys.iter().enumerate().rev() {
            chains[1].add(key, &format!("v{i}:7600")).unwrap();
        }
        let [one, other] = chains.each_ref().map(|files| files.load().unwrap());
        assert_eq!(one.id(), other.id());
        assert!(chains[0].add(&keys[0], "elsewhere:1").is_err(), "a validator is added once");
        // A successor has a different chain id, and cannot be expressed in format version 1.
        let predecessor = Predecessor { chain: one.id().0.0, checkpoint: [7; 32] };
        let next = Genesis { version: 2, predecessor: Some(predecessor), ..one.clone() };
        assert_eq!(wmall_ledger::decode::<Genesis>(&encode(&next)), Ok(next.clone()));
        assert!(next.id() != one.id() && next.state().is_ok());
        assert!(Genesis { version: 1, ..next.clone() }.state().is_err());
        let archived = Genesis { version: 3, archive: Some(ArchiveRule::default()), ..next };
        assert_eq!(wmall_ledger::decode::<Genesis>(&encode(&archived)), Ok(archived.clone()));
        assert!(archived.id() != one.id() && archived.state().is_ok());
        assert!(Genesis { version: 2, ..archived }.state().is_err());
        // A validator's signature is valid for only one `chain.toml`.
        let path = folders[0].path().join(CHAIN);
        let text = fs::read_to_string(&path).unwrap().replace("units = 5", "units = 6");
        fs::write(&path, text).unwrap();
        assert!(matches!(chains[0].load(), Err(GenesisError::File(FileError::Malformed { .. }))));
    }
}
