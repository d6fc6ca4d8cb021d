//! `wmall chain genesis`: creates, extends and verifies a genesis directory.

use wmall_chain_api::{
    ArchiveEntry, ArchiveRuleEntry, AssetEntry, BalanceEntry, ChainFile, CouncilEntry,
    GenesisFiles, PredecessorEntry,
};
use wmall_chain_runtime::Sections;
use wmall_chain_runtime::channels::{self, channel_name};
use wmall_ledger::{Genesis, NEWEST_PROTOCOL, Predecessor};
use wmall_proto::BucketName;

use super::account::parse_key;
use super::protected_key::open_signing_key;
use crate::cmd::prelude::*;

#[derive(Debug, Subcommand)]
pub(crate) enum GenesisCommand {
    /// Create a genesis directory for the founding members to pass around.
    #[command(after_help = "wmall chain genesis new --dir genesis --council $KEY --archive")]
    New {
        /// Genesis directory to create.
        #[arg(long)]
        dir: PathBuf,
        /// Public key of a member of the council, which governs the validator set and the parameters.
        /// Repeatable.
        #[arg(long = "council", required = true, value_parser = parse_key, value_name = "KEY")]
        council: Vec<Hex>,
        /// Number of signatures that a council decision needs. [default: more than half of the council]
        #[arg(long)]
        threshold: Option<u8>,
        /// Asset to create in the genesis: its name, its number of decimal places and the address of the issuing
        /// account, and optionally the issuer's initial balance in base units. Repeatable.
        #[arg(long = "asset", value_name = "NAME:DECIMALS:ISSUER[:UNITS]")]
        assets: Vec<String>,
        /// Genesis directory of an old chain that has lost too many validators to continue. The new chain
        /// starts from the old chain's latest snapshot, and keeps its accounts, balances and assets.
        #[arg(
            long,
            value_name = "FOLDER",
            requires = "snapshots",
            conflicts_with = "protocol"
        )]
        successor_of: Option<PathBuf>,
        /// The `snapshots` directory inside the data directory of one of the old chain's validators.
        #[arg(long, value_name = "FOLDER", requires = "successor_of")]
        snapshots: Option<PathBuf>,
        /// Archive the chain's blocks in a storage cluster. The segment size can then be edited in
        /// chain.toml.
        #[arg(long)]
        archive: bool,
        /// Make the chain a channel with this name, whose archive is sealed.
        #[arg(long, value_name = "NAME", conflicts_with = "successor_of")]
        channel: Option<wmall_proto::NodeName>,
        #[command(flatten)]
        protocol: ProtocolArg,
    },
    /// Add a validator to the genesis, signed with the validator's key.
    #[command(
        after_help = "wmall chain genesis add --dir genesis --key validator.key --address validator-1.example.net:7700"
    )]
    Add {
        /// Genesis directory, as created by `chain genesis new`.
        #[arg(long)]
        dir: PathBuf,
        /// The validator's key file, as created by `validator init`.
        #[arg(long, value_name = "FILE")]
        key: PathBuf,
        /// Address at which the other validators reach this validator.
        #[arg(long, value_name = "HOST:PORT", value_parser = wmall_proto::Address::parse_dialled)]
        address: wmall_proto::Address,
    },
    /// Verify a genesis directory and print the chain id.
    ///
    /// Every member must get the same chain id.
    #[command(after_help = "wmall chain genesis verify --dir genesis")]
    Verify {
        /// Genesis directory to verify.
        #[arg(long)]
        dir: PathBuf,
        /// Genesis directory of the predecessor chain. Also checks that its validators signed the state that
        /// the new chain starts from.
        #[arg(long, value_name = "FOLDER")]
        successor_of: Option<PathBuf>,
    },
}

// The option of every command that creates a genesis. A doc comment here would replace the command's help.
#[derive(Debug, Clone, Copy, clap::Args)]
pub(crate) struct ProtocolArg {
    /// Protocol version of the first block. Choose 4 if a validator or a follower runs release 0.3.0, and 3 for
    /// release 0.2.0, which also needs a store below feature level 7.
    #[arg(long, default_value_t = NEWEST_PROTOCOL, value_name = "N", value_parser = clap::value_parser!(u16).range(3..=i64::from(NEWEST_PROTOCOL)))]
    protocol: u16,
}

impl ProtocolArg {
    pub(super) fn genesis_version(self) -> u8 {
        Genesis::version_for(self.protocol)
    }
}

/// Summary of a genesis that passed verification.
#[derive(Serialize, JsonSchema)]
pub(crate) struct VerifiedGenesis {
    chain: Hex,
    validators: Vec<String>,
    /// Height of the predecessor chain's block whose state this chain starts from; null if there is no
    /// predecessor.
    begins_behind: Option<u64>,
    /// Buckets that the validators write the archive to.
    buckets: Vec<BucketName>,
}

