//! `wmall chain council`: drafts, shows and signs council decisions. A decision is a file that members pass
//! around until it has enough signatures.

mod decision;
mod parameters;
mod upgrade;

use decision::print_decision;
use parameters::parameter_rows;
use wmall_chain_runtime::council::{Act, Ready};
use wmall_chain_runtime::wmall::NEEDS_PROPOSAL;
use wmall_chain_runtime::{Code, electorate_of};
use wmall_client::{PlanError, SigningAs, harm_of_membership};
use wmall_ledger::{MAX_LANES, Transaction, decode, encode, show_key};
use wmall_rbft::{Epoch, PublicKey, ValidatorSet};

pub(crate) use self::decision::{Decision, compare_decision_with_chain};
pub(crate) use self::parameters::AllParameters;
pub(crate) use self::upgrade::check_validators_support_upgrade;
use super::account::{Recipient, SignArgs, parse_key};
use super::amount::{AmountArgs, AssetArg, AssetLabels};
use super::draft::check_safe_to_overwrite;
use super::protected_key::open_signing_key;
use crate::cmd::prelude::*;

// The option of the commands that draft a decision.
#[derive(Debug, clap::Args)]
pub(crate) struct DecisionFileArgs {
    /// File to write the draft decision to.
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
}

impl std::ops::Deref for DecisionFileArgs {
    type Target = Path;

    fn deref(&self) -> &Path {
        &self.out
    }
}

/// Subcommands of `wmall chain council`.
#[derive(Debug, Subcommand)]
pub(crate) enum CouncilCommand {
    /// Draft a decision that adds or removes validators.
    #[command(after_help = "wmall chain council seats --add validator-5.ready --out decision.bin")]
    Seats {
        /// Add the validator whose readiness statement is in this file, as written by `chain ready`.
        /// Repeatable.
        #[arg(long, value_name = "FILE")]
        add: Vec<PathBuf>,
        /// Remove the validator with this public key. Repeatable.
        #[arg(long, value_name = "KEY", value_parser = parse_key)]
        remove: Vec<Hex>,
        /// Draft the change even if too few of the new validators are running.
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        out: DecisionFileArgs,
    },
    /// Show the chain's parameters, or draft a decision that changes them.
    ///
    /// Parameters that are not set keep their current values. The change takes effect in the next epoch.
    #[command(after_help = "wmall chain council parameters --set fees.base=10 --out decision.bin")]
    Parameters {
        /// Parameter to change, such as `fees.base=10`. Repeatable. Run the command without --set to list the
        /// current parameters.
        #[arg(long = "set", value_name = "NAME=NUMBER")]
        set: Vec<String>,
        /// File to write the draft decision to. Without it, the new values are only previewed.
        #[arg(long, value_name = "FILE", requires = "set")]
        out: Option<PathBuf>,
        /// Nonce lane (independent nonce sequence) of the draft, 1 to 15. Of several pending drafts in one
        /// lane, only one can execute. [default: the lane after the one last used]
        #[arg(long, value_name = "N", requires = "out", value_parser = clap::value_parser!(u8).range(1..=15))]
        lane: Option<u8>,
    },
    /// Draft a decision that activates the next protocol version.
    ///
    /// Every validator must run a release that supports it, and must be listed in the client's configuration.
    #[command(after_help = "wmall chain council upgrade --out decision.bin")]
    Upgrade {
        #[command(flatten)]
        out: DecisionFileArgs,
    },
    /// Draft a decision that lets an account add accounts, assets and records for free, and sponsor others.
    #[command(after_help = "wmall chain council permit $ACCOUNT --out decision.bin")]
    Permit {
        /// Address or id of the account.
        account: Recipient,
        /// Withdraw the permit instead.
        #[arg(long)]
        revoke: bool,
        #[command(flatten)]
        out: DecisionFileArgs,
    },
    /// Draft a decision that pays collected fees to an account.
    #[command(after_help = "wmall chain council spend $ACCOUNT --amount 100 --out decision.bin")]
    Spend {
        /// Address or id of the receiving account.
        to: Recipient,
        #[command(flatten)]
        amount: AmountArgs,
        /// Symbol or id of the asset. [default: the asset in which fees are paid]
        #[arg(long)]
        asset: Option<AssetArg>,
        #[command(flatten)]
        out: DecisionFileArgs,
    },
    /// Show a decision, and who has signed it.
    #[command(after_help = "wmall chain council show decision.bin")]
    Show {
        /// Decision file to show.
        file: PathBuf,
    },
    /// Add a council member's signature to a decision.
    #[command(after_help = "wmall chain council sign --key member.key decision.bin")]
    Sign {
        #[command(flatten)]
        sign: SignArgs,
        /// If no validator responds, sign even though the key is not a council key in the genesis. Use this
        /// for a member who joined later.
        #[arg(long)]
        force: bool,
        /// Decision file to add the signature to.
        file: PathBuf,
    },
}

