//! The mall's pages: the storefront, orders, and the shops' consoles.

mod console;
pub(crate) mod frame;
mod insights;
pub(crate) mod orders;
mod providers;
mod reports;
mod rewards;
mod selling;
pub(crate) mod storefront;

use futures_util::FutureExt;

use super::path::parsed;
use crate::error::{Result, not_found};
use crate::http::{Params, Reply};
use crate::site::Visit;

pub(super) async fn route(visit: &Visit<'_>, path: &[&str], query: &Params) -> Result<Reply> {
    let page = match *path {
        ["mall"] => storefront::page(visit, query).boxed(),
        ["mall", "products", id] => storefront::product(visit, parsed(id)?, query).boxed(),
        ["mall", "products", id, "images", index] => {
            return storefront::image(visit, parsed(id)?, parsed(index)?)
                .boxed()
                .await;
        }
        ["orders"] => orders::purchases(visit, query).boxed(),
        ["orders", "disputed"] => orders::disputed(visit, query).boxed(),
        ["orders", id] => orders::page(visit, parsed(id)?).boxed(),
        ["shops", id] => console::overview(visit, parsed(id)?, query).boxed(),
        ["shops", id, "orders"] => console::orders(visit, parsed(id)?, query).boxed(),
        ["shops", id, "catalogue"] => console::catalogue(visit, parsed(id)?, query).boxed(),
        ["shops", id, "ads"] => console::ads(visit, parsed(id)?, query).boxed(),
        ["shops", id, "sales"] => reports::sales(visit, parsed(id)?, query).boxed(),
        ["shops", id, "sales.csv"] => return reports::csv(visit, parsed(id)?, query).boxed().await,
        ["shops", id, "reports"] => reports::market(visit, parsed(id)?, query).boxed(),
        ["shops", id, "selling"] => selling::policy(visit, parsed(id)?, query).boxed(),
        ["shops", id, "inventory"] => selling::inventory(visit, parsed(id)?, query).boxed(),
        ["shops", id, "customers"] => selling::customers(visit, parsed(id)?, query).boxed(),
        ["shops", id, "insights"] => insights::page(visit, parsed(id)?, query).boxed(),
        ["providers"] => providers::page(visit, query).boxed(),
        ["rewards"] => rewards::page(visit, query).boxed(),
        _ => return Err(not_found("there is no such page")),
    };
    page.await.map(Reply::Page)
}
