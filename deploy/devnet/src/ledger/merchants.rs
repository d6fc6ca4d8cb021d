//! Sets up the points business on a devnet's chain, with the transactions that a real consortium would send.

use std::time::Duration;

use wmall_chain_api::{KeyFile, MemberSecret};
use wmall_chain_runtime::members::Role;
use wmall_chain_runtime::{Sections, exchange, explain, members, points, reserve, settlement};
use wmall_client::{ChainClient, ClientConfig};
use wmall_ledger::{Body, FinalReceipt, MAX_LANES};

use crate::error::{DevnetError, node_error};
use crate::layout::Layout;
use crate::settings::{MAX_MERCHANTS, Settings};

/// The name, symbol and price of each merchant's points. A price of 1,000,000 is 0.01 POINT.
const SAMPLE_MERCHANTS: [(&str, &str, u64); MAX_MERCHANTS as usize] = [
    ("Tea House", "TEA", 1_000_000),
    ("Noodle Bar", "NOODLE", 4_000_000),
    ("Bookshop", "BOOK", 2_000_000),
    ("Cinema", "FILM", 5_000_000),
    ("Bakery", "BREAD", 500_000),
    ("Florist", "ROSE", 2_500_000),
    ("Gym", "GYM", 10_000_000),
    ("Taxi Rank", "TAXI", 3_000_000),
];
/// Each merchant's deposit, 10,000 POINT. The merchant keeps the same amount in its account.
const MERCHANT_DEPOSIT: u64 = 100_000_000;
const EXCHANGE_RATE_VALIDITY_MS: u64 = 90 * 86_400_000;

/// Returns the modules' sections of the devnet's genesis.
pub(crate) fn genesis_sections(settings: &Settings) -> Sections {
    let parameters = |period: Duration| {
        ["period_s", "dispute_s"].map(|name| (name.into(), period.as_secs().into()))
    };
    settings
        .settlement_period
        .map(|period| {
            (
                "settlement".into(),
                parameters(period).into_iter().collect(),
            )
        })
        .into_iter()
        .collect()
}

/// Connects to the devnet's chain.
pub(crate) fn connect(layout: &Layout) -> Result<ChainClient, DevnetError> {
    connect_with_config(&layout.client())
}

/// Connects with a party's own token, if the devnet has tokens.
pub(crate) fn connect_as(layout: &Layout, party: &str) -> Result<ChainClient, DevnetError> {
    if layout.is_production() {
        connect_with_config(&layout.party(party).join("client.toml"))
    } else {
        connect(layout)
    }
}

pub(crate) fn load_party_key(layout: &Layout, party: &str) -> Result<KeyFile, DevnetError> {
    KeyFile::load(&layout.key(party)).map_err(node_error)
}

fn connect_with_config(file: &std::path::Path) -> Result<ChainClient, DevnetError> {
    let config = ClientConfig::load(file).map_err(node_error)?;
    ChainClient::new(
        &config
            .chain
            .ok_or_else(|| node_error("the devnet has no chain"))?,
        Duration::from_secs(60),
    )
    .map_err(node_error)
}

fn require_success(proven: FinalReceipt) -> Result<(), DevnetError> {
    match proven.receipt.code {
        0 => Ok(()),
        code => Err(node_error(format!(
            "a transaction failed: {}",
            explain(code)
        ))),
    }
}

/// Executes an action, which must succeed.
pub(crate) async fn execute_action(
    chain: &ChainClient,
    key: &KeyFile,
    body: Body,
) -> Result<(), DevnetError> {
    require_success(chain.act(key, body).await.map_err(node_error)?)
}

/// Signs `body` with the council's only key, and sends the transaction in the nonce lane `lane`.
/// Returns an error unless the transaction succeeds.
pub(crate) async fn execute_council_decision(
    chain: &ChainClient,
    council: &KeyFile,
    body: Body,
    lane: u8,
) -> Result<(), DevnetError> {
    let mut decision = chain.draft_in_lane(body, lane).await.map_err(node_error)?;
    council.add_to(&mut decision);
    require_success(chain.send(&decision).await.map_err(node_error)?)
}

/// Creates POINT, a payment gateway, an arbiter and `count` merchants, and saves their keys.
pub(crate) async fn set_up_merchants(layout: &Layout, count: u8) -> Result<(), DevnetError> {
    if count == 0 {
        return Ok(());
    }

    let chain = connect(layout)?;
    let council = load_party_key(layout, "operator")?;
    let new_key = |name: &str| super::production::new_party(layout, name, name == "arbiter");
    let admit = |key: &KeyFile, name: &str, role: Role| {
        let deposit = if role == Role::Merchant {
            MERCHANT_DEPOSIT
        } else {
            0
        };
        members::Act::Admit {
            account: key.account(),
            name: name.into(),
            roles: vec![role],
            deposit,
        }
        .body()
    };

    let gateway = new_key("gateway")?;
    let shops = (1..=count)
        .zip(SAMPLE_MERCHANTS)
        .map(|(number, shop)| Ok((new_key(&format!("merchant-{number}"))?, shop)));
    let shops = shops.collect::<Result<Vec<_>, DevnetError>>()?;

    let mut decisions = vec![
        reserve::Act::Open {
            symbol: "POINT".into(),
        }
        .body(),
        admit(&gateway, "Gateway", Role::Gateway),
        admit(&new_key("arbiter")?, "Arbiter", Role::Arbiter),
    ];
    decisions.extend(
        shops
            .iter()
            .map(|(key, (name, ..))| admit(key, name, Role::Merchant)),
    );

    // Send each decision in a separate nonce lane. In a shared lane, a validator that has not yet
    // executed the previous decision would report a nonce that is already used.
    for (lane, body) in (1..MAX_LANES as u8).zip(decisions) {
        execute_council_decision(&chain, &council, body, lane).await?;
    }

    for (key, (name, symbol, price)) in shops {
        let merchant = key.account();
        let fingerprint = MemberSecret::of(&key).fingerprint();
        let money = reserve::Act::Attest {
            to: merchant,
            units: 2 * MERCHANT_DEPOSIT,
            reference: format!("funds of {symbol}"),
        };
        execute_action(&chain, &gateway, money.body()).await?;

        for body in [
            settlement::Act::Deposit {
                merchant,
                units: MERCHANT_DEPOSIT,
                reference: String::new(),
            }
            .body(),
            points::Act::Create {
                symbol: symbol.into(),
                name: name.into(),
                decimals: 0,
                fingerprint,
            }
            .body(),
            exchange::Act::SetRate {
                merchant,
                price,
                valid_for_ms: EXCHANGE_RATE_VALIDITY_MS,
            }
            .body(),
        ] {
            execute_action(&chain, &key, body).await?;
        }
    }
    Ok(())
}