/// Number of nonce lanes that ordinary council drafts rotate through, so that several can be
/// pending at once.
///
/// Lane 0 is reserved for membership changes and upgrades. Each of those depends on the complete
/// validator set, so executing one must invalidate the others, which sharing a lane ensures.
const ROTATING_DRAFT_LANE_COUNT: u8 = MAX_LANES as u8 - 1;

pub(crate) async fn run(
    context: &Context,
    chain: &ChainClient,
    command: CouncilCommand,
) -> Outcome {
    match command {
        CouncilCommand::Seats {
            add,
            remove,
            force,
            out,
        } => {
            let joining = add
                .iter()
                .map(|file| read_readiness_statement(file))
                .collect::<Result<Vec<_>, _>>()?;
            let seats = chain.validators().await?.seats;
            let mut keys: Vec<PublicKey> = seats.iter().map(|seat| seat.key.0).collect();
            if let Some(unknown) = remove.iter().find(|key| !keys.contains(&key.0)) {
                return Err(Failure::usage(format!(
                    "{} is not a validator; `chain seats` lists the validators",
                    show_key(&unknown.0)
                )));
            }

            keys.retain(|key| !remove.iter().any(|removed| removed.0 == *key));
            keys.extend(joining.iter().map(|ready| ready.key));
            // Validate the new validator set here, because simulating the decision may not. While
            // another membership change is pending, the simulation fails for that reason before it
            // checks the set.
            ValidatorSet::new(Epoch(0), keys.clone()).map_err(|why| {
                invalid_draft_failure(format!("this set of validators is invalid: {why}"))
            })?;

            let body = Act::Membership { keys, joining }.body();
            let decision = draft_checked_decision(chain, body, 0).await?;
            check_enough_validators_running(chain, &decision.unsigned.body, force).await?;
            save_draft(context, chain, &decision, &out).await
        }
        CouncilCommand::Parameters { set, out, lane } => {
            let (next, act) = AllParameters::with_changes(chain, &set).await?;
            let Some(out) = out else {
                if !set.is_empty() {
                    context.print_notice("note: this is a preview; --out writes a draft");
                }
                return context.format.print(&next, AllParameters::table);
            };

            let lane = lane.map_or_else(|| next_draft_nonce_lane(context, chain), Ok)?;
            let decision = draft_checked_decision(chain, act.body(), lane).await?;
            if matches!(act, Act::Parameters(_)) {
                context.print_notice(
                    "note: a draft sets all parameters, so if two drafts are pending, the one submitted last \
                     overrides the other",
                );
            }

            save_draft(context, chain, &decision, &out).await
        }
        CouncilCommand::Upgrade { out } => {
            let decision = draft_checked_decision(
                chain,
                upgrade::build_upgrade_decision(chain).await?.body(),
                0,
            )
            .await?;
            save_draft(context, chain, &decision, &out).await
        }
        CouncilCommand::Permit {
            account,
            revoke,
            out,
        } => {
            let act = Act::Permit {
                account: account.checked_account_id(chain).await?,
                permitted: !revoke,
            };
            draft_and_save_decision(context, chain, act.body(), &out).await
        }
        CouncilCommand::Spend {
            to,
            amount,
            asset,
            out,
        } => {
            let fee_asset =
                AssetArg::Id(wmall_ledger::AssetId(chain.parameters().await?.fees.asset));
            let (asset, units) = amount
                .resolve_asset_and_units(chain, &asset.unwrap_or(fee_asset))
                .await?;
            let act = Act::SpendFees {
                asset,
                to: to.checked_account_id(chain).await?,
                units,
            };
            draft_and_save_decision(context, chain, act.body(), &out).await
        }
        CouncilCommand::Show { file } => {
            print_decision(context, chain, &read_decision(&file)?).await
        }
        CouncilCommand::Sign { sign, force, file } => {
            let key = open_signing_key(&sign.key)?;
            let role = if force {
                SigningAs::LaterCouncil
            } else {
                SigningAs::Council
            };

            let checked = chain
                .check_decision_for_signer(read_decision(&file)?, key.public(), role)
                .await?;
            let signed = key.with_signer(|signer| checked.sign_with(signer))??;

            print_decision(context, chain, &signed).await?;
            replace_file_atomically(&file, &encode(&signed))
        }
    }
}

