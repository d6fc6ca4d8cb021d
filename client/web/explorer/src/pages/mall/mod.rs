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

use super::path::parse_path_segment;
use crate::error::{Result, not_found};
use crate::http::{Params, Reply};
use crate::site::Visit;

pub(super) async fn route(visit: &Visit<'_>, path: &[&str], query: &Params) -> Result<Reply> {
    let page = match *path {
        ["mall"] => storefront::storefront_page(visit, query).boxed(),
        ["mall", "products", id] => {
            storefront::product_page(visit, parse_path_segment(id)?, query).boxed()
        }
        ["mall", "products", id, "images", index] => {
            return storefront::product_image(
                visit,
                parse_path_segment(id)?,
                parse_path_segment(index)?,
            )
            .boxed()
            .await;
        }
        ["orders"] => orders::purchases_page(visit, query).boxed(),
        ["orders", "disputed"] => orders::disputed_orders_page(visit, query).boxed(),
        ["orders", id] => orders::order_page(visit, parse_path_segment(id)?).boxed(),
        ["shops", id] => console::shop_overview_page(visit, parse_path_segment(id)?, query).boxed(),
        ["shops", id, "orders"] => {
            console::shop_orders_page(visit, parse_path_segment(id)?, query).boxed()
        }
        ["shops", id, "catalogue"] => {
            console::catalogue_page(visit, parse_path_segment(id)?, query).boxed()
        }
        ["shops", id, "ads"] => {
            console::advertising_page(visit, parse_path_segment(id)?, query).boxed()
        }
        ["shops", id, "sales"] => {
            reports::sales_page(visit, parse_path_segment(id)?, query).boxed()
        }
        ["shops", id, "sales.csv"] => {
            return reports::sales_csv(visit, parse_path_segment(id)?, query)
                .boxed()
                .await;
        }
        ["shops", id, "reports"] => {
            reports::market_reports_page(visit, parse_path_segment(id)?, query).boxed()
        }
        ["shops", id, "selling"] => {
            selling::delivery_and_promotions_page(visit, parse_path_segment(id)?, query).boxed()
        }
        ["shops", id, "inventory"] => {
            selling::inventory_page(visit, parse_path_segment(id)?, query).boxed()
        }
        ["shops", id, "customers"] => {
            selling::customers_page(visit, parse_path_segment(id)?, query).boxed()
        }
        ["shops", id, "insights"] => {
            insights::insights_page(visit, parse_path_segment(id)?, query).boxed()
        }
        ["providers"] => providers::data_providers_page(visit, query).boxed(),
        ["rewards"] => rewards::rewards_page(visit, query).boxed(),
        _ => return Err(not_found("there is no such page")),
    };
    page.await.map(Reply::Page)
}
