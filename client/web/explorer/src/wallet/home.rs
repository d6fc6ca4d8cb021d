//! The wallet's first page, and its response to an explorer's challenge.

use wmall_chain_api::KeyFile;
use wmall_chain_runtime::queries;
use wmall_chain_runtime::recovery::Protection;
use wmall_mail::sign_challenge;
use wmall_pages::{Block, Document};

use crate::cells::{self, account_path};
use crate::error::{Result, invalid_input};
use crate::http::{Params, Reply};
use crate::language::tr;
use crate::pages::account::{load_balances, recent_transactions_table};
use crate::site::Visit;

const RECENT_TRANSACTIONS_SHOWN: u32 = 8;

fn form_links(names: &[&'static str]) -> Vec<(&'static str, String)> {
    names
        .iter()
        .map(|name| (*name, format!("/do/{name}")))
        .collect()
}

pub(super) async fn home_page(
    visit: &Visit<'_>,
    key: &KeyFile,
    has_phrase: bool,
    pending: Option<Block>,
) -> Result<Document> {
    let account = key.account();
    let balances = load_balances(visit, account, &Params::default()).await?;
    let actions = form_links(&[
        "send",
        "convert",
        "redeem",
        "withdraw",
        "request_payment",
        "pay_request",
        "link_membership",
    ]);
    let history = recent_transactions_table(visit, account, RECENT_TRANSACTIONS_SHOWN)
        .await?
        .into_iter()
        .chain([Block::Links(vec![(
            "all_transactions",
            account_path(&account),
        )])]);

    let mut more = form_links(&["sign_in_to_explorer", "name_guardians", "recover_account"]);
    // Offer the seed phrase only if the account still has its original key. After a key
    // replacement, the key file also holds the account id and the earlier keys, which the phrase
    // cannot restore.
    let has_phrase = has_phrase && account == wmall_ledger::AccountId::of(&key.public());
    more.extend(has_phrase.then(|| ("show_seed_phrase", "/keystore/phrase".into())));
    let address = [
        Block::text("Others send points to this address."),
        Block::Code("address", account.address()),
        Block::Links(more),
    ];

    // Errors are ignored, because a validator of an earlier release does not know this query.
    let protection: Protection = visit
        .query(queries::Protection { account })
        .await
        .unwrap_or_default();
    let warning = [
        Block::text("Someone has asked to replace your key. Object unless that was you."),
        Block::Links(form_links(&["keep_my_key"])),
    ];
    let warning = warning
        .into_iter()
        .filter(|_| !protection.requests.is_empty());

    Ok(Document::new("Your points")
        .live()
        .section(
            "",
            warning.chain(pending).chain([
                Block::Figures(vec![(
                    "total_value",
                    cells::point_amount_cell(balances.total),
                )]),
                Block::Links(actions),
            ]),
        )
        .section("Balances", balances.blocks)
        .section("Recent transactions", history)
        .section("Your address", address))
}

pub(super) fn challenge_response_page(key: &KeyFile, challenge: &str) -> Result<Reply> {
    let signed = sign_challenge(challenge, key, &key.account());
    let (url, response) = signed.ok_or_else(|| {
        invalid_input("this is not a challenge")
            .with_hint("Copy the whole text from the explorer's sign-in page.")
    })?;

    let warning = tr!(
        "Paste this response only into the page at {}. Whoever has it can see your account, but cannot spend from it.",
        url
    );
    Ok(Document::new("Sign in to explorer")
        .section(
            "",
            [Block::text(warning), Block::Code("response", response)],
        )
        .into())
}
