//! `wmall reserve show` and `wmall reserve withdrawals`.

use wmall_chain_runtime::currencies::Money;
use wmall_chain_runtime::queries;
use wmall_chain_runtime::reserve::{Backing, ForeignGateway, Gateway, Valued, Withdrawal};

use super::merchant::format_point_amount;
use crate::cmd::chain::prelude::*;

fn format_point(units: u64) -> String {
    format_money(units, "POINT")
}

fn describe_reserve_backing(backing: &Backing, labels: &AssetLabels) -> String {
    let gateway = |gateway: &Gateway| {
        vec![
            gateway.account.address(),
            format_point(gateway.attested),
            format_point(gateway.pending),
        ]
    };
    let holding = |Valued { listing, value }: &Valued| {
        let haircut = show_amount(listing.haircut_bps.into(), 2);
        let state = if *value < listing.minted {
            "underbacked"
        } else {
            "covered"
        };
        vec![
            labels.format_amount(listing.asset, listing.points),
            format_point(*value),
            format_point(listing.minted),
            format_point(listing.ceiling),
            format!("{haircut}%"),
            state.into(),
        ]
    };

    let totals = [
        ("supply", backing.supply),
        ("money", backing.money),
        ("basket", backing.minted),
    ];
    format!(
        "{}\n{}\n\n{}",
        format_fields(totals.map(|(name, units)| (name, format_point(units)))),
        format_table(
            &["gateway", "attested", "being withdrawn"],
            backing.gateways.iter().map(gateway)
        ),
        format_table(
            &[
                "in the basket",
                "value",
                "minted",
                "ceiling",
                "haircut",
                "state"
            ],
            backing.basket.iter().map(holding)
        ),
    )
}

/// The reserves that back the currency POINT. Also lists the gateways whose part of those reserves
/// cannot be withdrawn at present.
#[derive(Serialize, JsonSchema)]
pub(crate) struct ShownBacking {
    #[serde(flatten)]
    backing: Backing,
    /// The payment gateways that hold reserve money but cannot pay it out, because they are
    /// suspended, are revoked or no longer have the gateway role, or because their currency has no
    /// valid exchange rate.
    unreachable: Vec<Gateway>,
    /// The gateways that hold a foreign currency, valued at the last reports on it.
    foreign: Vec<ForeignGateway>,
}

pub(super) fn format_money(units: u64, currency: &str) -> String {
    format!(
        "{} {}",
        format_point_amount(units),
        sanitize_for_terminal(currency)
    )
}

fn describe_foreign_funds(all: &[ForeignGateway], unreachable: &[Gateway]) -> String {
    if all.is_empty() {
        return String::new();
    }

    let row = |one: &ForeignGateway| {
        let is_unreachable = unreachable.iter().any(|other| other.account == one.account);
        let state = match one.gap {
            0 if is_unreachable => "out of reach".into(),
            0 => "covered".into(),
            gap => format!("{} POINT short; cannot mint", format_point_amount(gap)),
        };
        vec![
            one.account.address(),
            format_money(one.funds.held, &one.funds.currency),
            format_point(one.value),
            state,
        ]
    };
    let columns = ["gateway", "holds", "value", "state"];
    format!("\n\n{}", format_table(&columns, all.iter().map(row)))
}

/// Validators of release 0.4.0 and earlier leave out the gateways whose currency is stale.
async fn unreachable_gateways(chain: &ChainClient) -> Outcome<Vec<Gateway>> {
    let query = queries::UnreachableGatewaysAt { at_ms: now_ms() };
    if let Some(found) = chain.run_query_if_supported(query).await? {
        return Ok(found);
    }

    let found = chain.run_query_if_supported(queries::UnreachableGateways {});
    Ok(found.await?.unwrap_or_default())
}

pub(super) async fn show_reserve_backing(context: &Context, chain: &ChainClient) -> Outcome {
    let backing = chain.backing().await?;
    let unreachable = unreachable_gateways(chain).await?;
    let foreign = chain
        .run_query_if_supported(queries::ForeignGateways {})
        .await?
        .unwrap_or_default();
    let labels =
        AssetLabels::fetch(chain, backing.basket.iter().map(|held| held.listing.asset)).await;

    context.format.print(
        &ShownBacking {
            backing,
            unreachable,
            foreign,
        },
        |shown| {
            let warning = |gateway: &Gateway| {
                format!(
                    "\n\n{} POINT are out of reach: the gateway {} may not pay out",
                    format_point_amount(gateway.attested),
                    gateway.account.address()
                )
            };
            describe_reserve_backing(&shown.backing, &labels)
                + &describe_foreign_funds(&shown.foreign, &shown.unreachable)
                + &String::from_iter(shown.unreachable.iter().map(warning))
        },
    )
}

/// An open withdrawal.
#[derive(Serialize, JsonSchema)]
pub(crate) struct ShownWithdrawal {
    #[serde(flatten)]
    withdrawal: Withdrawal,
    /// The money that the gateway sends, if it holds a foreign currency.
    pays: Option<Money>,
}

fn withdrawal_row(ShownWithdrawal { withdrawal, pays }: &ShownWithdrawal) -> Vec<String> {
    let amount = format_point(withdrawal.units);
    let amount = match pays {
        Some(money) => format!(
            "{} for {amount}",
            format_money(money.units, &money.currency)
        ),
        None => amount,
    };

    vec![
        withdrawal.id.to_string(),
        amount,
        format_point(withdrawal.fee),
        format_timestamp(withdrawal.until_ms),
        withdrawal.reference.escape_debug().to_string(),
        withdrawal.holder.address(),
    ]
}

pub(super) async fn list_withdrawals(
    context: &Context,
    chain: &ChainClient,
    gateway: AccountArg,
    holder: Option<AccountArg>,
) -> Outcome {
    let holder = holder.map(account_id_of).transpose()?;
    let gateway = chain.member(&account_id_of(gateway)?).await?.account;
    let is_foreign = chain.gateway_funds(&gateway).await?.is_some();

    let fetch = async |from| {
        let query = queries::Withdrawals {
            gateway,
            from,
            holder,
        };
        let page = chain.run_query(query).await?;

        let mut amounts = vec![None; page.len()];
        if is_foreign {
            let query = queries::WithdrawalAmounts {
                gateway,
                withdrawals: page.iter().map(|open| open.id).collect(),
                holder,
            };
            amounts = chain.run_query(query).await?;
        }

        // A foreign withdrawal without an amount has ended between the two queries.
        let all = page.into_iter().zip(amounts);
        let open = all.filter(|(_, pays)| pays.is_some() == is_foreign);
        Ok(Vec::from_iter(open.map(|(withdrawal, pays)| {
            ShownWithdrawal { withdrawal, pays }
        })))
    };

    let columns = &["id", "amount", "fee", "deadline", "reference", "holder"];
    let id = |open: &ShownWithdrawal| open.withdrawal.id;
    PagedListing::new(context.format, columns)
        .print_all_by_id(fetch, id, withdrawal_row)
        .await
}