/// Drafts a decision in the next nonce lane, and writes it to `out`.
pub(crate) async fn draft_and_save_decision(
    context: &Context,
    chain: &ChainClient,
    body: Body,
    out: &Path,
) -> Outcome {
    save_draft(
        context,
        chain,
        &draft_checked_decision(chain, body, next_draft_nonce_lane(context, chain)?).await?,
        out,
    )
    .await
}

/// Rejects a decision or a draft that lacks signatures.
pub(crate) fn check_enough_signatures(transaction: &Transaction) -> Outcome {
    let signed = transaction.signatures.len();
    let needed = usize::from(transaction.unsigned.signatures);
    if signed >= needed {
        return Ok(());
    }

    let (what, hint) = match transaction.unsigned.sender == wmall_ledger::council() {
        true => (
            "decision",
            "have more council members sign it with `wmall chain council sign`",
        ),
        false => (
            "draft",
            super::draft::missing_signatures_hint(&transaction.unsigned),
        ),
    };
    Err(Failure::with_error_code(
        "refused",
        format!("the {what} has {signed} of {needed} signatures"),
    )
    .hint(hint))
}

/// Prints how a parameter decision differs from the current parameters. This reveals if it would undo a
/// decision made since it was drafted.
pub(crate) async fn print_parameter_changes(chain: &ChainClient, body: &Body) -> Outcome {
    let Some(Act::Parameters(next)) = Act::of(body) else {
        return Ok(());
    };

    let before = parameter_rows(&chain.parameters().await?);
    let after = parameter_rows(&(&next).into());
    for (old, new) in before.iter().zip(&after).filter(|(old, new)| old != new) {
        eprintln!(
            "this decision changes {} from {} to {}",
            old[0], old[1], new[1]
        );
    }

    eprintln!(
        "it sets all parameters from the next epoch on, and replaces any change that is still waiting for that epoch"
    );
    Ok(())
}

/// Rejects a membership change that would leave too few running validators. With `force`, only warns.
pub(crate) async fn check_enough_validators_running(
    chain: &ChainClient,
    body: &Body,
    force: bool,
) -> Outcome {
    let Some(Act::Membership { keys, .. }) = Act::of(body) else {
        return Ok(());
    };

    match harm_of_membership(
        &chain.statuses().await,
        &chain.validators().await?.seats,
        &keys,
    ) {
        Some(harm) if force => eprintln!("warning: {harm}"),
        Some(harm) => {
            let hint = "start the new validators as followers first (docs/guides/consortium.md), or use --force";
            return Err(Failure::refused_as_unsafe(format!(
                "this change would halt the chain: {harm}"
            ))
            .hint(hint));
        }
        None => {}
    }

    Ok(())
}

