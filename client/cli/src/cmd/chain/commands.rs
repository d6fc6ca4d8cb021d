//! Defines and dispatches the subcommands of `wmall chain`.

use std::io::Read;

use wmall_chain_runtime::records::{MAX_DATA, Record};
use wmall_client::IngestedFile;
use wmall_ledger::{Transaction, decode, show_key};

use super::account::{AccountArg, SignArgs, account_id_of, load_key_file, parse_account};
use super::amount::{AssetArg, AssetLabels};
use super::council::{self, CouncilCommand};
use super::genesis::{GenesisCommand, run_genesis_command};
use super::history::{self, HistoryArgs};
use super::hold::{self, HoldCommand};
use super::init::{self, ChainInitArgs};
use super::key::{self, KeyCommand};
use super::payment::{self, TransferArgs};
use super::token::{self, TokenArgs};
use super::transaction::{self, ExecuteArgs, SendArgs};
use super::verify::{self, VerifyArgs};
use super::{export, status};
use crate::cmd::prelude::*;
use crate::progress::ProgressDisplay;

#[derive(Debug, Subcommand)]
pub(crate) enum ChainCommand {
    /// Show the state of the chain and of each validator.
    ///
    /// Exits with 4 if the chain has halted.
    #[command(after_help = "wmall chain status")]
    Status,
    /// Save a final block with its proof, for `chain verify`.
    #[command(after_help = "wmall chain export --height 1000 -O proofs")]
    Export {
        /// Height of the block to export.
        #[arg(long)]
        height: u64,
        /// Directory to write the block and its proof to.
        #[arg(short = 'O', long = "out-dir")]
        dir: PathBuf,
    },
    /// Verify a range of blocks.
    ///
    /// Checks that every block is available, is proven final and links to the previous block.
    #[command(after_help = "wmall chain audit --from 1 --to 1000")]
    Audit {
        /// Height of the first block to check.
        #[arg(long, default_value_t = 1)]
        from: u64,
        /// Height of the last block to check. [default: the latest final block]
        #[arg(long)]
        to: Option<u64>,
        /// Checkpoint file written by `chain verify --save`. The audit fails if the checkpoint is no longer
        /// part of the chain.
        #[arg(long, value_name = "FILE")]
        trust: Option<PathBuf>,
    },
    /// Verify an exported block or a proof file offline.
    ///
    /// Starting from the genesis, checks the block's transactions, its receipts, its position in the chain
    /// and the validators' signatures. With --proof, checks a file from the explorer and prints what it proves.
    #[command(after_help = "wmall chain verify --height 1000 --from proofs --tx $TX")]
    Verify(VerifyArgs),
    /// List the validators of the current epoch.
    #[command(visible_alias = "validators")]
    #[command(after_help = "wmall chain seats")]
    Seats,
    /// Transfer an asset to another account.
    ///
    /// By default, returns once the transfer is final and its proof has been verified.
    #[command(
        after_help = "wmall chain transfer --key alice.key $ACCOUNT --asset POINT --amount 2.50"
    )]
    #[command(
        override_usage = "wmall chain transfer [OPTIONS] --key <FILE> <TO> <UNITS|--amount <AMOUNT>>"
    )]
    Transfer(TransferArgs),
    /// Reserve an amount for a payee, who can then capture or void it.
    #[command(subcommand)]
    Hold(HoldCommand),
    /// Show the payment that used a reference, verified by a proof.
    #[command(after_help = "wmall chain reference alice.key order-17")]
    Reference {
        /// Address, id or key file of the account that sent the payment.
        #[arg(value_parser = parse_account)]
        sender: AccountArg,
        /// The text that was given as --reference.
        reference: String,
    },
    /// Store a file of up to 64 KiB on the chain, as a record under a topic.
    #[command(after_help = "wmall chain record --key alice.key --topic invoices invoice.json")]
    Record {
        /// Topic to store the record under, 1 to 64 bytes long.
        #[arg(long)]
        topic: String,
        /// File that contains the record's data.
        file: PathBuf,
        #[command(flatten)]
        execute: ExecuteArgs,
    },
    /// Store files of any size on the chain, split into records.
    ///
    /// Returns once all records are final. After an interruption, run it again: records that are already on
    /// the chain are not resent. Requires a validator that keeps a transaction index.
    #[command(after_help = "wmall chain ingest --key alice.key --check blk00000.dat")]
    Ingest {
        #[command(flatten)]
        sign: SignArgs,
        /// Read each file back from verified blocks and compare it with the original.
        #[arg(long)]
        check: bool,
        /// Files to store.
        #[arg(required = true)]
        files: Vec<PathBuf>,
    },
    /// Show and sign a transaction that needs several signatures.
    #[command(subcommand)]
    Draft(super::draft::DraftCommand),
    /// Send a transaction that was signed elsewhere.
    #[command(after_help = "wmall chain submit transaction.bin --until ordered")]
    Submit {
        /// File that contains the signed transaction, such as a council decision.
        file: PathBuf,
        /// Send a membership change even if too few of the new validators are running.
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        send: SendArgs,
    },
    /// Show an account's balances, verified by a proof.
    #[command(after_help = "wmall chain account alice.key")]
    Account {
        /// Address, id or key file of the account.
        #[arg(value_parser = parse_account)]
        account: AccountArg,
    },
    /// List the final transactions of an account or a topic.
    #[command(after_help = "wmall chain history --topic invoices --follow")]
    History(HistoryArgs),
    /// List every change to an account's balance.
    ///
    /// The list is proven to be complete. Requires a validator that keeps a transaction index.
    #[command(after_help = "wmall chain statement alice.key --asset 0")]
    Statement {
        /// Address, id or key file of the account.
        #[arg(value_parser = parse_account)]
        account: AccountArg,
        /// Symbol or id of the asset whose balance changes are listed.
        #[arg(long, default_value = "0")]
        asset: AssetArg,
    },
    /// Show whether a transaction is pending, ordered, final, dropped, expired or unknown.
    ///
    /// A final transaction is shown with its sender, action, events and result.
    #[command(after_help = "wmall chain tx $TX")]
    Tx {
        /// Id of the transaction.
        id: Hex,
        /// Save the data of a record to this new file, or write only the data to stdout if it is `-`.
        #[arg(short = 'O', long, value_name = "FILE")]
        out: Option<PathBuf>,
    },
    /// Show a block and the ids of its transactions.
    #[command(after_help = "wmall chain block 1000")]
    Block {
        /// Height of the block. [default: the latest block]
        height: Option<u64>,
    },
    /// Create, show, export and import account keys.
    #[command(subcommand)]
    Key(KeyCommand),
    /// Draft and sign council decisions that change the validators, parameters or protocol.
    ///
    /// A decision is a file that council members pass around until it has enough signatures.
    /// `wmall chain submit` then sends it to the chain.
    #[command(subcommand)]
    Council(CouncilCommand),
    /// Sign a statement that a new validator is ready to join.
    ///
    /// The council passes the resulting file to `chain council seats --add`.
    #[command(
        after_help = "wmall chain ready --key validator.key --address validator-5.example.net:7700 --out validator-5.ready"
    )]
    Ready {
        /// The validator's key file, as created by `validator init`.
        #[arg(long, value_name = "FILE")]
        key: PathBuf,
        /// Address at which the other validators will reach this validator.
        #[arg(long, value_name = "HOST:PORT", value_parser = wmall_proto::Address::parse_dialled)]
        address: wmall_proto::Address,
        /// File to write the signed statement to.
        #[arg(long, value_name = "FILE")]
        out: PathBuf,
    },
    /// Create a token for remote access to a validator's RPC interface.
    ///
    /// Prints the token once, and adds its hash to the validator's token file.
    #[command(after_help = "wmall chain token /etc/wmall/tokens gateway")]
    Token(TokenArgs),
    /// Print root certificates for nodes' keys, with which any TLS client can authenticate those nodes.
    ///
    /// Wmall's own client needs them only for followers. They never expire.
    #[command(after_help = "wmall chain authorities $KEY > follower.pem")]
    Authorities {
        /// Public keys of validators or followers. [default: the current validators]
        #[arg(value_parser = super::account::parse_key, value_name = "KEY")]
        keys: Vec<Hex>,
    },
    /// Create a new chain that is archived in this cluster.
    ///
    /// Generates the genesis and the key, identity and configuration of every validator, and creates the
    /// archive buckets. Requires the admin role.
    #[command(
        after_help = "wmall chain init --dir net --validator v1=v1:7600 --validator v2=v2:7600 --validator v3=v3:7600 --validator v4=v4:7600"
    )]
    Init(ChainInitArgs),
    /// Assemble the genesis of a new chain whose members each keep their own keys.
    #[command(subcommand)]
    Genesis(GenesisCommand),
    /// Replace a lost key through guardians or the council.
    #[command(subcommand)]
    Recovery(super::recovery::RecoveryCommand),
    /// Let accounts without a permit use a restricted chain.
    #[command(subcommand)]
    Allowance(super::allowance::AllowanceCommand),
    /// List what an account holds and owes apart from its balances, as one validator reports it.
    #[command(after_help = "wmall chain positions shop.key")]
    Positions {
        /// Address, id or key file of the account.
        #[arg(value_parser = parse_account)]
        account: AccountArg,
    },
    /// Take the next step of one of your positions, such as cancelling an order or withdrawing a stake.
    #[command(after_help = "wmall chain close 3f9c0a51d27be8460c15a7d9e2b4f683 --key shop.key")]
    Close {
        /// Id of the step, from `wmall chain positions`.
        id: String,
        #[command(flatten)]
        execute: ExecuteArgs,
    },
    /// Cancel your scheduled transfer before it is due.
    #[command(after_help = "wmall chain cancel $TX --key alice.key")]
    Cancel {
        /// Id of the transaction that scheduled it.
        id: Hex,
        #[command(flatten)]
        execute: ExecuteArgs,
    },
}

