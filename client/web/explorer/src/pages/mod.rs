//! The pages that the explorer and the wallet share. Each page checks the caller's rights before it reads anything.

pub(crate) mod account;
pub(crate) mod asset;
mod block;
mod chain;
mod contracts;
mod council;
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
use self::path::parse_segment;
use crate::error::{Result, not_found};
use crate::http::{Params, Reply};
use crate::site::Visit;

pub(crate) async fn route(visit: &Visit<'_>, path: &[&str], query: &Params) -> Result<Reply> {
    let page = match *path {
        [] | ["chain"] => chain::overview_page(visit).boxed(),
        ["blocks"] => chain::blocks(visit, query).boxed(),
        ["blocks", height] => block::page(visit, parse_segment(height)?, query).boxed(),
        ["transactions", id] => transaction::page(visit, parse_segment(id)?).boxed(),
        ["accounts", id] => account::page(visit, parse_segment(id)?, query).boxed(),
        ["assets"] => asset::list(visit, query).boxed(),
        ["assets", name] => asset::page(visit, name).boxed(),
        ["assets", name, "holders"] => asset::holders(visit, name, query).boxed(),
        ["members"] => council::members(visit, query).boxed(),
        ["council"] => council::page(visit).boxed(),
        ["contracts"] => contracts::list(visit, query).boxed(),
        ["contracts", id] => contracts::page(visit, parse_segment(id)?, query).boxed(),
        ["evm"] => equity::evm::page(visit).boxed(),
        ["equity"] => shares::page(visit).boxed(),
        ["market"] => market::page(visit, None).boxed(),
        ["market", name] => market::page(visit, Some(name)).boxed(),
        ["association"] => gov::association_page(visit).boxed(),
        ["proposals"] => gov::proposals(visit, query).boxed(),
        ["proposals", id] => gov::proposal(visit, parse_segment(id)?).boxed(),
        ["merchants", id] => merchant::overview(visit, parse_segment(id)?, query).boxed(),
        ["merchants", id, "staff"] => merchant::staff(visit, parse_segment(id)?).boxed(),
        ["merchants", id, "statements"] => {
            merchant::statements(visit, parse_segment(id)?, query).boxed()
        }
        ["merchants", id, "statements", period] => {
            merchant::statement(visit, parse_segment(id)?, parse_segment(period)?).boxed()
        }
        ["accounts", id, "history.csv"] => {
            return history::export_csv(visit, parse_segment(id)?, query)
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
