//! `wmall chain key rotate` and `wmall chain recovery`: replacing keys.

use wmall_chain_runtime::recovery::{Act, Guardians, Protection};
use wmall_ledger::show_key;

use super::account::{format_account, parse_key};
use super::prelude::*;
use super::protected_key::{AccountProtectionArgs, EarlierKey, NewKey};

#[derive(Debug, Subcommand)]
pub(crate) enum RecoveryCommand {
    /// Name the accounts that can replace your key if you lose it.
    #[command(after_help = "wmall chain recovery guardians $ACCOUNT --delay 7days --key alice.key")]
    Guardians {
        /// Addresses of up to 8 guardians.
        #[arg(required_unless_present = "none")]
        accounts: Vec<AccountId>,
        /// Remove all guardians.
        #[arg(long, conflicts_with = "accounts")]
        none: bool,
        /// How many must agree. The default is a majority.
        #[arg(long)]
        threshold: Option<u8>,
        /// Time in which you can object.
        #[arg(long, value_name = "TIME", value_parser = parse_duration, default_value = "7days")]
        delay: Duration,
        #[command(flatten)]
        execute: ExecuteArgs,
    },
    /// As a guardian, ask that a new key replace an account's key.
    #[command(after_help = "wmall chain recovery request $ACCOUNT $KEY --key guardian.key")]
    Request {
        /// Address of the account.
        account: AccountId,
        /// Public key from `wmall chain key new --account`.
        #[arg(value_parser = parse_key)]
        new_key: Hex,
        #[command(flatten)]
        execute: ExecuteArgs,
    },
    /// Draft a council decision that replaces a member's key after `recovery.delay_s`.
    #[command(after_help = "wmall chain recovery decide $ACCOUNT $KEY --out decision")]
    Decide {
        /// Address of the account.
        account: AccountId,
        /// Public key from `wmall chain key new --account`.
        #[arg(value_parser = parse_key)]
        new_key: Hex,
        #[command(flatten)]
        out: DecisionFileArgs,
    },
    /// Cancel all requests to replace your key.
    #[command(after_help = "wmall chain recovery object --key alice.key")]
    Object {
        #[command(flatten)]
        execute: ExecuteArgs,
    },
    /// Show an account's guardians, and the requests to replace its key.
    #[command(after_help = "wmall chain recovery show alice.key")]
    Show {
        /// Address of the account, or its key file.
        #[arg(value_parser = parse_account)]
        account: AccountArg,
        /// Your own address or key file, if you ask as one of its guardians.
        #[arg(long, value_parser = parse_account)]
        guardian: Option<AccountArg>,
    },
}

/// Replaces an account's key. The new key is saved to `out` before the transaction is sent, so a
/// second run can resume with that file.
pub(super) async fn rotate_account_key(
    context: &Context,
    out: &Path,
    storage: &AccountProtectionArgs,
    args: &ExecuteArgs,
) -> Outcome {
    let chain = context.chain_client()?;
    let old = args.load_signing_key()?;
    let keys = chain
        .keys_of(&old.account())
        .await?
        .unwrap_or(vec![old.public()]);

    let earlier = EarlierKey::open(&args.sign.key)?;
    let wanted = NewKey {
        account: Some(old.account()),
        earlier: Some(&earlier),
        adopted: None,
        secret_file: storage.new_passphrase_file.as_deref(),
    };
    let existing = match out.exists() {
        true => Some(
            storage
                .protection
                .reopen_key(out, &wanted)?
                .to_account_key()?,
        ),
        false => None,
    };

    if let Some(new) = &existing {
        let replaced = new.lineage().nth(1).map(|replaced| replaced.seed());
        if new.account() != old.account() || replaced != Some(old.seed()) {
            return Err(
                Failure::usage(format!("{} exists and holds another key", out.display()))
                    .hint("choose a new file for -O"),
            );
        }
        if keys == [new.public()] {
            context.print_notice(format!("{} is already the account's key", out.display()));
            return Ok(());
        }
    }
    if keys != [old.public()] {
        return Err(Failure::usage("this is not the account's only current key").hint(
            "rotate with the current key; an account with several keys uses the action `keys` of an SDK",
        ));
    }

    let new = match existing {
        Some(new) => new,
        None => storage
            .protection
            .create_key(out, &wanted)?
            .to_account_key()?,
    };
    context.print_notice(format!(
        "the new key is in {}; back it up, and keep the old one until the change is final",
        out.display()
    ));

    if !chain
        .protection(&old.account())
        .await?
        .guardians
        .accounts
        .is_empty()
    {
        eprintln!(
            "warning: this removes your guardians; name them again with `wmall chain recovery guardians`"
        );
    }

    sign_and_send_transaction(context, &chain, chain.rotation(&new), args).await
}

fn describe_guardians_and_requests(
    Protection {
        guardians,
        requests,
        ..
    }: &Protection,
) -> String {
    let Guardians {
        accounts,
        threshold,
        delay_s,
    } = guardians;
    let rule = if accounts.is_empty() {
        "no guardians".into()
    } else {
        format!(
            "{threshold} of {} guardians, after {delay_s} s",
            accounts.len()
        )
    };

    let guardian_rows = accounts
        .iter()
        .map(|guardian| ("guardian", guardian.address()));
    let request_rows = requests.iter().map(|request| {
        let by = if request.by == wmall_ledger::council() {
            "the council".into()
        } else {
            format_account(request.by)
        };
        let due = request
            .due_ms
            .map_or("when enough guardians agree".into(), |at_ms| {
                format!("at {}", format_timestamp(at_ms))
            });
        (
            "request",
            format!("{} by {by}; it applies {due}", show_key(&request.key)),
        )
    });

    format_fields(
        [("rule", rule)]
            .into_iter()
            .chain(guardian_rows)
            .chain(request_rows),
    )
}

pub(super) async fn run(
    context: &Context,
    chain: &ChainClient,
    command: RecoveryCommand,
) -> Outcome {
    let (act, args) = match command {
        RecoveryCommand::Show { account, guardian } => {
            let account = account_id_of(account)?;
            let guardian = guardian.map(account_id_of).transpose()?;
            let protection = match chain.protection(&account).await {
                Err(refused @ wmall_client::ChainError::Refused(_)) => {
                    let guarded = chain
                        .recovery_settings_for_guardian(&account, guardian)
                        .await
                        .unwrap_or_default();
                    guarded.ok_or_else(|| {
                        Failure::from(refused)
                            .hint("a guardian adds --guardian with its own address")
                    })?
                }
                own => own?,
            };
            return context
                .format
                .print(&protection, describe_guardians_and_requests);
        }
        RecoveryCommand::Decide {
            account,
            new_key,
            out,
        } => {
            return draft_and_save_decision(
                context,
                chain,
                Act::Recover {
                    account,
                    key: new_key.0,
                }
                .body(),
                &out,
            )
            .await;
        }
        RecoveryCommand::Request {
            account,
            new_key,
            execute,
        } => (
            Act::Recover {
                account,
                key: new_key.0,
            },
            execute,
        ),
        RecoveryCommand::Object { execute } => (Act::Object, execute),
        RecoveryCommand::Guardians {
            accounts,
            threshold,
            delay,
            execute,
            ..
        } => {
            let threshold = threshold.unwrap_or((accounts.len() / 2 + 1) as u8);
            let delay_s = delay.as_secs().try_into().unwrap_or(u32::MAX);
            (
                Act::SetGuardians(Guardians {
                    accounts,
                    threshold,
                    delay_s,
                }),
                execute,
            )
        }
    };

    sign_and_send_transaction(context, chain, act.body(), &args).await
}
