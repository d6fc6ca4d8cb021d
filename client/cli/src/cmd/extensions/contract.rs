//! `wmall contract`: creates, tests, deploys, calls and inspects contracts.

use wmall_chain_runtime::contracts::{Act, CODE, Call, Contract, Funds, Slot, account_of};
use wmall_chain_runtime::queries;
use wmall_client::ChainError;

use super::project::{self, ExampleContract};
use super::scenario::{self, read_contract_code};
use crate::cmd::chain::prelude::*;

#[derive(Debug, Args)]
pub(crate) struct ContractCallArgs {
    /// Id of the contract.
    contract: u32,
    /// Name of the method.
    method: String,
    /// The method's arguments.
    arguments: Vec<String>,
    /// Amount to pay to the contract, such as 2.50. It can take nothing else from you.
    #[arg(long, value_name = "AMOUNT")]
    pay: Option<String>,
    /// Symbol or id of the asset to pay.
    #[arg(long, default_value = "POINT", requires = "pay")]
    asset: AssetArg,
}

#[derive(Debug, Args)]
pub(crate) struct ContractDecisionArgs {
    /// Id of the contract.
    contract: u32,
    /// Draft a decision that undoes an earlier use of this command.
    #[arg(long)]
    undo: bool,
    #[command(flatten)]
    out: DecisionFileArgs,
}

#[derive(Debug, Subcommand)]
pub(crate) enum ContractCommand {
    /// Create an AssemblyScript project with the library, an example and its test.
    #[command(after_help = "wmall contract new stamps --example stamp-card")]
    New {
        /// Directory to create.
        directory: PathBuf,
        /// The contract to start from.
        #[arg(long, value_enum, default_value = "stamp-card")]
        example: ExampleContract,
    },
    /// Run a project's test on a ledger in memory. It needs no cluster.
    #[command(after_help = "wmall contract test stamps")]
    Test {
        /// A test file, or a directory with test.toml.
        #[arg(default_value = ".")]
        path: PathBuf,
        /// The module. [default: contract.wasm next to the test]
        #[arg(long, value_name = "FILE")]
        code: Option<PathBuf>,
    },
    /// As a member, deploy a module. Its code can never change.
    #[command(
        after_help = "wmall contract deploy stamps/contract.wasm 50000 10 100 --name Stamps --key shop.key"
    )]
    Deploy {
        /// WebAssembly file of up to 48 KiB.
        file: PathBuf,
        /// The arguments of its method `init`.
        arguments: Vec<String>,
        /// A name of up to 64 characters.
        #[arg(long)]
        name: String,
        #[command(flatten)]
        execute: ExecuteArgs,
    },
    /// Call a method in a transaction.
    #[command(after_help = "wmall contract call 1 buy --pay 5.00 --key alice.key")]
    Call {
        #[command(flatten)]
        call: ContractCallArgs,
        /// The work to pay for, up to 2000000. [default: that of a trial run, with a margin]
        #[arg(long)]
        limit: Option<u64>,
        /// Your own id for the call. Sending it again has no effect.
        #[arg(long, value_name = "TEXT")]
        reference: Option<String>,
        #[command(flatten)]
        execute: ExecuteArgs,
    },
    /// Run a method at one validator, without any effect, and print its output.
    #[command(after_help = "wmall contract query 1 stamps --caller alice.key")]
    Query {
        #[command(flatten)]
        call: ContractCallArgs,
        /// Address or key file of the account that the contract sees as its caller.
        #[arg(long, value_name = "ACCOUNT", value_parser = parse_account)]
        caller: Option<AccountArg>,
    },
    /// Show a contract, verified by a proof.
    #[command(after_help = "wmall contract show 1")]
    Show {
        /// Id of the contract.
        contract: u32,
        /// Also show its balance of this asset, as one validator reports it.
        #[arg(long)]
        asset: Option<AssetArg>,
        /// Save its module, to compare it with your own build.
        #[arg(short = 'O', long, value_name = "FILE")]
        save: Option<PathBuf>,
    },
    /// List the contracts, as one validator reports them.
    #[command(after_help = "wmall contract ls")]
    Ls,
    /// Show one of a contract's keys, verified by a proof. Its owner can also list all, without proofs.
    #[command(after_help = "wmall contract state 1 size")]
    State {
        /// Id of the contract.
        contract: u32,
        /// The key to show.
        name: Option<String>,
    },
    /// As its owner, stop all calls of a contract. Only the council can enable it again.
    #[command(after_help = "wmall contract stop 1 --key shop.key")]
    Stop {
        /// Id of the contract.
        contract: u32,
        #[command(flatten)]
        execute: ExecuteArgs,
    },
    /// As its owner, give a payer its money back from a stopped contract.
    #[command(after_help = "wmall contract return 1 $ACCOUNT --amount 5.00 --key shop.key")]
    Return {
        #[command(flatten)]
        payout: PayoutArgs,
        #[command(flatten)]
        execute: ExecuteArgs,
    },
    /// Draft a decision that pays any account from a stopped contract.
    #[command(after_help = "wmall contract release 1 $ACCOUNT --amount 5.00 --out decision.bin")]
    Release {
        #[command(flatten)]
        payout: PayoutArgs,
        #[command(flatten)]
        out: DecisionFileArgs,
    },
    /// Draft a decision that stops all calls of a contract. Its state and its funds stay.
    #[command(after_help = "wmall contract disable 1 --out decision.bin")]
    Disable(ContractDecisionArgs),
    /// Draft a decision that lets proposals name a contract as their voting script.
    #[command(after_help = "wmall contract approve 2 --out decision.bin")]
    Approve(ContractDecisionArgs),
}

