//! The search box: a height, transaction, address, symbol, merchant or reference.

use wmall_chain_api::{ChainApiClient, Hex};
use wmall_chain_runtime::Audience;
use wmall_chain_runtime::queries;
use wmall_ledger::{AccountId, BadAddress};
use wmall_pages::{Block, Cell, Document};

use crate::cells::{self, account_path};
use crate::error::{Result, invalid_input, not_found};
use crate::http::Reply;
use crate::language::{protect_from_translation, tr, translate_text};
use crate::site::Visit;

const MAX_RESULTS: usize = 25;
/// When an auditor searches for a payment reference, at most this many members are tried as the
/// payment's sender.
const MAX_SENDERS_SEARCHED: usize = 100;

/// The kind, the label and the path of a result.
type SearchResult = (&'static str, String, String);

/// Returns the path to show for an account: the account's page if the caller may see it, or else
/// the public page of its points or the list of members.
fn visible_account_path(visit: &Visit<'_>, account: &AccountId) -> String {
    match visit.names.programs.get(account) {
        _ if visit.viewer.may_see(Audience::Account(*account)) => account_path(account),
        Some(program) => format!("/assets/{}", visit.names.symbol_or_id(program.asset)),
        None if visit.names.members.contains_key(account) => "/members".into(),
        None => account_path(account),
    }
}

/// Finds the payments and till entries whose reference is `text`.
///
/// A reference is unique only for one sender, so each of these senders is tried:
///
/// - the caller's own accounts
/// - the first `MAX_SENDERS_SEARCHED` members, if the caller is an auditor
/// - the sender that the first word of `text` names, by its address or the symbol of its points.
///   The rest of `text` is then the reference.
async fn search_by_reference(visit: &Visit<'_>, text: &str) -> Result<Vec<SearchResult>> {
    let names = &visit.names;
    let viewer = &visit.viewer;
    let members = names
        .members
        .keys()
        .take(if viewer.is_auditor {
            MAX_SENDERS_SEARCHED
        } else {
            0
        })
        .filter(|id| !viewer.accounts.contains(id));
    let mut candidates = Vec::from_iter(
        viewer
            .accounts
            .iter()
            .chain(members)
            .map(|sender| (*sender, text)),
    );
    if let Some((first, reference)) = text.split_once(' ') {
        let sender = first.parse().ok().or_else(|| {
            Some(
                names
                    .points_program_of(names.find_asset(first)?.id)?
                    .merchant,
            )
        });
        candidates.extend(
            sender
                .filter(|id| viewer.may_see(Audience::Account(*id)))
                .map(|id| (id, reference.trim())),
        );
    }

    let mut found = Vec::new();
    for (sender, reference) in candidates {
        let payment = visit
            .query(queries::PaymentReference {
                sender,
                reference: reference.into(),
            })
            .await?;
        let entry = visit
            .query(queries::TillEntry {
                merchant: sender,
                reference: reference.into(),
            })
            .await?;

        let transactions = [
            payment.map(|used| Hex::from(used.transaction)),
            entry.map(|used| Hex::from(used.transaction)),
        ];
        for id in transactions.into_iter().flatten() {
            found.push((
                "reference",
                tr!("{0} of {1}", reference, names.name_or_address(&sender)),
                format!("/transactions/{id}"),
            ));
        }
    }

    Ok(found)
}

pub(super) async fn search(visit: &Visit<'_>, text: &str) -> Result<Reply> {
    if !(1..=300).contains(&text.len()) {
        return Err(invalid_input("a search needs 1 to 300 bytes"));
    }

    match text.parse::<AccountId>() {
        Ok(id)
            if !text.to_lowercase().starts_with("wmall") && !is_known_account(visit, id).await =>
        {
            return Ok(Reply::Redirect(format!("/transactions/{id}")));
        }
        Ok(account) | Err(BadAddress::KeyAsAccount(account)) => {
            return Ok(Reply::Redirect(visible_account_path(visit, &account)));
        }
        Err(why @ BadAddress::Mistyped(_)) if text.len() > 40 && !text.contains(' ') => {
            return Err(invalid_input(why));
        }
        Err(_) => {}
    }

    let names = &visit.names;
    let lower = text.to_lowercase();
    let height = text
        .trim_start_matches('#')
        .replace(',', "")
        .parse()
        .ok()
        .filter(|height| (1..=visit.status.height).contains(height));
    let mut found = Vec::from_iter(height.map(|height: u64| {
        (
            "block",
            tr!("Block {}", height),
            format!("/blocks/{height}"),
        )
    }));

    let by_symbol = names
        .find_asset(text)
        .filter(|_| text.parse::<u32>().is_err());
    found.extend(by_symbol.map(|asset| {
        (
            "asset",
            asset.name.clone(),
            format!("/assets/{}", names.symbol_or_id(asset.id)),
        )
    }));

    let members = names
        .members
        .values()
        .filter(|member| by_symbol.is_none() && member.name.to_lowercase().contains(&lower));
    found.extend(members.take(MAX_RESULTS).map(|member| {
        (
            "member",
            member.name.clone(),
            visible_account_path(visit, &member.account),
        )
    }));

    found.extend(search_by_reference(visit, text).await?);

    match &found[..] {
        [] => Err(not_found(tr!(
            "nothing that you may see matches {}",
            format!("{text:?}")
        ))),
        [(.., path)] => Ok(Reply::Redirect(path.clone())),
        all => {
            let rows = all.iter().map(|(kind, label, path)| {
                [
                    Cell::text(translate_text(kind)),
                    cells::link_cell(&protect_from_translation(label), path.clone()).class("words"),
                ]
            });
            Ok(Document::new("Search")
                .section(
                    "",
                    [Block::table(("results", ""), ["kind", "result"], rows)],
                )
                .into())
        }
    }
}

/// Whether `id` is a member, or an account that has balances and that the caller may see. The
/// search treats any other hexadecimal id as a transaction id.
async fn is_known_account(visit: &Visit<'_>, id: AccountId) -> bool {
    visit.names.members.contains_key(&id)
        || visit.viewer.may_see(Audience::Account(id))
            && visit
                .rpc
                .account(id.into(), None)
                .await
                .is_ok_and(|view| !view.holdings.is_empty())
}