impl Context {
    pub(crate) fn chain_client(&self) -> Outcome<ChainClient> {
        let config = self.client_config()?;
        let chain = config.chain.as_ref().ok_or_else(|| {
            Failure::usage("the client configuration has no chain")
                .hint("add a `[chain]` section; see docs/configuration.md")
        })?;

        // Every command that shows amounts comes through here.
        if self.format == crate::format::Format::Table {
            super::amount::show_currency_symbols();
        }

        let client = ChainClient::new(chain, self.finality_timeout())?;
        let file = self.per_chain_file_path(client.genesis(), crate::cmd::context::EPOCH_FILE)?;
        Ok(client.with_epoch_file(&file))
    }
}

pub(crate) async fn run(context: &Context, command: ChainCommand) -> Outcome {
    // These commands do not use the configured chain client.
    match command {
        ChainCommand::Key(command) => return key::run_key_command(context, command).await,
        ChainCommand::Token(args) => return token::create_rpc_token(context, args),
        ChainCommand::Authorities { keys } => return token::print_authorities(context, keys).await,
        ChainCommand::Init(args) => return init::init(context, args, None).await,
        ChainCommand::Genesis(command) => return run_genesis_command(context, command),
        ChainCommand::Verify(args) => return verify::run(context, args),
        _ => {}
    }

    let chain = context.chain_client()?;
    match command {
        ChainCommand::Council(command) => council::run(context, &chain, command).await,
        ChainCommand::Ready { key, address, out } => {
            super::validator::check_fit_for_seat(&key)?;
            council::write_readiness_statement(
                &chain,
                &super::protected_key::open_signing_key(&key)?,
                &address,
                &out,
            )
            .await
        }
        ChainCommand::Audit { from, to, trust } => {
            export::audit_block_range(context, &chain, from, to, trust).await
        }
        ChainCommand::Export { height, dir } => export::export_block(&chain, height, &dir).await,
        ChainCommand::Recovery(command) => super::recovery::run(context, &chain, command).await,
        ChainCommand::Allowance(command) => super::allowance::run(context, &chain, command).await,
        ChainCommand::Positions { account } => {
            super::positions::list_open_positions(context, &chain, account_id_of(account)?).await
        }
        ChainCommand::Close { id, execute } => {
            super::positions::close_position(context, &chain, &id, &execute).await
        }
        ChainCommand::Cancel { id, execute } => {
            payment::cancel_scheduled_transfer(context, &chain, id, &execute).await
        }
        ChainCommand::Status => status::print_chain_status(context, &chain).await,
        ChainCommand::Seats => print_validator_seats(context, &chain).await,
        ChainCommand::Transfer(args) => payment::transfer(context, &chain, args).await,
        ChainCommand::Hold(command) => hold::run(context, &chain, command).await,
        ChainCommand::Reference { sender, reference } => {
            payment::show_transaction_by_reference(
                context,
                &chain,
                account_id_of(sender)?,
                &reference,
            )
            .await
        }
        ChainCommand::Record {
            topic,
            file,
            execute,
        } => {
            transaction::sign_and_send_transaction(
                context,
                &chain,
                Record {
                    topic,
                    data: read_record(&file)?,
                }
                .body(),
                &execute,
            )
            .await
        }
        ChainCommand::Ingest { sign, check, files } => {
            ingest_files(context, &chain, &load_key_file(&sign.key)?, check, &files).await
        }
        ChainCommand::Draft(command) => super::draft::run(context, &chain, command).await,
        ChainCommand::Submit {
            file,
            force,
            send: args,
        } => {
            let transaction: Transaction = decode(&read(&file)?).map_err(|e| {
                Failure::usage(format!("{} is not a transaction: {}", file.display(), e.0))
            })?;

            council::check_enough_signatures(&transaction)?;
            council::check_enough_validators_running(&chain, &transaction.unsigned.body, force)
                .await?;
            council::check_validators_support_upgrade(&chain, &transaction.unsigned.body).await?;
            council::print_parameter_changes(&chain, &transaction.unsigned.body).await?;

            transaction::submit_signed_transaction(context, &chain, &transaction, &args).await
        }
        ChainCommand::Account { account } => show_account(context, &chain, account).await,
        ChainCommand::History(args) => {
            history::print_transaction_history(context, &chain, args).await
        }
        ChainCommand::Statement { account, asset } => {
            history::print_balance_statement(
                context,
                &chain,
                account_id_of(account)?,
                asset.resolve_id(&chain).await?,
            )
            .await
        }
        ChainCommand::Tx { id, out } => {
            transaction::show_transaction(context, &chain, id, out.as_deref()).await
        }
        ChainCommand::Block { height } => {
            let block = chain.block(height).await?;
            context.format.print(&block, |block| {
                let mut rows = vec![
                    vec!["height".into(), block.height.to_string()],
                    vec!["hash".into(), block.hash.to_string()],
                    vec!["parent".into(), block.parent.to_string()],
                    vec!["epoch".into(), block.epoch.to_string()],
                    vec![
                        "final".into(),
                        if block.is_final { "yes" } else { "no" }.into(),
                    ],
                ];
                rows.extend(
                    block
                        .transactions
                        .iter()
                        .map(|id| vec!["transaction".into(), id.to_string()]),
                );
                format_table(&["", "block"], rows)
            })
        }
        ChainCommand::Init(_)
        | ChainCommand::Key(_)
        | ChainCommand::Token(_)
        | ChainCommand::Authorities { .. }
        | ChainCommand::Genesis(_)
        | ChainCommand::Verify(_) => Ok(()),
    }
}

