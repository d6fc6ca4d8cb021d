//! `chain`: the chain for its users, and `validator`: the role.

use std::io::Read;
use std::path::{Path, PathBuf};

use schemars::JsonSchema;
use serde::Serialize;
use wmall_chain::{Config, InitOptions};
use wmall_chain_api::{
    ArchiveEntry, ArchiveRuleEntry, AssetEntry, ChainFile, CouncilEntry, GenesisFiles, Hex, KeyFile,
    PredecessorEntry, Token,
};
use wmall_chain_runtime::assets::Act;
use wmall_chain_runtime::records::{MAX_DATA, Record};
use wmall_client::{ChainClient, IngestedFile};
use wmall_ledger::{AccountId, AssetId, Predecessor, Transaction, decode};
use wmall_proto::BucketName;

use super::export::Trust;
use super::files::{id_of, load, read};
use super::{Context, chain_init, chain_status, consent, council, export, history, key, role, transaction};
use crate::args::{AccountOf, ChainCommand, GenesisCommand, RoleCommand, ValidatorCommand};
use crate::exit::Failure;
use crate::output::{line, table};
use crate::progress::Shown;

impl Context {
    fn chain(&self) -> Result<ChainClient, Failure> {
        let config = self.client_config()?;
        let chain = config.chain.as_ref().ok_or_else(|| {
            Failure::usage("the configuration names no chain")
                .hint("add a `[chain]` section: docs/configuration.md")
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
        ChainCommand::Init(args) => return chain_init::init(context, args).await,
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
        ChainCommand::Status => chain_status::status(context, &chain).await,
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
pub(super) struct Holdings {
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

/// A genesis whose files go together.
#[derive(Serialize, JsonSchema)]
pub(super) struct VerifiedGenesis {
    chain: Hex,
    validators: Vec<String>,
    /// The block of the old chain whose state it begins with.
    begins_behind: Option<u64>,
    /// That its validators write to.
    buckets: Vec<BucketName>,
}

fn genesis(context: &Context, command: GenesisCommand) -> Result<(), Failure> {
    let failed = |e: &dyn std::error::Error| Failure::local("the genesis can't be used", e);
    match command {
        GenesisCommand::New { dir, council, threshold, assets, successor_of, snapshots, archive } => {
            let succeed = |(old, snapshots): (PathBuf, PathBuf)| {
                let old = GenesisFiles::new(&old).load().map_err(|e| failed(&e))?;
                let Predecessor { chain, checkpoint } =
                    wmall_chain::succeed(&old, &snapshots, &dir).map_err(|e| failed(&e))?;
                Ok::<_, Failure>(PredecessorEntry { chain: Hex(chain), checkpoint: Hex(checkpoint) })
            };
            let predecessor = successor_of.zip(snapshots).map(succeed).transpose()?;
            let council = match threshold {
                Some(threshold) => CouncilEntry { threshold, keys: council },
                None => CouncilEntry::by_majority(council),
            };
            let assets = assets.iter().map(|text| asset(text)).collect::<Result<_, _>>()?;
            let archive =
                if archive { ArchiveEntry::Store(ArchiveRuleEntry::default()) } else { ArchiveEntry::None };
            let chain = ChainFile {
                version: ChainFile::version_of(archive, predecessor),
                predecessor,
                assets,
                ..ChainFile::new(wmall_runtime::clock::now_ms(), council, archive)
            };
            GenesisFiles::new(&dir).create(&chain).map_err(|e| failed(&e))?;
            line(&format!(
                "{}/chain.toml: every member adds its validator with `chain genesis add`",
                dir.display()
            ))
        }
        GenesisCommand::Add { dir, key, address } => {
            let added = GenesisFiles::new(&dir).add(&load(&key)?, &address.to_string());
            line(&added.map_err(|e| failed(&e))?.display().to_string())
        }
        GenesisCommand::Verify { dir, successor_of } => {
            let genesis = GenesisFiles::new(&dir).load().map_err(|e| failed(&e))?;
            let old = successor_of.map(|old| GenesisFiles::new(&old).load()).transpose();
            let old = old.map_err(|e| failed(&e))?;
            let begins_behind = wmall_chain::check_succession(&genesis, &dir, old.as_ref());
            let begins_behind = begins_behind.map_err(|e| failed(&e))?.map(|block| block.0);
            let validators = genesis.validators.iter().map(|v| v.address.clone()).collect();
            let names = [wmall_archive::long_bucket, wmall_archive::short_bucket];
            let buckets = names.iter().filter(|_| genesis.archive.is_some()).map(|name| name(&genesis.id()));
            let buckets = buckets.collect::<Result<_, _>>().map_err(|e| failed(&e))?;
            let verified =
                VerifiedGenesis { chain: genesis.id().0.into(), validators, begins_behind, buckets };
            context.format.print(&verified, |v| {
                let buckets: String =
                    v.buckets.iter().map(|name| format!("\narchived in bucket {name}")).collect();
                let state = v.begins_behind.map(|block| {
                    let signed = if old.is_some() { ", which its validators signed" } else { "" };
                    format!("\nbegins with the state of block {block} of another chain{signed}")
                });
                let state = state.unwrap_or_default();
                format!("chain {}, {} validators{state}{buckets}", v.chain, v.validators.len())
            })
        }
    }
}

fn asset(text: &str) -> Result<AssetEntry, Failure> {
    let malformed = || Failure::usage(format!("{text:?} is not NAME:DECIMALS:ISSUER"));
    let mut parts = text.rsplitn(3, ':');
    let issuer = parts.next().and_then(|issuer| issuer.parse().ok()).ok_or_else(malformed)?;
    let decimals = parts.next().and_then(|decimals| decimals.parse().ok()).ok_or_else(malformed)?;
    let name = parts.next().ok_or_else(malformed)?.to_string();
    Ok(AssetEntry { name, decimals, issuer, balances: Vec::new() })
}

pub(crate) async fn validator(context: &Context, command: ValidatorCommand) -> Result<(), Failure> {
    let config = Config::load(context.role_config()?)?;
    let command = match command {
        ValidatorCommand::Role(command) => command,
        ValidatorCommand::Resume { height, yes } => {
            let what = format!(
                "This discards the validator's votes above block {height}. A later block that was final, but is \
                 neither in the archive nor at any validator, is lost. Every member must use the same height."
            );
            consent::explicit(yes, &what, "--yes does it; see CHAIN_STOPPED in docs/runbook.md first")
                .await?;
            wmall_chain::resume(&config, height).map_err(|why| Failure::validator(&why))?;
            return line(&format!(
                "ready to vote after block {height}; start it when every member has done this"
            ));
        }
        ValidatorCommand::Snapshot => {
            let taken = wmall_chain::take_snapshot(&config).map_err(|why| Failure::validator(&why))?;
            return line(&format!("{taken} is the last block of its state"));
        }
    };
    match command {
        RoleCommand::CheckConfig => {
            super::check_config::report(context.role_config()?, "validator", wmall_chain::check(&config))
        }
        RoleCommand::ShowConfig => super::config::show_config::<wmall_chain::RawConfig>(context),
        RoleCommand::Init(args) => {
            let key = wmall_chain::init(&config, InitOptions { rejoin: args.rejoin });
            let key = key.map_err(|e| Failure::role("validator init", &e))?;
            line(&format!("validator {key}: `chain genesis add` names it in a new chain"))
        }
        RoleCommand::Run { exit_with_parent } => {
            wmall_runtime::logging::init_node(
                &config.raw.log,
                &config.raw.traces,
                "validator",
                config.raw.name.as_str(),
            );
            let load = |file: &Path| Config::load(file).map(|config| config.raw);
            role::reloads(context.role_config()?, config.raw.clone(), load)?;
            let ran = wmall_chain::run(config, role::shutdown(exit_with_parent)?).await;
            ran.map_err(|why| Failure::validator(&why))
        }
    }
}
