//! `chain`: the chain for its users, and `validator`: the role.

use std::io::Read;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Subcommand;
use schemars::JsonSchema;
use serde::Serialize;
use wmall_chain_api::{Hex, KeyFile, Token};
use wmall_chain_runtime::assets::Act;
use wmall_chain_runtime::records::{MAX_DATA, Record};
use wmall_client::{ChainClient, IngestedFile};
use wmall_ledger::{AccountId, AssetId, Transaction, decode};

use super::account::{AccountOf, SignArgs, id_of, load, parse_account};
use super::council::{self, CouncilCommand};
use super::export::{self, Trust};
use super::genesis::{GenesisCommand, genesis};
use super::history::{self, HistoryArgs};
use super::init::{self, ChainInitArgs};
use super::key::{self, KeyCommand};
use super::status;
use super::transaction::{self, SendArgs};
use crate::cmd::context::Context;
use crate::cmd::files::read;
use crate::cmd::parse::parse_duration;
use crate::exit::Failure;
use crate::output::{line, table};
use crate::progress::Shown;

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

impl Context {
    fn chain(&self) -> Result<ChainClient, Failure> {
        let config = self.client_config()?;
        let chain = config.chain.as_ref().ok_or_else(|| {
            Failure::usage("the client configuration has no chain")
                .hint("add a `[chain]` section; see docs/configuration.md")
        })?;
        let client = ChainClient::new(chain, self.chain_timeout())?;
        let file = self.chain_file(&client, "verified-epochs")?;
        Ok(client.with_epoch_file(&file))
    }
}

pub(crate) async fn run(context: &Context, command: ChainCommand) -> Result<(), Failure> {
    match command {
        ChainCommand::Key(command) => return key::key(context, command),
        ChainCommand::Token { file, name, operator } => {
            let token = Token::add_to(&file, &name, operator)
                .map_err(|e| Failure::local("cannot add the token", &e))?;
            context.confirm(format!("added {name} to {}; the token is shown only once", file.display()));
            return line(&token.to_string());
        }
        ChainCommand::Init(args) => return init::init(context, args).await,
        ChainCommand::Genesis(command) => return genesis(context, command),
        ChainCommand::Verify { height, from, tx, genesis, trust, save } => {
            let trust = Trust { genesis, checkpoint: trust };
            return export::verify(context, (height, &from), tx, &trust, save.as_deref());
        }
        _ => {}
    }
    let chain = context.chain()?;
    match command {
        ChainCommand::Council(command) => council::run(context, &chain, command).await,
        ChainCommand::Ready { key, address, out } => {
            council::ready(&chain, &load(&key)?, &address, &out).await
        }
        ChainCommand::Audit { from, to, trust } => export::audit(context, &chain, (from, to), trust).await,
        ChainCommand::Export { height, dir } => export::export(&chain, height, &dir).await,
        ChainCommand::Status => status::status(context, &chain).await,
        ChainCommand::Seats => seats(context, &chain).await,
        ChainCommand::Transfer { sign, to, units, asset, after, send: args } => {
            let (asset, to) = (AssetId(asset), AccountId(to.0));
            let act = match after {
                Some(after) => {
                    let at_ms = wmall_runtime::clock::now_ms() + after.as_millis() as u64;
                    Act::Schedule { asset, to, units, at_ms }
                }
                None => Act::Transfer { asset, outputs: vec![(to, units)] },
            };
            transaction::execute(context, &chain, (&load(&sign.key)?, act.body()), &args).await
        }
        ChainCommand::Record { sign, topic, file, send: args } => {
            let body = Record { topic, data: read_record(&file)? }.body();
            transaction::execute(context, &chain, (&load(&sign.key)?, body), &args).await
        }
        ChainCommand::Ingest { sign, check, files } => {
            ingest(context, &chain, &load(&sign.key)?, check, &files).await
        }
        ChainCommand::Submit { file, force, send: args } => {
            let transaction: Transaction = decode(&read(&file)?)
                .map_err(|e| Failure::usage(format!("{} is not a transaction: {}", file.display(), e.0)))?;
            council::check_signed(&transaction)?;
            council::check_membership(&chain, &transaction.unsigned.body, force).await?;
            council::announce_parameters(&chain, &transaction.unsigned.body).await?;
            transaction::submit(context, &chain, &transaction, &args).await
        }
        ChainCommand::Account { account } => account_of(context, &chain, account).await,
        ChainCommand::History(args) => history::history(context, &chain, args).await,
        ChainCommand::Statement { account, asset } => {
            history::statement(context, &chain, (id_of(account)?, AssetId(asset))).await
        }
        ChainCommand::Tx { id } => transaction::show(context, &chain, id).await,
        ChainCommand::Block { height } => {
            let block = chain.block(height).await?;
            context.format.print(&block, |block| {
                let mut rows = vec![
                    vec!["height".into(), block.height.to_string()],
                    vec!["hash".into(), block.hash.to_string()],
                    vec!["parent".into(), block.parent.to_string()],
                    vec!["epoch".into(), block.epoch.to_string()],
                    vec!["final".into(), if block.is_final { "yes" } else { "no" }.into()],
                ];
                rows.extend(block.transactions.iter().map(|id| vec!["transaction".into(), id.to_string()]));
                table(&["", "block"], rows)
            })
        }
        ChainCommand::Init(_)
        | ChainCommand::Key(_)
        | ChainCommand::Token { .. }
        | ChainCommand::Genesis(_)
        | ChainCommand::Verify { .. } => Ok(()),
    }
}

