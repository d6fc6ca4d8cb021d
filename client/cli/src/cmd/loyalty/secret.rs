//! `wmall points rotate-secret`.

use std::collections::BTreeSet;

use futures_util::{StreamExt, TryStreamExt, stream};
use wmall_chain_api::MemberSecret;
use wmall_chain_runtime::points::{
    Act, Customer, MAX_ENTRIES, MEMBER_TOTALS, MemberId, MemberTotals,
};

use super::merchant::{SecretArgs, parse_member};
use crate::cmd::chain::prelude::*;

#[derive(Debug, Args)]
pub(crate) struct RotateArgs {
    /// Text file with all member numbers, one per line. The chain does not know them.
    members: PathBuf,
    /// File to create for the new secret. Give the same file again to continue, or to move further numbers.
    #[arg(short = 'O', long, value_name = "FILE")]
    out: PathBuf,
    #[command(flatten)]
    secret: SecretArgs,
    #[command(flatten)]
    sign: SignArgs,
}

fn read_numbers(file: &Path) -> Outcome<BTreeSet<String>> {
    let text = wmall_runtime::text::read(file)
        .map_err(|error| Failure::local(format!("cannot read {}", file.display()), &error))?;
    let lines = text
        .split(['\n', '\r'])
        .map(|line| line.trim().trim_matches('"'))
        .filter(|line| !line.is_empty());
    lines
        .map(|line| {
            parse_member(line).map_err(|why| {
                Failure::usage(format!("{line:?}: {why}")).hint("write one member number per line")
            })
        })
        .collect()
}

pub(super) async fn rotate(context: &Context, chain: &ChainClient, args: RotateArgs) -> Outcome {
    let key = load(&args.sign.key)?;
    let numbers = read_numbers(&args.members)?;
    let program = chain.points(&key.account()).await?;
    let failed = |error: &dyn std::error::Error| {
        Failure::local("cannot use the file of the new secret", error)
    };
    let new = match args.out.exists() {
        true => MemberSecret::load(&args.out).map_err(|error| failed(&error))?,
        false => MemberSecret::of(&KeyFile::generate().map_err(|error| failed(&error))?),
    };
    let old = match args.secret.given(Some(&key))? {
        Some(old) if new.fingerprint() == program.fingerprint => old,
        _ => args.secret.checked(&program, Some(&key))?,
    };
    if old.fingerprint() == new.fingerprint() {
        return Err(Failure::usage("-O names the current secret").hint("choose a new file"));
    }
    let moves = Vec::from_iter(
        numbers
            .iter()
            .map(|number| (old.exact_member(number), new.exact_member(number))),
    );
    if !args.out.exists() {
        new.save(&args.out).map_err(|error| failed(&error))?;
    }
    for batch in moves
        .chunks(MAX_ENTRIES)
        .chain(moves.is_empty().then_some(&[][..]))
    {
        chain
            .planner(&key)
            .run(
                Act::Rekey {
                    fingerprint: new.fingerprint(),
                    moves: batch.to_vec(),
                }
                .body(),
            )
            .await?;
    }
    check_all_moved(chain, &key.account(), moves.iter().map(|(_, id)| *id)).await?;
    context.confirm(format!(
        "moved {} member numbers; pass {} as --member-secret from now on. Keep the old secret: you need it to move a number that the \
         file lacks",
        moves.len(),
        args.out.display()
    ));
    Ok(())
}

/// Fails if the cards of `moved` have less than the merchant's member numbers have in all.
async fn check_all_moved(
    chain: &ChainClient,
    merchant: &AccountId,
    moved: impl Iterator<Item = MemberId>,
) -> Outcome {
    let program = chain.points(merchant).await?;
    let mut held = program.held;
    let mut rest = chain
        .table_entry(&MEMBER_TOTALS, &MemberTotals::position(program.asset))
        .await?
        .unwrap_or_default();
    let has_pending = rest.pending > 0;
    let read = async |id| -> Outcome<_> {
        let customer = Customer::Member(id);
        let pending = if has_pending {
            chain.pending_points(program.asset, &customer).await?
        } else {
            0
        };
        Ok((chain.card(program.asset, &customer).await?, pending))
    };
    let mut cards = stream::iter(moved).map(|id| Box::pin(read(id))).buffered(8);
    while let Some((card, pending)) = cards.try_next().await? {
        held = held.saturating_sub(card.balance);
        rest.debt = rest.debt.saturating_sub(card.debt);
        rest.pending = rest.pending.saturating_sub(pending);
        rest.links = rest.links.saturating_sub(card.account.is_some().into());
    }
    let missing = Vec::from_iter(
        [
            (held, program.decimals, "points"),
            (rest.pending, program.decimals, "pending points"),
            (rest.debt, program.decimals, "owed points"),
            (rest.links, 0, "wallet link(s)"),
        ]
        .into_iter()
        .filter(|(units, ..)| *units > 0)
        .map(|(units, decimals, what)| format!("{} {what}", show_amount(units, decimals))),
    );
    if missing.is_empty() {
        return Ok(());
    }
    let why = format!(
        "{} are under member numbers that the file does not list",
        missing.join(" and ")
    );
    Err(Failure::check("not_found", why).hint(
        "the new secret is in force; keep the old one, complete the file, and run the same command again. Sales \
         during the command can also cause this",
    ))
}
