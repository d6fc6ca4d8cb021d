//! Replays the Online Retail data in the mall, as a catalogue, orders and returns. tests/README.md has the rules.

use std::collections::BTreeMap;
use std::process::Command;

use futures_util::{StreamExt, stream};
use serde_json::json;
use wmall_chain_runtime::mall::{
    Act, Choices, Coupon, DeliveryMethod, Discount, Event, MAX_METHODS, Policy, Purchase, Step,
    Units,
};
use wmall_chain_runtime::settlement::Statement;
use wmall_chain_runtime::{assets, explain};
use wmall_ledger::{AccountId, Body, Receipt, Unsigned};

use super::assets::{User, enact_council_subcommand};
use super::points::{split_args, start_chain_with_merchants};
use super::*;

const POSTAGE_STOCK_CODES: [&str; 3] = ["POST", "DOT", "C2"];
const SKIPPED_STOCK_CODES: [&str; 7] = ["M", "m", "S", "B", "BANK CHARGES", "AMAZONFEE", "CRUK"];
/// The SKU of the service that is ordered for an invoice with only postage.
const POSTAGE_ONLY_SKU: &str = "POST@1";
const MAX_CONCURRENT_TRANSACTIONS: usize = 48;

/// One invoice of the Online Retail data, with the items that the buyer returned later.
#[derive(Default)]
struct Sale {
    invoice: String,
    /// The customer's number, or the invoice's number for a guest.
    buyer: String,
    lines: Vec<Units>,
    goods: u64,
    postage: u64,
    discount: u64,
    returns: Vec<Units>,
}

impl Sale {
    fn total(&self) -> u64 {
        self.goods - self.discount + self.postage
    }

    fn unreturned_units(&self, sku: &str) -> u32 {
        let sum = |all: &[Units]| {
            all.iter()
                .filter(|line| line.sku == sku)
                .map(|line| line.quantity)
                .sum::<u32>()
        };
        sum(&self.lines) - sum(&self.returns)
    }

    fn buyer_key(&self) -> KeyFile {
        KeyFile::of_seed(blake3::hash(self.buyer.as_bytes()).into())
    }
}

/// One pass over all sales during the replay. The flag is true if the shop sends the transactions,
/// and false if the buyers do. The function returns the step to apply to a sale's order, if any.
type ReplayPhase<'a> = (bool, &'a dyn Fn(&Sale) -> Option<Step>);