/// Reads the data of a record, and stops as soon as it exceeds the limit.
fn read_record(file: &Path) -> Result<Vec<u8>, Failure> {
    let mut data = Vec::new();
    let read =
        std::fs::File::open(file).and_then(|file| file.take(MAX_DATA as u64 + 1).read_to_end(&mut data));
    if read.map_err(|e| Failure::local(format!("cannot read {}", file.display()), &e))? > MAX_DATA {
        let reason = format!(
            "{} is larger than a record's limit of {MAX_DATA} bytes; nothing was sent",
            file.display()
        );
        return Err(
            Failure::check("no_effect", reason).hint("`wmall chain ingest` splits a large file into records")
        );
    }
    Ok(data)
}

/// Brings files in; with `check`, reads each back.
async fn ingest(
    context: &Context,
    chain: &ChainClient,
    key: &KeyFile,
    check: bool,
    files: &[PathBuf],
) -> Result<(), Failure> {
    let mut all = Vec::new();
    for file in files {
        let length = std::fs::metadata(file).map_or(0, |file| file.len());
        let shown = Shown::new("final", length, true, context.quiet);
        let ingested = chain.ingest(key, file, &shown.callback(context.quiet)).await?;
        if check {
            chain.check_ingested(file).await?;
        }
        all.push(ingested);
    }
    context.format.print(&all, |all| {
        let row = |f: &IngestedFile| {
            let (first, last) = f.blocks.unwrap_or_default();
            vec![
                f.topic.clone(),
                f.bytes.to_string(),
                f.parts.to_string(),
                f.sent.to_string(),
                format!("{first}-{last}"),
            ]
        };
        table(&["topic", "bytes", "parts", "sent", "blocks"], all.iter().map(row))
    })
}

async fn seats(context: &Context, chain: &ChainClient) -> Result<(), Failure> {
    let view = chain.validators().await?;
    context.format.print(&view, |view| {
        let row = |seat: &wmall_chain_api::SeatView| {
            let address = seat.address.clone().unwrap_or_else(|| "-".into());
            vec![
                seat.seat.to_string(),
                seat.key.to_string(),
                address,
                if seat.connected { "yes" } else { "no" }.into(),
            ]
        };
        table(&["seat", "key", "address", "connected"], view.seats.iter().map(row))
    })
}

/// The holdings of an account, proven as of a block.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Holdings {
    id: Hex,
    height: u64,
    holdings: Vec<Balance>,
}

#[derive(Serialize, JsonSchema)]
struct Balance {
    asset: u32,
    balance: u64,
    entries: u64,
}

async fn account_of(context: &Context, chain: &ChainClient, account: AccountOf) -> Result<(), Failure> {
    let id = id_of(account)?;
    let (holdings, height) = chain.holdings(&id).await?;
    let balance =
        |h: &wmall_ledger::Holding| Balance { asset: h.asset.0, balance: h.balance, entries: h.entries };
    let proven = Holdings { id: id.into(), height, holdings: holdings.iter().map(balance).collect() };
    context.format.print(&proven, |proven| {
        let row = |b: &Balance| vec![b.asset.to_string(), b.balance.to_string(), b.entries.to_string()];
        let head = format!("{}, as of block {}\n\n", proven.id, proven.height);
        head + &table(&["asset", "units", "changes"], proven.holdings.iter().map(row))
    })
}