pub(crate) fn run_genesis_command(context: &Context, command: GenesisCommand) -> Outcome {
    let failed = |e: &dyn std::error::Error| Failure::local("cannot use the genesis", e);
    match command {
        GenesisCommand::New {
            dir,
            council,
            threshold,
            assets,
            successor_of,
            snapshots,
            archive,
            channel,
            protocol,
        } => {
            let succeed = |(old, snapshots): (PathBuf, PathBuf)| {
                let old = GenesisFiles::new(&old).load().map_err(|e| failed(&e))?;
                let Predecessor { chain, checkpoint } =
                    wmall_chain::succeed(&old, &snapshots, &dir).map_err(|e| failed(&e))?;
                Ok::<_, Failure>(PredecessorEntry {
                    chain: Hex(chain),
                    checkpoint: Hex(checkpoint),
                })
            };

            let inherited = successor_of
                .as_ref()
                .map(|old| GenesisFiles::new(old).sections());
            let sections = match inherited.transpose().map_err(|e| failed(&e))? {
                // A successor inherits its predecessor's module parameters, so only the channel's
                // name, if any, is copied.
                Some(old) => channel_name(&old)
                    .map(channels::sections)
                    .unwrap_or_default(),
                None => {
                    default_genesis_sections(channel.as_ref().map(wmall_proto::NodeName::as_str))
                }
            };
            let predecessor = successor_of.zip(snapshots).map(succeed).transpose()?;

            let council = match threshold {
                Some(threshold) => CouncilEntry {
                    threshold,
                    keys: council,
                },
                None => CouncilEntry::by_majority(council),
            };
            let assets = assets
                .iter()
                .map(|text| asset(text))
                .collect::<Result<_, _>>()?;
            let archive = if archive {
                ArchiveEntry::Store(ArchiveRuleEntry::default())
            } else {
                ArchiveEntry::None
            };

            let chain = ChainFile {
                version: protocol.genesis_version(),
                predecessor,
                assets,
                ..ChainFile::new(wmall_runtime::clock::now_ms(), council, archive)
            };
            GenesisFiles::new(&dir)
                .create_with(&chain, &sections)
                .map_err(|e| failed(&e))?;

            line(&format!(
                "{}/chain.toml: created; each member now adds its validator with `chain genesis add`",
                dir.display()
            ))
        }
        GenesisCommand::Add { dir, key, address } => {
            let key = open_signing_key(&key)?;
            let files = GenesisFiles::new(&dir);
            let address = address.to_string();

            let signature = key.sign(&files.entry_digest(&address).map_err(|e| failed(&e))?)?;
            let added = files.add_signed(key.public(), &address, signature);
            line(&added.map_err(|e| failed(&e))?.display().to_string())
        }
        GenesisCommand::Verify { dir, successor_of } => {
            let genesis = GenesisFiles::new(&dir).load().map_err(|e| failed(&e))?;
            let old = successor_of
                .map(|old| GenesisFiles::new(&old).load())
                .transpose();
            let old = old.map_err(|e| failed(&e))?;
            let begins_behind = wmall_chain::check_succession(&genesis, &dir, old.as_ref());
            let begins_behind = begins_behind.map_err(|e| failed(&e))?.map(|block| block.0);

            let validators = genesis
                .validators
                .iter()
                .map(|v| v.address.clone())
                .collect();
            let names = [wmall_archive::long_bucket, wmall_archive::short_bucket];
            let buckets = names
                .iter()
                .filter(|_| genesis.archive.is_some())
                .map(|name| name(&genesis.id()));
            let buckets = buckets.collect::<Result<_, _>>().map_err(|e| failed(&e))?;
            let verified = VerifiedGenesis {
                chain: genesis.id().0.into(),
                validators,
                begins_behind,
                buckets,
            };

            context.format.print(&verified, |v| {
                let buckets: String = v
                    .buckets
                    .iter()
                    .map(|name| format!("\narchived in bucket {name}"))
                    .collect();
                let state = v.begins_behind.map(|block| {
                    let signed = if old.is_some() {
                        ", signed by that chain's validators"
                    } else {
                        ""
                    };
                    format!(
                        "\nbegins with the state at block {block} of its predecessor chain{signed}"
                    )
                });
                let state = state.unwrap_or_default();
                format!(
                    "chain {}, {} validators{state}{buckets}",
                    v.chain,
                    v.validators.len()
                )
            })
        }
    }
}

/// Returns the module settings for a new chain's genesis. They set `ledger.restricted`, so that an
/// account with neither funds nor a permit cannot add data to the state.
pub(super) fn default_genesis_sections(channel: Option<&str>) -> Sections {
    let mut sections = channel.map(channels::sections).unwrap_or_default();
    sections.insert(
        "ledger".into(),
        [("restricted".into(), 1.into())].into_iter().collect(),
    );
    sections
}

fn asset(text: &str) -> Outcome<AssetEntry> {
    let malformed = || Failure::usage(format!("{text:?} is not NAME:DECIMALS:ISSUER[:UNITS]"));
    // An account is 64 digits or an address, so it never passes for a number.
    let last = text.rsplit_once(':').filter(|(_, last)| last.len() < 64);
    let funded = last.and_then(|(rest, units)| Some((rest, units.parse::<u64>().ok()?)));

    let mut parts = funded.map_or(text, |(rest, _)| rest).rsplitn(3, ':');
    let issuer = parts.next().unwrap_or_default();
    let decimals = parts
        .next()
        .and_then(|decimals| decimals.parse().ok())
        .ok_or_else(malformed)?;
    let name = parts.next().ok_or_else(malformed)?.to_string();

    let account = issuer.parse().map_err(Failure::usage)?;
    Ok(AssetEntry {
        name,
        decimals,
        issuer: account,
        balances: Vec::from_iter(funded.map(|(_, units)| BalanceEntry { account, units })),
    })
}