pub(super) fn run_for_stdout(command: &mut Command) -> String {
    let output = command.output().unwrap();
    assert!(
        output.status.success(),
        "{command:?}: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    String::from_utf8(output.stdout).unwrap()
}

/// Reads the invoices before `until`. A product is sold at several prices, each of which becomes a
/// variant with the SKU `CODE@PRICE`.
fn read_sales(lines: &Path, until: &str) -> Vec<Sale> {
    let mut sales = Vec::<Sale>::new();
    let mut sales_by_buyer = BTreeMap::<String, Vec<usize>>::new();
    for row in run_for_stdout(Command::new("gzip").arg("-dc").arg(lines))
        .lines()
        .skip(1)
    {
        let [invoice, time, customer, code, quantity, price] = Vec::from_iter(row.split(','))[..]
        else {
            panic!("{row}")
        };
        let quantity: i64 = quantity.parse().unwrap();
        let price: i64 = price.parse().unwrap();
        if time >= until || SKIPPED_STOCK_CODES.contains(&code) || price <= 0 {
            continue;
        }

        let units = Units {
            sku: format!("{code}@{price}"),
            quantity: quantity.unsigned_abs() as u32,
        };
        let buyer = if customer.is_empty() {
            format!("guest {invoice}.")
        } else {
            customer.into()
        };
        let own = sales_by_buyer.entry(buyer.clone()).or_default();
        let value = 10 * (quantity * price).unsigned_abs();
        let is_postage = POSTAGE_STOCK_CODES.contains(&code);

        // A negative quantity is a cancellation. Apply it to the buyer's latest sale that still has
        // enough postage, value or items to deduct it from. Ignore it if there is no such sale.
        if quantity < 0 {
            let fits = |sale: &Sale| match code {
                _ if is_postage => sale.postage >= value,
                "D" => sale.discount + value < sale.goods,
                _ => sale.unreturned_units(&units.sku) >= units.quantity,
            };
            match own.iter().rfind(|at| fits(&sales[**at])) {
                Some(at) if is_postage => sales[*at].postage -= value,
                Some(at) if code == "D" => sales[*at].discount += value,
                Some(at) => sales[*at].returns.push(units),
                None => {}
            }
            continue;
        }

        let at = own
            .iter()
            .copied()
            .find(|at| sales[*at].invoice == invoice)
            .unwrap_or_else(|| {
                own.push(sales.len());
                sales.push(Sale {
                    invoice: invoice.into(),
                    buyer,
                    ..Sale::default()
                });
                sales.len() - 1
            });
        if is_postage {
            sales[at].postage += value;
        } else {
            sales[at].goods += value;
            sales[at].lines.push(units);
        }
    }

    sales.retain(|sale| sale.total() > 0);
    for sale in sales.iter_mut().filter(|sale| sale.lines.is_empty()) {
        sale.goods = std::mem::take(&mut sale.postage);
        sale.lines.push(Units {
            sku: POSTAGE_ONLY_SKU.into(),
            quantity: (sale.goods / 10) as u32,
        });
    }

    sales.sort_by_key(|sale| sale.postage);
    sales
}

/// Returns a catalogue that has exactly the ordered units in stock.
fn build_catalogue(sales: &[Sale], products: &Path) -> String {
    let products = std::fs::read_to_string(products).unwrap();
    let mut stock = BTreeMap::<&str, u32>::new();
    let names = BTreeMap::from_iter(products.lines().filter_map(|row| row.split_once(',')));
    sales
        .iter()
        .flat_map(|sale| &sale.lines)
        .for_each(|line| *stock.entry(&line.sku).or_default() += line.quantity);

    let rows = stock.into_iter().map(|(sku, units)| {
        let (code, price) = sku.split_once('@').unwrap();
        let price = wmall_chain_api::show_amount(price.parse().unwrap(), 3);
        format!(
            "{sku},{code},{},Range {code:.2},{price},{units}\n",
            names.get(code).unwrap_or(&code)
        )
    });
    ["sku,product,name,category,price,stock\n".to_string()]
        .into_iter()
        .chain(rows)
        .collect()
}

/// Sends transactions concurrently, and keeps each account's nonce.
struct TransactionSender {
    chain: ChainClient,
    nonces: BTreeMap<AccountId, u64>,
}

impl TransactionSender {
    /// Returns the receipts in order. Every transaction must succeed.
    async fn send(&mut self, all: impl Iterator<Item = (KeyFile, Body)>) -> Vec<Receipt> {
        let Self { chain, nonces } = self;
        let signed = all.map(|(key, body)| {
            let nonce = nonces.entry(key.account()).or_default();
            let until_ms = wmall_runtime::clock::now_ms() + 600_000;
            let unsigned = Unsigned::new(
                &chain.genesis().id(),
                key.account(),
                std::mem::replace(nonce, *nonce + 1),
                until_ms,
                body,
            );
            // Use the last nonce lane. The CLI commands of this test never pick that lane, so its
            // nonces still start at 0.
            key.sign(Unsigned {
                lane: 15,
                ..unsigned
            })
        });

        let sent = stream::iter(signed)
            .map(async |transaction| chain.send(&transaction).await.unwrap().receipt);
        sent.buffered(MAX_CONCURRENT_TRANSACTIONS)
            .inspect(|receipt| assert_eq!(receipt.code, 0, "{}", explain(receipt.code)))
            .collect()
            .await
    }
}

async fn replay_sales_as_orders(cluster: &Cluster, sales: &[Sale], [shop, gateway]: [KeyFile; 2]) {
    let mut sender = TransactionSender {
        chain: chain_client(cluster),
        nonces: BTreeMap::new(),
    };

    let asset = sender.chain.asset_by_symbol("POINT").await.unwrap().id;
    let funds = sales.chunks(256).map(|some| {
        let outputs = some
            .iter()
            .map(|sale| (sale.buyer_key().account(), sale.total()))
            .collect();
        (
            gateway.clone(),
            assets::Act::Transfer { asset, outputs }.body(),
        )
    });
    sender.send(funds).await;

    let merchant = shop.account();
    let coupons = sales.iter().filter(|sale| sale.discount > 0).map(|sale| {
        let coupon = Coupon {
            code: sale.invoice.clone(),
            discount: Discount::Amount(sale.discount),
            min_total: 0,
            from_ms: 0,
            until_ms: u64::MAX,
            max_uses: Some(1),
            per_buyer: None,
        };
        Act::SetCoupon { merchant, coupon }
    });
    let service = Act::SetServices {
        merchant,
        skus: vec![POSTAGE_ONLY_SKU.into()],
        is_service: true,
    };
    sender
        .send(
            coupons
                .chain([service])
                .map(|act| (shop.clone(), act.body())),
        )
        .await;

    let place = |sale: &Sale| {
        let purchase = Purchase {
            merchant: shop.account(),
            lines: sale.lines.clone(),
            max_total: sale.total(),
            min_return_days: 7,
            convert: Vec::new(),
            address: None,
            referrer: sale.buyer.ends_with('0').then(|| gateway.account()),
            reference: sale.invoice.clone(),
        };
        let coupon = if sale.discount > 0 {
            sale.invoice.clone()
        } else {
            String::new()
        };
        let choices = Choices {
            method: sale.postage.to_string(),
            coupon,
        };
        (
            sale.buyer_key(),
            Act::Checkout {
                purchase: purchase.into(),
                choices,
            }
            .body(),
        )
    };

    // Each distinct postage amount needs its own delivery method. A shop can have at most
    // `MAX_METHODS` at a time, so process the sales in groups.
    let mut numbers = Vec::new();
    for groups in Vec::from_iter(sales.chunk_by(|one, other| one.postage == other.postage))
        .chunks(MAX_METHODS)
    {
        let methods = groups
            .iter()
            .map(|group| group[0].postage)
            .map(|fee| DeliveryMethod {
                name: fee.to_string(),
                fee,
                ..Default::default()
            });
        let policy = Policy {
            methods: methods.collect(),
            ..Policy::default()
        };
        sender
            .send([(shop.clone(), Act::SetPolicy { merchant, policy }.body())].into_iter())
            .await;

        let receipts = sender
            .send(groups.iter().copied().flatten().map(place))
            .await;
        numbers.extend(
            receipts
                .iter()
                .map(|receipt| Event::order_in(receipt).unwrap().0),
        );
    }

    let is_returned = |sale: &Sale| !sale.returns.is_empty();
    let is_kept = |sale: &Sale| {
        sale.lines
            .iter()
            .any(|line| sale.unreturned_units(&line.sku) > 0)
    };
    let phases: [ReplayPhase<'_>; 6] = [
        (true, &|_| Some(Step::Accept)),
        (true, &|_| {
            Some(Step::Ship {
                tracking: String::new(),
            })
        }),
        (false, &|sale| is_returned(sale).then_some(Step::Receive)),
        (false, &|sale| {
            is_returned(sale).then(|| Step::Return {
                lines: sale.returns.clone(),
                reason: String::new(),
            })
        }),
        (true, &|sale| {
            is_returned(sale).then_some(Step::Refund { restock: true })
        }),
        (false, &|sale| is_kept(sale).then_some(Step::Close)),
    ];

    for (shop_acts, step) in phases {
        let steps = sales.iter().zip(&numbers).filter_map(|(sale, order)| {
            let body = Act::Update {
                order: *order,
                step: step(sale)?,
            }
            .body();
            Some((
                if shop_acts {
                    shop.clone()
                } else {
                    sale.buyer_key()
                },
                body,
            ))
        });
        sender.send(steps).await;
    }
}

/// Returns the sum of each kind of line over the shop's statements, once the open statement has
/// closed.
async fn statement_totals(cluster: &Cluster, merchant: AccountId) -> BTreeMap<String, u64> {
    let chain = chain_client(cluster);
    let mut sums = BTreeMap::new();
    let period = || {
        cluster.run_json(&["settlement", "show", "TEA"])["period"]
            .as_u64()
            .unwrap() as u32
    };
    let last = period() + 1;
    wait_until("the last statement has closed", WAIT_TIMEOUT, || {
        period() > last
    });

    let member = chain.member(&merchant).await.unwrap();
    for number in 1..=last {
        let (Statement { period, .. }, _) = chain
            .statement_proof(&member, number)
            .await
            .unwrap()
            .verify(chain.genesis())
            .unwrap();
        period.lines.iter().for_each(|line| {
            *sums
                .entry(json!(line.kind).as_str().unwrap().into())
                .or_default() += line.units
        });
    }

    sums.remove("deposit");
    sums
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "real: needs the Online Retail data"]
async fn real_shop_is_replayed_and_its_statements_match() {
    let Some(invoices) =
        wmall_tests::skip::real_data_path_or_skip("WMALL_INVOICES").map(PathBuf::from)
    else {
        return;
    };

    let lines = invoices.with_file_name("lines.csv.gz");
    let until = std::env::var("WMALL_UNTIL").unwrap_or("2011".into());
    let script = wmall_tests::repository_root().join("tests/retail/totals.py");
    let expected: Value = serde_json::from_str(&run_for_stdout(
        Command::new("python3").arg(script).arg(&lines).arg(&until),
    ))
    .unwrap();
    let sales = read_sales(&lines, &until);
    println!("{expected}");

    let cluster = &start_chain_with_merchants(&["1", "--settlement-period", "10s"]);
    let [shop, gateway] =
        ["merchant-1", "gateway"].map(|name| User::from_devnet_account(cluster, name));
    enact_council_subcommand(
        cluster,
        &split_args(
            "parameters --set reserve.max_deposit=200000000000 --set reserve.daily_limit=300000000000",
        ),
    );
    enact_council_subcommand(cluster, &["seats"]);
    wait_for_all_validators(cluster, "the parameters are in force", |status| {
        status["epoch"] == 1
    });

    gateway.send_and_wait(
        cluster,
        &split_args(&format!(
            "reserve attest {} --amount 20000000 --reference all",
            gateway.address
        )),
    );
    shop.send_and_wait(cluster, &split_args("mall open --referral 5 --earn 1"));
    let file = cluster.write(
        "catalogue.csv",
        build_catalogue(&sales, &invoices.with_file_name("products.csv")).as_bytes(),
    );
    println!(
        "{}",
        cluster.run_json(&["mall", "import", &file, "--key", &shop.key])
    );

    replay_sales_as_orders(
        cluster,
        &sales,
        [&shop, &gateway].map(|user| KeyFile::load(user.key.as_ref()).unwrap()),
    )
    .await;
    assert_eq!(
        json!(statement_totals(cluster, shop.id()).await),
        expected["lines"]
    );

    let report = cluster.run_json(&split_args("mall sales TEA --by day"));
    assert_eq!(
        (&report["orders"], report["refunds"].as_str().unwrap()),
        (
            &expected["orders"],
            expected["lines"]["returns"].to_string().as_str()
        )
    );

    let chain = chain_client(cluster);
    assert_eq!(
        json!(chain.asset_by_symbol("TEA").await.unwrap().asset.supply),
        expected["points"]
    );

    let variants = chain
        .catalogue(shop.id())
        .await
        .unwrap()
        .into_iter()
        .flat_map(|offer| offer.variants);
    let in_stock: u64 = variants
        .map(|variant| variant.available * variant.price)
        .sum();
    assert_eq!(
        json!(in_stock),
        expected["restocked"],
        "only returned goods are left"
    );

    let tables = cluster.path("tables");
    cluster.run(&["data", "export", "--shop", "TEA", "--dir", &tables]);
    let sum = format!(
        "SELECT (SELECT sum(paid) FROM '{tables}/order_lines/*.jsonl') + sum(delivery_fee) FROM '{tables}/orders/*.jsonl'"
    );
    assert_eq!(
        super::insights::run_duckdb_sql(&sum).trim(),
        expected["lines"]["sales"].to_string()
    );

    let offers = cluster.run_json(&split_args("mall search 85123A"));
    assert!(
        cluster.run_json(&["data", "together", &offers[0]["product"]["id"].to_string()])[0]
            .is_object()
    );
}
