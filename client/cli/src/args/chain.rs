//! `chain` and `validator`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand, ValueEnum};
use wmall_chain_api::{Hex, parse_public_key};
use wmall_proto::MetadataAddress;

use super::parse::parse_duration;

fn parse_key(text: &str) -> Result<Hex, String> {
    parse_public_key(text).map(Hex)
}

/// The key that signs.
#[derive(Debug, Args)]
pub(crate) struct SignArgs {
    /// The account's secret key, as `chain key new` writes it.
    #[arg(long, value_name = "FILE", env = "WMALL_KEY")]
    pub(crate) key: PathBuf,
}

#[derive(Debug, Subcommand)]
pub(crate) enum ChainCommand {
    /// Show the state of the chain and of each validator. Exits with 4 if the chain has halted.
    Status,
    /// Save a final block with its proof, for `chain verify`.
    Export {
        /// The block.
        #[arg(long)]
        height: u64,
        /// The folder to write it to.
        #[arg(short = 'O', long = "out-dir")]
        dir: PathBuf,
    },
    /// Read a part of the chain through: every block is there, proven, and follows the one before it.
    Audit {
        /// The first block.
        #[arg(long, default_value_t = 1)]
        from: u64,
        /// The last one. [default: the last that is final]
        #[arg(long)]
        to: Option<u64>,
        /// A checkpoint that `chain verify` has saved: it has to be part of the chain still.
        #[arg(long, value_name = "FILE")]
        trust: Option<PathBuf>,
    },
    /// Check an exported block against the genesis, offline: its transactions, its receipts, its place in the
    /// chain, and the signatures of the validators.
    Verify {
        /// The block.
        #[arg(long)]
        height: u64,
        /// The folder that `chain export` has written.
        #[arg(long)]
        from: PathBuf,
        /// The transaction that has to be in it.
        #[arg(long, value_name = "ID")]
        tx: Option<Hex>,
        /// Folder of the genesis. [default: that of the configuration]
        #[arg(long)]
        genesis: Option<PathBuf>,
        /// A checkpoint that was saved by an earlier check, to begin with in the genesis's place.
        #[arg(long, value_name = "FILE")]
        trust: Option<PathBuf>,
        /// Save the checkpoint that proves the block, for `--trust`.
        #[arg(long, value_name = "FILE")]
        save: Option<PathBuf>,
    },
    /// The validators of the present epoch, seat by seat.
    #[command(visible_alias = "validators")]
    Seats,
    /// Move units of an asset to another account. Returns once that is final, with the proof checked.
    Transfer {
        #[command(flatten)]
        sign: SignArgs,
        /// The other account.
        to: Hex,
        /// Units, in the smallest that the asset has.
        units: u64,
        /// The asset's number.
        #[arg(long, default_value_t = 0)]
        asset: u32,
        /// Take the units now, and give them to the other account after so long: `14days`.
        #[arg(long, value_name = "TIME", value_parser = parse_duration)]
        after: Option<Duration>,
        #[command(flatten)]
        send: SendArgs,
    },
    /// Keep a file of at most 64 KiB in the chain's blocks, under a topic.
    Record {
        #[command(flatten)]
        sign: SignArgs,
        /// 1 to 64 bytes.
        #[arg(long)]
        topic: String,
        /// The file.
        file: PathBuf,
        #[command(flatten)]
        send: SendArgs,
    },
    /// Bring files into the chain's blocks, and return once all of them are final. Can be run again after an
    /// interruption: what is there is not sent again. Needs a validator with an index.
    Ingest {
        #[command(flatten)]
        sign: SignArgs,
        /// Read them back from proven blocks, and compare.
        #[arg(long)]
        check: bool,
        /// The files.
        #[arg(required = true)]
        files: Vec<PathBuf>,
    },
    /// Send a transaction that was signed elsewhere.
    Submit {
        /// Its bytes.
        file: PathBuf,
        /// Send a membership change even if too few of the new validators are running.
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        send: SendArgs,
    },
    /// All that an account holds, proven.
    Account {
        /// The account, or a key file of it.
        #[arg(value_parser = parse_account)]
        account: AccountOf,
    },
    /// Final transactions of an account or a topic.
    History(HistoryArgs),
    /// Each change of an account's balance, proven to be complete. Needs a validator with an index.
    Statement {
        /// The account, or a key file of it.
        #[arg(value_parser = parse_account)]
        account: AccountOf,
        /// The asset.
        #[arg(long, default_value_t = 0)]
        asset: u32,
    },
    /// Show whether a transaction is pending, ordered, final, dropped, expired or unknown.
    Tx {
        /// The transaction.
        id: Hex,
    },
    /// A block.
    Block {
        /// Its height. [default: the last one]
        height: Option<u64>,
    },
    /// Keys of accounts.
    #[command(subcommand)]
    Key(KeyCommand),
    /// Decisions of the council: the validators, and the parameters.
    #[command(subcommand)]
    Council(CouncilCommand),
    /// Say with a validator's key that it may be given a seat: the council adds the file.
    Ready {
        /// The validator's key, as `validator init` made it.
        #[arg(long, value_name = "FILE")]
        key: PathBuf,
        /// Where the others will reach it.
        #[arg(long, value_name = "HOST:PORT", value_parser = wmall_proto::Address::parse_dialled)]
        address: wmall_proto::Address,
        /// The file to write.
        #[arg(long, value_name = "FILE")]
        out: PathBuf,
    },
    /// Let a program on another machine use a validator's interface: prints its token, and adds the hash to a
    /// file that `[rpc.access]` of `validator.toml` names.
    Token {
        /// The file.
        file: PathBuf,
        /// Whose token it is.
        name: String,
        /// It also shows the validator's settings, metrics and log, and allows `wmall node set`.
        #[arg(long)]
        operator: bool,
    },
    /// Begin a chain that is archived in the store at hand: keys, identities and configurations of all
    /// validators, and their buckets. Takes an operator.
    Init(ChainInitArgs),
    /// The beginning of a new chain whose members keep their keys to themselves.
    #[command(subcommand)]
    Genesis(GenesisCommand),
}