/// Reads the data of a record, and stops as soon as it exceeds the limit.
fn read_record(file: &Path) -> Outcome<Vec<u8>> {
    let mut data = Vec::new();
    let read = std::fs::File::open(file)
        .and_then(|file| file.take(MAX_DATA as u64 + 1).read_to_end(&mut data));
    if read.map_err(|e| Failure::local(format!("cannot read {}", file.display()), &e))? > MAX_DATA {
        let reason = format!(
            "{} is larger than a record's limit of {MAX_DATA} bytes; nothing was sent",
            file.display()
        );
        return Err(Failure::with_error_code("no_effect", reason)
            .hint("`wmall chain ingest` splits a large file into records"));
    }

    Ok(data)
}

/// Ingests the files. With `check`, reads each one back and compares it.
async fn ingest_files(
    context: &Context,
    chain: &ChainClient,
    key: &KeyFile,
    check: bool,
    files: &[PathBuf],
) -> Outcome {
    let mut all = Vec::new();
    for file in files {
        let length = std::fs::metadata(file).map_or(0, |file| file.len());
        let progress = ProgressDisplay::new("final", length, true, context.quiet);
        let ingested = chain.ingest(key, file, &progress.callback()).await?;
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
        format_table(
            &["topic", "bytes", "parts", "sent", "blocks"],
            all.iter().map(row),
        )
    })
}

