//! `wmall points rotate-secret`: replaces the secret with which a merchant hashes its customers'
//! member numbers.
//!
//! The ledger stores each customer's balance (a "card") under that hash, so every card must move to
//! the id that the new secret derives from the customer's number.

use futures_util::{StreamExt, TryStreamExt, stream};
use wmall_chain_api::{Hex, MemberSecret};
use wmall_chain_runtime::points::{
    Act, Customer, MAX_ENTRIES, MEMBER_TOTALS, MemberId, MemberTotals, Recorded,
};
use wmall_chain_runtime::queries;
use wmall_client::{ChainError, PlanError};

use super::member_list::read_member_numbers;
use super::merchant::MemberSecretArgs;
use crate::cmd::chain::prelude::*;

#[derive(Debug, Args)]
pub(crate) struct RotateSecretArgs {
    /// Text file with all member numbers, one per line. The chain does not know them.
    members: PathBuf,
    /// File to create for the new secret. Give the same file again to continue, or to move further numbers.
    #[arg(short = 'O', long, value_name = "FILE")]
    out: PathBuf,
    /// Go on without the old secret. A line can then be NUMBER,REFERENCE: the card of that sale moves to the number.
    #[arg(long, conflicts_with = "member_secret")]
    lost_secret: bool,
    #[command(flatten)]
    secret: MemberSecretArgs,
    #[command(flatten)]
    sign: SignArgs,
}

/// Returns whether a transaction ran on this chain, rather than at the same height on a predecessor
/// chain.
async fn was_executed_on_this_chain(
    chain: &ChainClient,
    transaction: Hex,
    height: u64,
) -> Outcome<bool> {
    if chain.genesis().predecessor.is_none() {
        return Ok(true);
    }

    match chain.block(Some(height)).await {
        Ok(block) => Ok(block.transactions.contains(&transaction)),
        Err(ChainError::NotFound(_)) => Ok(false),
        Err(error) => Err(error.into()),
    }
}

/// Returns the height at which the merchant's current secret came into force on this chain.
async fn secret_rotation_height(chain: &ChainClient, merchant: &AccountId) -> Outcome<Option<u64>> {
    let query = queries::SecretRotation {
        merchant: *merchant,
    };
    Ok(chain.run_query_if_supported(query).await?.flatten())
}

/// Returns the id of the customer's card on which the sale with this reference was booked. Card ids
/// are public, so this works without the member secret.
///
/// `rotation` is the block height at which the secret was replaced. Fails for a later sale, whose
/// card is already under the new secret.
async fn customer_card_id_of_sale(
    chain: &ChainClient,
    merchant: &AccountId,
    reference: &str,
    rotation: Option<u64>,
) -> Outcome<MemberId> {
    let sale = chain.till_entry(merchant, reference).await?;
    let Some(Recorded {
        customer: Customer::Member(id),
        transaction,
        height,
        ..
    }) = sale
    else {
        let why = format!("no sale to a member number has the reference {reference:?}");
        return Err(Failure::with_error_code("not_found", why)
            .hint("copy the reference from the customer's receipt; nothing was changed"));
    };

    // Reject a sale that was booked after the secret was replaced, because its card already belongs
    // to a member number under the new secret. A sale on a predecessor chain is exempt, since that
    // chain's heights cannot be compared with `rotation`.
    let is_later = rotation.is_some_and(|rotation| height > rotation)
        && was_executed_on_this_chain(chain, transaction.into(), height).await?;
    if is_later {
        let why = format!("the sale {reference:?} was booked after the secret was replaced");
        return Err(
            Failure::usage(why).hint("ask the customer for an older receipt; nothing was changed")
        );
    }

    Ok(id)
}

/// A customer's member number, with the ids that the old and the new member secret derive from it.
/// The customer's balance ("card") must move from the old id to the new one.
struct CustomerCardMove<'a> {
    number: &'a str,
    from: MemberId,
    to: MemberId,
}

/// Moves a batch of customer balances ("cards") to their ids under the new member secret. If the
/// ledger rejects the batch because of one card, the error names that customer's member number.
async fn move_cards_to_new_secret(
    chain: &ChainClient,
    key: &KeyFile,
    secret: &MemberSecret,
    batch: &[CustomerCardMove<'_>],
) -> Outcome {
    let planner = chain.planner(key);
    let action = |cards: &[CustomerCardMove<'_>]| {
        let moves = cards.iter().map(|card| (card.from, card.to)).collect();
        Act::Rekey {
            fingerprint: secret.fingerprint(),
            moves,
        }
        .body()
    };

    let mut rejection = match planner.run(action(batch)).await {
        Err(PlanError::Rejected(rejection)) => rejection,
        result => return Ok(result.map(drop)?),
    };

    // Find the cause. If an empty batch fails too, no card is at fault; otherwise try each card
    // alone.
    planner.plan(action(&[])).await?;
    for card in batch.chunks(1) {
        if let Err(PlanError::Rejected(why)) = planner.plan(action(card)).await {
            rejection.reason = format!("member number {:?}: {why}", card[0].number);
            break;
        }
    }
    Err(PlanError::Rejected(rejection).into())
}

/// Returns the moves that take one customer's card to the new secret, under its canonical spelling.
async fn moves_of_card<'a>(
    chain: &ChainClient,
    asset: wmall_ledger::AssetId,
    new_secret: &MemberSecret,
    number: &'a str,
    from: MemberId,
) -> Outcome<Vec<CustomerCardMove<'a>>> {
    let typed = new_secret.exact_member(number);
    let to = chain.card_id(asset, new_secret.member_ids(number)).await?;

    // A card with a linked wallet keeps its spelling, because a merge keeps only one link.
    if to == typed
        || chain
            .card(asset, &Customer::Member(from))
            .await?
            .account
            .is_some()
    {
        return Ok(vec![CustomerCardMove {
            number,
            from,
            to: typed,
        }]);
    }

    // The second move redirects the tills that hash a number as it is typed.
    Ok([from, typed]
        .map(|from| CustomerCardMove { number, from, to })
        .into())
}