/// `chain init`.
#[derive(Debug, Args)]
pub(crate) struct ChainInitArgs {
    /// The folder; that of `cluster init` will do.
    #[arg(long)]
    pub(crate) dir: PathBuf,
    /// A validator, as NAME=HOST:PORT, where the others reach it; 4 or more of them.
    #[arg(long = "validator", required = true, value_name = "NAME=HOST:PORT")]
    pub(crate) validators: Vec<MetadataAddress>,
    /// A public key of the council, which decides on validators and parameters. Repeatable. [default: a new
    /// key in the folder]
    #[arg(long = "council", value_parser = parse_key, value_name = "KEY")]
    pub(crate) council: Vec<Hex>,
}

/// When a command that sends a transaction returns.
#[derive(Debug, Args)]
pub(crate) struct SendArgs {
    /// `ordered` is when a quorum has given it its place, in a fraction of a second; `final` is when its
    /// effect is certain.
    #[arg(long, value_enum, default_value = "final")]
    pub(crate) until: Until,
    /// Send the transaction without simulating it first. If it fails, its fee is still paid.
    #[arg(long)]
    pub(crate) skip_simulation: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Until {
    Ordered,
    Final,
}

/// Whose transactions.
#[derive(Debug, Args)]
#[group(required = true, multiple = false)]
pub(crate) struct SubjectArgs {
    /// The account, or a key file of it.
    #[arg(value_parser = parse_account)]
    pub(crate) account: Option<AccountOf>,
    /// A topic of records instead.
    #[arg(long)]
    pub(crate) topic: Option<String>,
}

/// `chain history`.
#[derive(Debug, Args)]
pub(crate) struct HistoryArgs {
    #[command(flatten)]
    pub(crate) subject: SubjectArgs,
    /// Go on showing transactions as they become final.
    #[arg(short, long, conflicts_with = "limit")]
    pub(crate) follow: bool,
    /// Begin with this block.
    #[arg(long, value_name = "HEIGHT", default_value_t = 0)]
    pub(crate) first: u64,
    /// Show so many at most.
    #[arg(long, default_value_t = 100, value_name = "N")]
    pub(crate) limit: u32,
}

/// An account, by its name or by its key.
#[derive(Debug, Clone)]
pub(crate) enum AccountOf {
    Name(Hex),
    Key(PathBuf),
}

fn parse_account(text: &str) -> Result<AccountOf, String> {
    Ok(text.parse().map_or_else(|_| AccountOf::Key(text.into()), AccountOf::Name))
}

/// A decision is a file that passes from hand to hand until enough of the council have signed it; `chain
/// submit` sends it.
#[derive(Debug, Subcommand)]
pub(crate) enum CouncilCommand {
    /// Draft other validators: those of now, with some added and some removed.
    Seats {
        /// A file of `chain ready`. Repeatable.
        #[arg(long, value_name = "FILE")]
        add: Vec<PathBuf>,
        /// The public key of a validator. Repeatable.
        #[arg(long, value_name = "KEY", value_parser = parse_key)]
        remove: Vec<Hex>,
        /// Draft the change even if too few of the new validators are running.
        #[arg(long)]
        force: bool,
        /// The file to write.
        #[arg(long, value_name = "FILE")]
        out: PathBuf,
    },
    /// Draft other parameters: those of now, with some changed. They are in force from the next epoch on.
    Parameters {
        /// For example `fees.base=10`. Repeatable; `chain council parameters` alone shows those of now.
        #[arg(long = "set", value_name = "NAME=NUMBER")]
        set: Vec<String>,
        /// The file to write.
        #[arg(long, value_name = "FILE", requires = "set")]
        out: Option<PathBuf>,
        /// The nonce lane of the draft, 1 to 15. Open drafts need different lanes. [default: the next in turn]
        #[arg(long, value_name = "N", requires = "out", value_parser = clap::value_parser!(u8).range(1..=15))]
        lane: Option<u8>,
    },
    /// Show a decision, and who has signed it.
    Show {
        /// The decision.
        file: PathBuf,
    },
    /// Add a council member's signature to a decision.
    Sign {
        #[command(flatten)]
        sign: SignArgs,
        /// Sign offline with a key that joined the council after the genesis.
        #[arg(long)]
        force: bool,
        /// The decision.
        file: PathBuf,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum KeyCommand {
    /// Draw a key and write it to a new file that only you can read.
    New {
        /// The file.
        file: PathBuf,
    },
    /// Print the public key and the account of a key file.
    Show {
        /// The file.
        file: PathBuf,
    },
    /// Write a copy of a key under a passphrase, to be kept elsewhere. `openssl pkey` reads it too.
    Export {
        /// The key file.
        file: PathBuf,
        /// The copy.
        out: PathBuf,
        #[command(flatten)]
        passphrase: PassphraseArgs,
    },
    /// Make a key file of such a copy.
    Import {
        /// The copy.
        file: PathBuf,
        /// The key file.
        out: PathBuf,
        #[command(flatten)]
        passphrase: PassphraseArgs,
    },
}

#[derive(Debug, Args)]
pub(crate) struct PassphraseArgs {
    /// The first line of this file is the passphrase. [default: ask]
    #[arg(long, value_name = "FILE")]
    pub(crate) passphrase_file: Option<PathBuf>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum GenesisCommand {
    /// Begin a folder that the members of a new chain pass around.
    New {
        /// The folder.
        #[arg(long)]
        dir: PathBuf,
        /// A public key of the council, which decides on validators and parameters. Repeatable.
        #[arg(long = "council", required = true, value_parser = parse_key, value_name = "KEY")]
        council: Vec<Hex>,
        /// Signatures that an act of the council needs. [default: more than half]
        #[arg(long)]
        threshold: Option<u8>,
        /// An asset to begin with, as NAME:DECIMALS:ISSUER, the issuer being an account. Repeatable.
        #[arg(long = "asset", value_name = "NAME:DECIMALS:ISSUER")]
        assets: Vec<String>,
        /// The genesis folder of a chain that has lost too many validators to go on. This one begins with its
        /// last state: accounts, balances and assets stay.
        #[arg(long, value_name = "FOLDER", requires = "snapshots")]
        successor_of: Option<PathBuf>,
        /// The folder `snapshots` in the data of one of the old chain's validators.
        #[arg(long, value_name = "FOLDER", requires = "successor_of")]
        snapshots: Option<PathBuf>,
        /// Archive its blocks in a store; `chain.toml` then says how they are cut.
        #[arg(long)]
        archive: bool,
    },
    /// Add a validator, signed with its key.
    Add {
        /// The folder.
        #[arg(long)]
        dir: PathBuf,
        /// The validator's key, as `validator init` made it.
        #[arg(long, value_name = "FILE")]
        key: PathBuf,
        /// Where the others reach it.
        #[arg(long, value_name = "HOST:PORT", value_parser = wmall_proto::Address::parse_dialled)]
        address: wmall_proto::Address,
    },
    /// Check all files, and print the chain's id: every member must see the same one.
    Verify {
        /// The folder.
        #[arg(long)]
        dir: PathBuf,
        /// The genesis folder of the chain that this one goes on from: its validators must have signed the
        /// state that this one begins with.
        #[arg(long, value_name = "FOLDER")]
        successor_of: Option<PathBuf>,
    },
}

/// `validator init`.
#[derive(Debug, Args)]
pub(crate) struct ValidatorInitArgs {
    /// Begin anew with the key that is there: the validator stays silent until an epoch in which its old
    /// votes are void.
    #[arg(long)]
    pub(crate) rejoin: bool,
}