async fn print_validator_seats(context: &Context, chain: &ChainClient) -> Outcome {
    let view = chain.validators().await?;
    context.format.print(&view, |view| {
        let row = |seat: &wmall_chain_api::SeatView| {
            let address = seat.address.clone().unwrap_or_else(|| "-".into());
            vec![
                seat.seat.to_string(),
                show_key(&seat.key.0),
                address,
                if seat.connected { "yes" } else { "no" }.into(),
            ]
        };
        format_table(
            &["seat", "key", "address", "connected"],
            view.seats.iter().map(row),
        )
    })
}

/// The balances of an account, proven as of a block.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Holdings {
    id: Hex,
    address: String,
    height: u64,
    holdings: Vec<Balance>,
}

#[derive(Serialize, JsonSchema)]
struct Balance {
    asset: u32,
    balance: u64,
    /// `balance` as a decimal string.
    balance_text: String,
    /// Number of changes to the balance.
    entries: u64,
    /// The asset's symbol. This and `decimals` are null if they are unknown.
    symbol: Option<String>,
    decimals: Option<u8>,
}

async fn show_account(context: &Context, chain: &ChainClient, account: AccountArg) -> Outcome {
    let id = account_id_of(account)?;
    let (holdings, height) = chain.holdings(&id).await?;
    let labels = AssetLabels::fetch(chain, holdings.iter().map(|holding| holding.asset)).await;

    let balance = |&wmall_ledger::Holding {
                       asset,
                       balance,
                       entries,
                       ..
                   }: &_| Balance {
        asset: asset.0,
        balance,
        balance_text: balance.to_string(),
        entries,
        symbol: labels
            .get(asset)
            .and_then(|info| Some(info.terms.as_ref()?.symbol.clone())),
        decimals: labels.get(asset).map(|info| info.asset.decimals),
    };
    let proven = Holdings {
        id: id.into(),
        address: id.address(),
        height,
        holdings: holdings.iter().map(balance).collect(),
    };

    context.format.print(&proven, |proven| {
        let row = |b: &Balance| {
            vec![
                b.asset.to_string(),
                b.balance.to_string(),
                b.entries.to_string(),
                labels.format_amount(AssetId(b.asset), b.balance),
            ]
        };
        let head = format!("{}, as of block {}\n\n", proven.address, proven.height);
        head + &format_table(
            &["asset", "units", "changes", "balance"],
            proven.holdings.iter().map(row),
        )
    })
}