pub(super) async fn rotate_member_secret(
    context: &Context,
    chain: &ChainClient,
    args: RotateSecretArgs,
) -> Outcome {
    let key = load_key_file(&args.sign.key)?;
    let mut numbers = read_member_numbers(&args.members, args.lost_secret)?;

    // A customer's card can also be under the canonical spelling of the listed number.
    for number in Vec::from_iter(
        numbers
            .keys()
            .map(|number| wmall_chain_api::canonical_member(number)),
    ) {
        numbers.entry(number).or_default();
    }

    let program = chain.points(&key.account()).await?;

    let failed = |error: &dyn std::error::Error| {
        Failure::local("cannot use the file of the new secret", error)
    };
    let new_secret = match args.out.exists() {
        true => MemberSecret::load(&args.out).map_err(|error| failed(&error))?,
        false => MemberSecret::of(&KeyFile::generate().map_err(|error| failed(&error))?),
    };

    let has_cards = describe_unmoved_customer_cards(chain, &key.account(), std::iter::empty())
        .await?
        .is_some();
    let old_secret = match args.secret.load_unverified(Some(&key))? {
        _ if args.lost_secret => None,
        Some(old) if new_secret.fingerprint() == program.fingerprint => Some(old),
        _ if !has_cards => args.secret.load_verified(&program, Some(&key)).ok(),
        _ => Some(
            args.secret
                .load_verified(&program, Some(&key))
                .map_err(|wrong| {
                    wrong.hint(
                "pass the current secret as --member-secret or, if it is lost, add --lost-secret",
            )
                })?,
        ),
    };
    if old_secret
        .as_ref()
        .is_some_and(|old| old.fingerprint() == new_secret.fingerprint())
    {
        return Err(Failure::usage("-O names the current secret").hint("choose a new file"));
    }

    let rotation = match old_secret {
        None if new_secret.fingerprint() == program.fingerprint => {
            secret_rotation_height(chain, &key.account()).await?
        }
        _ => None,
    };

    let mut moves = Vec::new();
    let mut owners = std::collections::BTreeMap::new();
    for (number, reference) in &numbers {
        let from = match (&old_secret, reference) {
            (Some(old), _) => old.exact_member(number),
            (None, Some(reference)) => {
                customer_card_id_of_sale(chain, &key.account(), reference, rotation).await?
            }
            (None, None) => continue,
        };

        // Reject a list in which two member numbers lead to the same old card. Moving that card to
        // both would merge the two customers' balances.
        if let Some(other) = owners
            .insert(wmall_ledger::encode(&from), number)
            .filter(|other| *other != number)
        {
            return Err(Failure::usage(format!(
                "the sales of {other:?} and {number:?} were booked on the same card"
            ))
            .hint("check both receipts; nothing was changed"));
        }

        moves.extend(moves_of_card(chain, program.asset, &new_secret, number, from).await?);
    }

    // Save the new secret before it takes effect, so that an interrupted run can continue.
    if !args.out.exists() {
        new_secret.save(&args.out).map_err(|error| failed(&error))?;
    }

    // Send one batch even if there are no customer cards to move, because sending a batch is what
    // replaces the secret.
    for batch in moves
        .chunks(MAX_ENTRIES)
        .chain(moves.is_empty().then_some(&[][..]))
    {
        move_cards_to_new_secret(chain, &key, &new_secret, batch).await?;
    }

    let rest = describe_unmoved_customer_cards(
        chain,
        &key.account(),
        numbers.keys().map(|number| new_secret.exact_member(number)),
    )
    .await?;
    if old_secret.is_none() {
        let rest = rest.map(|rest| {
            format!(". {rest}. Add a sale of each further customer, and run the command again")
        });
        context.print_notice(format!(
            "the cards of {} sales are under their numbers; pass {} as --member-secret from now on{}",
            owners.len(),
            args.out.display(),
            rest.unwrap_or_default()
        ));
        return Ok(());
    }

    if let Some(why) = rest {
        return Err(Failure::with_error_code("not_found", why).hint(
            "the new secret is in force; keep the old one, complete the file, and run the same command again. Sales \
             during the command can also cause this",
        ));
    }

    context.print_notice(format!(
        "moved {} member numbers; pass {} as --member-secret from now on. Keep the old secret: you need it to move a number that the \
         file lacks",
        owners.len(),
        args.out.display()
    ));
    Ok(())
}

/// Describes the points, debts and wallet links of the customers whose cards are not in `moved`,
/// the cards moved to the new secret. Returns `None` if there are none.
///
/// They are computed by subtracting the moved cards from the merchant's totals.
async fn describe_unmoved_customer_cards(
    chain: &ChainClient,
    merchant: &AccountId,
    moved: impl Iterator<Item = MemberId>,
) -> Outcome<Option<String>> {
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

    Ok((!missing.is_empty()).then(|| {
        format!(
            "{} are under member numbers that the file does not list",
            missing.join(" and ")
        )
    }))
}
