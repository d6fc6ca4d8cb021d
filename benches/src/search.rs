//! Compares the time of the mall's search before and after the catalogue grows tenfold.
//!
//! `WMALL_PRODUCTS=n` sets the size of the small catalogue.

use std::ops::Range;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use wmall_chain_api::KeyFile;
use wmall_chain_runtime::mall::{
    Act, DEFAULT_RETURN_DAYS, Details, Listing, MAX_LISTINGS, Query, Results, Search, Terms,
    Variant,
};
use wmall_client::{ChainClient, ClientConfig};
use wmall_devnet::Devnet;

use crate::points::send_all;
use crate::report::Report;
use crate::{env_or, median};

/// Number of different words in the products' names.
const VOCABULARY_SIZE: f64 = 2000.0;
const CATEGORY_COUNT: u64 = 40;
/// Number of searches of each kind.
const SEARCHES_PER_KIND: u64 = 200;

pub(crate) fn sample_shop_terms() -> Terms {
    Terms {
        address_key: [9; 32],
        address_bucket: String::new(),
        referral_bps: 500,
        earn: 0,
    }
}

/// Returns a word whose frequency is inversely proportional to its number, as in natural text.
fn zipf_distributed_word(seed: (u64, u64)) -> String {
    let hash = blake3::hash(format!("{seed:?}").as_bytes());
    let uniform =
        f64::from(u16::from_be_bytes([hash.as_bytes()[0], hash.as_bytes()[1]])) / 65_536.0;
    format!("w{}", VOCABULARY_SIZE.powf(uniform) as u64)
}

/// Returns a product with a name of four words, whose code and SKU are `p` and its number.
pub(crate) fn generate_product_listing(number: u64) -> Listing {
    let details = Details {
        code: format!("p{number}"),
        name: Vec::from_iter((0..4).map(|place| zipf_distributed_word((number, place)))).join(" "),
        category: format!("c{}", number % CATEGORY_COUNT),
        attributes: Vec::new(),
        return_days: DEFAULT_RETURN_DAYS,
        description: None,
        images: Vec::new(),
    };
    let sku = details.code.clone();
    let stock = Some(1_000_000);
    Listing {
        details,
        variants: vec![Variant {
            sku,
            name: String::new(),
            price: Some(100),
            limit: None,
            stock,
        }],
    }
}

async fn publish_products(client: &ChainClient, shop: &KeyFile, numbers: Range<u64>) -> Result<()> {
    let all = Vec::from_iter(numbers.map(generate_product_listing));
    let merchant = shop.account();
    let bodies = all.chunks(MAX_LISTINGS).map(|some| {
        Act::List {
            merchant,
            products: some.to_vec(),
        }
        .body()
    });
    send_all(client, shop, &Vec::from_iter(bodies)).await
}

/// The kinds of search, as (label, number of words, whether a category is given). Each search takes
/// its words from a product's name, so it has at least one result.
const SEARCH_KINDS: [(&str, usize, bool); 3] = [
    ("one word", 1, false),
    ("two words", 2, false),
    ("a word in a category", 1, true),
];

/// Returns for each kind of search its mean time in milliseconds, and its mean number of results.
async fn measure_searches(client: &ChainClient) -> Result<Vec<(f64, f64)>> {
    let mut all = Vec::new();
    for (_, words, has_category) in SEARCH_KINDS {
        let mut rounds = Vec::new();
        let mut found = 0;
        for _ in 0..5 {
            let started = Instant::now();
            found = 0;
            for Details { name, category, .. } in
                (0..SEARCHES_PER_KIND).map(|number| generate_product_listing(number).details)
            {
                let search = Search {
                    text: Vec::from_iter(name.split(' ').take(words)).join(" "),
                    category: has_category.then_some(category),
                    at_ms: wmall_runtime::clock::now_ms(),
                    ..Search::default()
                };
                let results: Results = client.mall(Query::Search(search)).await?;
                ensure!(!results.offers.is_empty(), "no product matches {name:?}");
                found += results.offers.len();
            }
            rounds.push(started.elapsed().as_secs_f64() * 1e3 / SEARCHES_PER_KIND as f64);
        }
        all.push((median(rounds), found as f64 / SEARCHES_PER_KIND as f64));
    }
    Ok(all)
}

/// Runs the part of the `mall` benchmark that needs a chain with a merchant.
pub(crate) async fn run(devnet: &Devnet, report: &mut Report) -> Result<()> {
    let config = ClientConfig::load(&devnet.layout().client())?
        .chain
        .context("the client configuration has no chain")?;
    let client = ChainClient::new(&config, Duration::from_secs(120))?;
    let shop = KeyFile::load(&devnet.layout().root().join("accounts/merchant-1.key"))?;
    let products = env_or("WMALL_PRODUCTS", 2000).max(SEARCHES_PER_KIND);
    client
        .mall_act(&shop, &Act::Open(sample_shop_terms()))
        .await?;

    publish_products(&client, &shop, 0..products).await?;
    let small = measure_searches(&client).await?;

    publish_products(&client, &shop, products..10 * products).await?;
    for ((kind, ..), (small, large)) in SEARCH_KINDS
        .iter()
        .zip(small.into_iter().zip(measure_searches(&client).await?))
    {
        for (count, (millis, found)) in [(products, small), (10 * products, large)] {
            let what = format!("search for {kind}, {count} products");
            report.add_row_without_target(
                &what,
                &format!("{millis:.2} ms"),
                &format!("{found:.1} results"),
            );
        }
        report.add_row_with_maximum(
            "time for ten times the products",
            large.0 / small.0,
            2.0,
            "×",
        );
    }
    Ok(())
}
