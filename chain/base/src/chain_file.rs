//! The contents of `chain.toml`, the file of a genesis on which all members agree.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use wmall_base::human;
use wmall_ledger::{
    AccountId, ArchiveRule, Council, FirstAsset, Genesis, Parameters, Predecessor, encode,
};
use wmall_rbft::Time;

use crate::encoded::Hex;
use crate::key_file::deserialize_keys;
use crate::parameters::ParametersView;
use crate::units::{ParametersEntry, RawArchiveRule};

/// The modules' sections of a genesis, by module name.
pub type Sections = BTreeMap<String, serde_json::Map<String, serde_json::Value>>;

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
        Self {
            threshold: keys.len() as u8 / 2 + 1,
            keys,
        }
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

/// Limits for archive segments, and the snapshot interval. A segment is sealed at the first multiple of
/// `checkpoint_interval` at which it has reached any of its limits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "RawArchiveRule")]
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

impl TryFrom<RawArchiveRule> for ArchiveRuleEntry {
    type Error = String;

    fn try_from(rule: RawArchiveRule) -> Result<Self, String> {
        let RawArchiveRule {
            segment_bytes,
            segment_blocks,
            snapshot_blocks,
            ..
        } = rule;
        Ok(Self {
            segment_bytes,
            segment_blocks,
            segment_ms: rule.age_ms()?,
            snapshot_blocks,
        })
    }
}

impl Default for ArchiveRuleEntry {
    fn default() -> Self {
        let ArchiveRule {
            bytes,
            blocks,
            age_ms,
            snapshot_blocks,
        } = ArchiveRule::default();
        Self {
            segment_bytes: bytes,
            segment_blocks: blocks,
            segment_ms: age_ms,
            snapshot_blocks,
        }
    }
}

impl ArchiveEntry {
    fn to_archive_rule(self) -> Option<ArchiveRule> {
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

    /// Returns the format version that `chain.toml` needs for a chain that starts with protocol 1.
    /// The version depends on whether the chain has an archive and whether it continues an earlier
    /// chain.
    pub fn version_of(archive: ArchiveEntry, predecessor: Option<PredecessorEntry>) -> u8 {
        Genesis::version_of(predecessor.is_some(), archive.to_archive_rule().is_some())
    }

    /// Returns the genesis without its validators.
    pub(crate) fn genesis_without_validators(&self) -> Genesis {
        let asset = |entry: &AssetEntry| FirstAsset {
            name: entry.name.clone(),
            decimals: entry.decimals,
            issuer: AccountId(entry.issuer.0),
            balances: entry
                .balances
                .iter()
                .map(|b| (AccountId(b.account.0), b.units))
                .collect(),
        };

        let mut keys: Vec<_> = self.council.keys.iter().map(|key| key.0).collect();
        keys.sort_unstable();

        Genesis {
            version: self.version,
            parameters: Parameters::from(&self.parameters),
            time: Time(self.time_ms),
            validators: Vec::new(),
            council: Council {
                keys,
                threshold: self.council.threshold,
            },
            assets: self.assets.iter().map(asset).collect(),
            predecessor: self.predecessor.map(|before| Predecessor {
                chain: before.chain.0,
                checkpoint: before.checkpoint.0,
            }),
            archive: self.archive.to_archive_rule(),
        }
    }

    /// Returns the digest that a validator signs to join the genesis. It includes the modules'
    /// `sections`, which are not hashed into the chain id. The chain id fixes the validators' keys,
    /// and their signatures in turn fix the sections.
    pub(crate) fn signing_digest(&self, sections: &Sections, address: &String) -> [u8; 32] {
        let mut signed = encode(&(self.genesis_without_validators().id().0, address));
        if !sections.is_empty() {
            let mut sections = serde_json::json!(sections);
            sections.sort_all_objects();
            signed.extend(sections.to_string().as_bytes());
        }
        blake3::derive_key("wmall 2026 genesis validator v1", &signed)
    }
}