/// Writes a validator's signed statement that it is ready to join the validator set.
pub(crate) async fn write_readiness_statement(
    chain: &ChainClient,
    key: &wmall_keys::SigningKey,
    address: &wmall_proto::Address,
    out: &Path,
) -> Outcome {
    let epoch = Epoch(chain.validators().await?.epoch);
    let ready = key.with_signer(|signer| {
        Ready::sign(
            &chain.genesis().id(),
            epoch,
            address.to_string(),
            (key.public(), signer),
        )
    })?;

    check_safe_to_overwrite::<Ready>(out)?;
    replace_file_atomically(out, &encode(&ready))?;

    line(&format!(
        "{}: give this file to the council, which adds the validator with `chain council seats --add`",
        out.display()
    ))
}

/// Returns the nonce lane for a new council draft: the lane after the one that this client used
/// last, or a random lane if that is not known.
fn next_draft_nonce_lane(context: &Context, chain: &ChainClient) -> Outcome<u8> {
    let file = context.per_chain_file_path(chain.genesis(), "council-lane")?;
    let last = std::fs::read_to_string(&file)
        .ok()
        .and_then(|text| text.trim().parse().ok());
    let lane = last.unwrap_or_else(|| wmall_runtime::random::bytes::<1>()[0])
        % ROTATING_DRAFT_LANE_COUNT
        + 1;

    // Ignore a failure to save the lane, because the configuration's directory may be read-only.
    let _ = std::fs::write(&file, format!("{lane}\n"));
    Ok(lane)
}

fn invalid_draft_failure(reason: impl std::fmt::Display) -> Failure {
    Failure::with_error_code("invalid_draft", format!("{reason}; no draft was written"))
        .hint("check the values against the chain's state, and draft it again")
}

/// Drafts a decision, and rejects it if it could not execute.
async fn draft_checked_decision(chain: &ChainClient, body: Body, lane: u8) -> Outcome<Transaction> {
    let decision = chain.draft_in_lane(body, lane).await?;
    match chain.check_decision(&decision.unsigned).await {
        Err(PlanError::Rejected(why)) if why.code == Code::ChangeDue as u16 => {
            eprintln!("warning: {why}; this draft starts from the current validators")
        }
        Err(PlanError::Rejected(why))
            if why.code == NEEDS_PROPOSAL && electorate_of(&decision.unsigned.body).is_some() => {}
        Err(PlanError::Rejected(why)) if why.code == NEEDS_PROPOSAL => {
            return Err(invalid_draft_failure(
                "after the handover, neither the council nor a proposal can decide this",
            )
            .hint("seats are elected; a member names or replaces its validator with `wmall gov stand`"));
        }
        Err(PlanError::Rejected(why)) => {
            return Err(invalid_draft_failure(
                AssetLabels::render(chain, |style| why.render(style)).await,
            )
            .hint(why.result().hint));
        }
        // The validator refused to simulate the decision, which the role of this client's RPC token
        // may not allow. Anyone may still draft a decision, so only warn.
        Err(PlanError::Send(wmall_client::SendError {
            error: why @ wmall_client::ChainError::Refused(_),
            ..
        })) => {
            eprintln!("warning: the draft was not checked: {why}")
        }
        checked => drop(checked?),
    }

    Ok(decision)
}

async fn save_draft(
    context: &Context,
    chain: &ChainClient,
    decision: &Transaction,
    out: &Path,
) -> Outcome {
    check_safe_to_overwrite::<Transaction>(out)?;
    replace_file_atomically(out, &encode(decision))?;
    context.print_notice(format!("created {}", out.display()));
    print_decision(context, chain, decision).await
}

fn read_decision(file: &Path) -> Outcome<Transaction> {
    decode(&read(file)?)
        .map_err(|e| Failure::usage(format!("{} is not a decision: {}", file.display(), e.0)))
}

fn read_readiness_statement(file: &Path) -> Outcome<Ready> {
    let hint = "create the statement with `chain ready`";
    decode(&read(file)?).map_err(|e| {
        Failure::usage(format!(
            "{} is not a readiness statement: {}",
            file.display(),
            e.0
        ))
        .hint(hint)
    })
}
