//! The beginning of a chain as a folder that its members pass around: `chain.toml`, and a signed file of each
//! validator in `validators/`. The files may be added in any order; all members see the same chain id.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use wmall_base::human;
use wmall_ledger::{
    AccountId, ArchiveRule, AssetId, BadGenesis, Council, FeeRule, FirstAsset, FirstValidator, Genesis,
    Parameters, Predecessor, encode,
};
use wmall_rbft::{Checker, Signer, Time, Zip215};

use crate::encoded::{Bytes, Hex};
use crate::files::{FileError, at, malformed, read, write_new};
use crate::key_file::KeyFile;
use crate::units::{ParametersEntry, WrittenRule};
use crate::views::{FeeView, ParametersView};

const CHAIN: &str = "chain.toml";
const VALIDATORS: &str = "validators";

/// The council of a chain.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CouncilEntry {
    /// Signatures that an act of the council needs.
    pub threshold: u8,
    /// Public keys.
    pub keys: Vec<Hex>,
}

impl CouncilEntry {
    /// Of these members more than half are needed.
    pub fn by_majority(keys: Vec<Hex>) -> Self {
        Self { threshold: keys.len() as u8 / 2 + 1, keys }
    }
}

/// An account's first units of an asset.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BalanceEntry {
    /// The account.
    pub account: Hex,
    /// Its units.
    pub units: u64,
}

/// An asset that the chain begins with.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AssetEntry {
    /// Its name.
    pub name: String,
    /// Digits behind the point when it is shown.
    pub decimals: u8,
    /// The account that may issue more of it.
    pub issuer: Hex,
    /// Units that accounts begin with.
    #[serde(default)]
    pub balances: Vec<BalanceEntry>,
}

/// Where the blocks of a chain are kept for good.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ArchiveEntry {
    /// By the validators alone: what is final counts as archived.
    #[default]
    None,
    /// In a store. Final blocks count as archived once the store has them.
    Store(ArchiveRuleEntry),
}

/// The first of the segment's bounds that is reached since the last one was sealed, and the next checkpoint,
/// end a segment.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "WrittenRule")]
pub struct ArchiveRuleEntry {
    /// Bytes of a segment.
    #[serde(with = "human::size")]
    pub segment_bytes: u64,
    /// Blocks of one.
    pub segment_blocks: u64,
    /// Block time that it covers, in milliseconds.
    #[serde(rename = "segment_age", with = "human::duration")]
    pub segment_ms: u64,
    /// Blocks from one snapshot of the state to the next.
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

/// A chain that has come to its end, and goes on as this one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PredecessorEntry {
    /// Its id.
    pub chain: Hex,
    /// Digest of the checkpoint that this chain begins from.
    pub checkpoint: Hex,
}

/// `chain.toml`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ChainFile {
    /// 1; 2 with a predecessor; 3 with an archive in a store.
    pub version: u8,
    /// The time of the first state, in milliseconds since the Unix epoch.
    pub time_ms: u64,
    /// Where its blocks are kept.
    #[serde(default)]
    pub archive: ArchiveEntry,
    /// The parameters of the chain.
    #[serde(with = "ParametersEntry")]
    pub parameters: ParametersView,
    /// Its council.
    pub council: CouncilEntry,
    /// The chain before it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub predecessor: Option<PredecessorEntry>,
    /// Its assets, numbered from 0 on.
    #[serde(default)]
    pub assets: Vec<AssetEntry>,
}

/// A file in `validators/`.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct ValidatorFile {
    key: Hex,
    address: String,
    /// Of the key, over the chain's file and the address.
    signature: Bytes,
}

/// Why a folder is no genesis.
#[derive(Debug, thiserror::Error)]
pub enum GenesisError {
    /// A file can't be used.
    #[error(transparent)]
    File(#[from] FileError),
    /// No chain can begin so.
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
    /// A chain that follows no other, with the usual parameters and no asset.
    pub fn new(time_ms: u64, council: CouncilEntry, archive: ArchiveEntry) -> Self {
        Self {
            version: Self::version_of(archive, None),
            time_ms,
            archive,
            parameters: (&Parameters::default()).into(),
            council,
            predecessor: None,
            assets: Vec::new(),
        }
    }

    /// The version of a file with these.
    pub fn version_of(archive: ArchiveEntry, predecessor: Option<PredecessorEntry>) -> u8 {
        Genesis::version_of(predecessor.is_some(), archive.rule().is_some())
    }

    /// The genesis without its validators.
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

    /// The bytes that a validator signs.
    fn signed(&self, address: &String) -> [u8; 32] {
        blake3::derive_key("wmall 2026 genesis validator v1", &encode(&(self.genesis().id().0, address)))
    }
}

/// The folder.
pub struct GenesisFiles {
    folder: PathBuf,
}

impl GenesisFiles {
    /// The files in this folder.
    pub fn new(folder: &Path) -> Self {
        Self { folder: folder.to_path_buf() }
    }