/// A contract and its account.
#[derive(Serialize, JsonSchema)]
pub(crate) struct ShownContract {
    #[serde(flatten)]
    contract: Contract,
    address: String,
    /// The contract's balance of `--asset`.
    balance: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct PayoutArgs {
    /// Id of the contract.
    contract: u32,
    /// Address or id of the receiving account.
    to: Recipient,
    /// Amount to pay, such as 2.50.
    #[arg(long)]
    amount: String,
    /// Symbol or id of the asset to pay.
    #[arg(long, default_value = "POINT")]
    asset: AssetArg,
}

async fn parse_funds(chain: &ChainClient, asset: &AssetArg, amount: &str) -> Outcome<Funds> {
    let info = asset.fetch_info(chain).await?;
    Ok(Funds {
        asset: info.id,
        units: parse_amount(amount, info.asset.decimals)?,
    })
}

impl PayoutArgs {
    async fn resolve(self, chain: &ChainClient) -> Outcome<(u32, AccountId, Funds)> {
        let funds = parse_funds(chain, &self.asset, &self.amount).await?;
        Ok((
            self.contract,
            self.to.checked_account_id(chain).await?,
            funds,
        ))
    }
}

impl ContractCallArgs {
    async fn resolve(self, chain: &ChainClient) -> Outcome<Call> {
        let funds = match &self.pay {
            Some(amount) => Some(parse_funds(chain, &self.asset, amount).await?),
            None => None,
        };
        Ok(Call {
            contract: self.contract,
            method: self.method,
            arguments: self.arguments,
            funds,
        })
    }
}

async fn show_contract(
    context: &Context,
    chain: &ChainClient,
    id: u32,
    asset: Option<AssetArg>,
    save: Option<PathBuf>,
) -> Outcome {
    let contract = chain.contract(id).await?;

    let mut balance = None;
    if let Some(asset) = asset {
        let info = asset.fetch_info(chain).await?;
        let units: String = chain
            .run_query(queries::ContractBalance {
                contract: id,
                asset: info.id,
            })
            .await?;
        let labels = AssetLabels::fetch(chain, [info.id]).await;
        balance = units
            .parse()
            .ok()
            .map(|units| labels.format_amount(info.id, units));
    }

    if let Some(file) = save {
        if file.exists() {
            return Err(Failure::usage(format!("{} exists", file.display()))
                .hint("choose another file for -O"));
        }

        let code = chain.table_entry(&CODE, &contract.code).await?;
        replace_file_atomically(
            &file,
            &code.ok_or(ChainError::NotFound("no validator has the code yet".into()))?,
        )?;
    }

    context.format.print(
        &ShownContract {
            contract,
            balance,
            address: account_of(id).address(),
        },
        |ShownContract {
             contract,
             address,
             balance,
         }| {
            let all = [
                ("name", contract.name.clone()),
                ("state", contract.state().into()),
                ("owner", contract.owner.address()),
                ("account", address.clone()),
                ("code", Hex(contract.code).to_string()),
                ("methods", contract.methods.join(", ")),
            ];
            format_fields(
                all.into_iter()
                    .chain(balance.clone().map(|amount| ("balance", amount))),
            )
        },
    )
}

async fn show_contract_state(
    context: &Context,
    chain: &ChainClient,
    id: u32,
    key: Option<String>,
) -> Outcome {
    let owner = chain.contract(id).await?.owner;
    let mut listing = PagedListing::new(context.format, &["key", "value"]);
    let row = |slot: &Slot| {
        vec![
            sanitize_for_terminal(&slot.key),
            sanitize_for_terminal(&slot.value),
        ]
    };

    if let Some(key) = key {
        let value = chain
            .contract_value(id, &key)
            .await
            .map_err(|error| match error {
                ChainError::Refused(_) => ChainError::NotFound(
                    "the contract has no such key, or this token may not read it".into(),
                ),
                error => error,
            });
        listing.print_page(
            &[Slot {
                key,
                value: value?.ok_or(ChainError::NotFound("the contract has no such key".into()))?,
            }],
            row,
        )?;
        return listing.end();
    }

    let mut after = None;
    loop {
        let query = queries::ContractSlots {
            contract: id,
            owner,
            after,
        };
        let page: Vec<Slot> = chain.run_query(query).await?;
        let Some(last) = page.last() else {
            return listing.end();
        };

        after = Some(last.key.clone());
        listing.print_page(&page, row)?;
    }
}

pub(crate) async fn run(context: &Context, command: ContractCommand) -> Outcome {
    match command {
        ContractCommand::New { directory, example } => {
            project::create_contract_project(context, &directory, example)
        }
        ContractCommand::Test { path, code } => scenario::run(context, path, code),
        ContractCommand::Deploy {
            file,
            arguments,
            name,
            execute: args,
        } => {
            let act = Act::Deploy {
                name: name.trim().into(),
                code: read_contract_code(&file)?,
                arguments,
            };
            sign_and_send_transaction(context, &context.chain_client()?, act.body(), &args).await
        }
        ContractCommand::Call {
            call,
            limit,
            reference,
            execute: args,
        } => {
            let chain = &context.chain_client()?;
            let call = call.resolve(chain).await?;
            let reference = reference.unwrap_or_default();

            let body = match limit {
                Some(limit) => Act::Call {
                    call,
                    limit,
                    reference,
                }
                .body(),
                None => {
                    chain
                        .contract_call(call, args.load_signing_key()?.account(), reference)
                        .await?
                }
            };

            sign_and_send_transaction(context, chain, body, &args).await
        }
        ContractCommand::Query { call, caller } => {
            let chain = &context.chain_client()?;
            let trial = chain
                .try_contract(
                    &call.resolve(chain).await?,
                    caller.map(account_id_of).transpose()?,
                )
                .await?;
            context
                .format
                .print(&trial, |trial| sanitize_for_terminal(&trial.output))
        }
        ContractCommand::Show {
            contract,
            asset,
            save,
        } => show_contract(context, &context.chain_client()?, contract, asset, save).await,
        ContractCommand::State { contract, name } => {
            show_contract_state(context, &context.chain_client()?, contract, name).await
        }
        ContractCommand::Ls => {
            let chain = context.chain_client()?;
            let fetch = async |from| Ok(chain.run_query(queries::Contracts { from }).await?);
            let row = |one: &Contract| {
                vec![
                    one.id.to_string(),
                    sanitize_for_terminal(&one.name),
                    one.state().into(),
                    one.owner.address(),
                ]
            };
            PagedListing::new(context.format, &["id", "name", "state", "owner"])
                .print_all_by_id(fetch, |one: &Contract| one.id.into(), row)
                .await
        }
        ContractCommand::Stop {
            contract,
            execute: args,
        } => {
            sign_and_send_transaction(
                context,
                &context.chain_client()?,
                Act::Stop { contract }.body(),
                &args,
            )
            .await
        }
        ContractCommand::Return {
            payout,
            execute: args,
        } => {
            let chain = &context.chain_client()?;
            let (contract, to, funds) = payout.resolve(chain).await?;
            sign_and_send_transaction(
                context,
                chain,
                Act::Return {
                    contract,
                    to,
                    funds,
                }
                .body(),
                &args,
            )
            .await
        }
        ContractCommand::Release { payout, out } => {
            let chain = &context.chain_client()?;
            let (contract, to, funds) = payout.resolve(chain).await?;
            draft_and_save_decision(
                context,
                chain,
                Act::Release {
                    contract,
                    to,
                    funds,
                }
                .body(),
                &out,
            )
            .await
        }
        ContractCommand::Disable(ContractDecisionArgs {
            contract,
            undo,
            out,
        }) => {
            draft_and_save_decision(
                context,
                &context.chain_client()?,
                Act::SetEnabled {
                    contract,
                    is_enabled: undo,
                }
                .body(),
                &out,
            )
            .await
        }
        ContractCommand::Approve(ContractDecisionArgs {
            contract,
            undo,
            out,
        }) => {
            draft_and_save_decision(
                context,
                &context.chain_client()?,
                Act::SetApproved {
                    contract,
                    is_approved: !undo,
                }
                .body(),
                &out,
            )
            .await
        }
    }
}
