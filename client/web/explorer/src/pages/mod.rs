//! The pages that the explorer and the wallet share. Each page checks the caller's rights before it reads anything.

pub(crate) mod account;
pub(crate) mod asset;
mod block;
mod chain;
mod contracts;
mod council;
mod currencies;
mod equity;
pub(crate) mod history;
mod loyalty;
pub(crate) mod mall;
pub(crate) mod path;
mod proof;
mod search;
pub(crate) mod transaction;

use futures_util::FutureExt;

use self::equity::{gov, market, shares};
use self::loyalty::merchant;
use self::path::parse_path_segment;
use crate::error::{Result, not_found};
use crate::http::{Params, Reply};
use crate::site::Visit;

pub(crate) async fn route(visit: &Visit<'_>, path: &[&str], query: &Params) -> Result<Reply> {
    let page = match *path {
        [] | ["chain"] => chain::overview_page(visit).boxed(),
        ["blocks"] => chain::block_list_page(visit, query).boxed(),
        ["blocks", height] => block::block_page(visit, parse_path_segment(height)?, query).boxed(),
        ["transactions", id] => {
            transaction::transaction_page(visit, parse_path_segment(id)?).boxed()
        }
        ["accounts", id] => account::account_page(visit, parse_path_segment(id)?, query).boxed(),
        ["assets"] => asset::asset_list_page(visit, query).boxed(),
        ["assets", name] => asset::asset_page(visit, name).boxed(),
        ["assets", name, "holders"] => asset::holders_page(visit, name, query).boxed(),
        ["members"] => council::member_list_page(visit, query).boxed(),
        ["council"] => council::council_page(visit).boxed(),
        ["contracts"] => contracts::contract_list_page(visit, query).boxed(),
        ["contracts", id] => {
            contracts::contract_page(visit, parse_path_segment(id)?, query).boxed()
        }
        ["evm"] => equity::evm::evm_bridge_page(visit).boxed(),
        ["equity"] => shares::wmall_overview_page(visit).boxed(),
        ["market"] => market::market_page(visit, None).boxed(),
        ["market", name] => market::market_page(visit, Some(name)).boxed(),
        ["association"] => gov::association_page(visit).boxed(),
        ["proposals"] => gov::proposal_list_page(visit, query).boxed(),
        ["proposals", id] => gov::proposal_page(visit, parse_path_segment(id)?).boxed(),
        ["merchants", id] => {
            merchant::merchant_overview_page(visit, parse_path_segment(id)?, query).boxed()
        }
        ["merchants", id, "staff"] => merchant::staff_page(visit, parse_path_segment(id)?).boxed(),
        ["merchants", id, "statements"] => {
            merchant::statement_list_page(visit, parse_path_segment(id)?, query).boxed()
        }
        ["merchants", id, "statements", period] => {
            merchant::statement_page(visit, parse_path_segment(id)?, parse_path_segment(period)?)
                .boxed()
        }
        ["accounts", id, "history.csv"] => {
            return history::export_csv(visit, parse_path_segment(id)?, query)
                .boxed()
                .await;
        }
        ["mall" | "orders" | "shops" | "rewards" | "providers", ..] => {
            return mall::route(visit, path, query).boxed().await;
        }
        ["search"] => return search::search(visit, query.text("q")).boxed().await,
        [ref subject @ .., "proof"] => {
            return proof::proof_file(visit, subject, query).boxed().await;
        }
        _ => return Err(not_found("there is no such page")),
    };
    page.await.map(Reply::Page)
}