    /// Whether the folder has been begun.
    pub fn exists(&self) -> bool {
        self.folder.join(CHAIN).exists()
    }

    /// Begins a folder that has none yet.
    pub fn create(&self, chain: &ChainFile) -> Result<(), FileError> {
        self.begin(&toml::to_string(chain).map_err(|e| malformed(&self.folder.join(CHAIN), e))?)
    }

    fn begin(&self, chain: &str) -> Result<(), FileError> {
        let validators = self.folder.join(VALIDATORS);
        fs::create_dir_all(&validators).map_err(at(&validators))?;
        write_new(&self.folder.join(CHAIN), chain, 0o644)
    }

    fn chain(&self) -> Result<ChainFile, FileError> {
        let path = self.folder.join(CHAIN);
        toml::from_str(&read(&path)?).map_err(|e| malformed(&path, e))
    }

    /// Adds a validator, signed with its key. Returns its file.
    pub fn add(&self, key: &KeyFile, address: &str) -> Result<PathBuf, FileError> {
        let address = address.to_string();
        let signature = key.signer().sign(&self.chain()?.signed(&address));
        let public = Hex(key.public());
        let path = self.folder.join(VALIDATORS).join(format!("{public}.toml"));
        let file = ValidatorFile { key: public, address, signature: Bytes(signature.to_vec()) };
        let text = toml::to_string(&file).map_err(|e| malformed(&path, e))?;
        write_new(&path, &text, 0o644)?;
        Ok(path)
    }

    /// Copies the files to a folder that is not there yet. It gets its name once it has all of them.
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

    /// Reads all files, and checks every signature. Seats follow the order of the keys.
    pub fn load(&self) -> Result<Genesis, GenesisError> {
        let (chain, mut validators) = (self.chain()?, BTreeMap::new());
        for path in self.validator_files()? {
            let file: ValidatorFile = toml::from_str(&read(&path)?).map_err(|e| malformed(&path, e))?;
            let signature = file.signature.0.try_into().unwrap_or([0; 64]);
            if !Zip215.check(&file.key.0, &chain.signed(&file.address), &signature) {
                return Err(malformed(
                    &path,
                    "the signature does not match this chain.toml, address and key",
                )
                .into());
            }
            validators.insert(file.key.0, FirstValidator { key: file.key.0, address: file.address });
        }
        let genesis = Genesis { validators: validators.into_values().collect(), ..chain.genesis() };
        genesis.check()?;
        Ok(genesis)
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
        assert!(read(&text.replace("256KiB", "4GiB")).unwrap_err().contains("4GiB is too much"));
        assert!(read(&text.replace("\"1h\"", "3600")).is_err(), "seconds would pass for milliseconds");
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
        // A successor is another chain, and says so in the second version alone.
        let predecessor = Predecessor { chain: one.id().0.0, checkpoint: [7; 32] };
        let next = Genesis { version: 2, predecessor: Some(predecessor), ..one.clone() };
        assert_eq!(wmall_ledger::decode::<Genesis>(&encode(&next)), Ok(next.clone()));
        assert!(next.id() != one.id() && next.state().is_ok());
        assert!(Genesis { version: 1, ..next.clone() }.state().is_err());
        let archived = Genesis { version: 3, archive: Some(ArchiveRule::default()), ..next };
        assert_eq!(wmall_ledger::decode::<Genesis>(&encode(&archived)), Ok(archived.clone()));
        assert!(archived.id() != one.id() && archived.state().is_ok());
        assert!(Genesis { version: 2, ..archived }.state().is_err());
        // A validator's word is for one chain.toml and no other.
        let path = folders[0].path().join(CHAIN);
        let text = fs::read_to_string(&path).unwrap().replace("units = 5", "units = 6");
        fs::write(&path, text).unwrap();
        assert!(matches!(chains[0].load(), Err(GenesisError::File(FileError::Malformed { .. }))));
    }
}
