//! Forms for contracts and for the EVM chain.

use wmall_chain_runtime::contracts::{Call, Funds};
use wmall_chain_runtime::evm::{self, Overview, withdrawal_reference};
use wmall_chain_runtime::queries;
use wmall_chain_runtime::reserve;
use wmall_chain_runtime::wmall::WMALL_DECIMALS;
use wmall_pages::Field;

use super::fields::{number_field, text_field};
use crate::cells;
use crate::error::invalid_input;
use crate::language::{protect_from_translation, tr};
use crate::names;
use crate::wallet::dialog::{Dialog, FormResult, Intent};

pub(super) async fn call_contract(form: &mut Dialog<'_>) -> FormResult {
    let contract = form
        .chain
        .contract(form.hidden_parameter("contract")?)
        .await?;
    let names = &form.visit.names;
    let fields = [
        Field::select(
            "method",
            "Method",
            contract
                .methods
                .iter()
                .map(|name| (name, protect_from_translation(name))),
        ),
        Field::new("textarea", "arguments", "Arguments")
            .optional()
            .hint("One per line."),
        number_field("amount", "Amount").optional(),
        Field::select(
            "asset",
            "Asset",
            form.asset_options(
                names
                    .point_asset_id()
                    .into_iter()
                    .chain(names.wmall_asset_id())
                    .chain(form.loyalty_points_asset_ids())
                    .collect(),
            ),
        )
        .optional(),
    ];
    let [method, arguments, amount, asset] = form.ask(
        "Call contract",
        "The contract can take only the amount that you enter.",
        fields,
    )?;

    let mut funds = None;
    if let Some(amount) = amount.non_empty() {
        let info = form.chain.asset_by_symbol(asset.text()).await?;
        funds = Some(Funds {
            asset: info.id,
            units: amount.parse_units(info.asset.decimals)?,
        });
    }

    let arguments = arguments
        .text()
        .lines()
        .map(str::trim)
        .filter(|line| !line.is_empty())
        .map(Into::into)
        .collect();
    let call = Call {
        contract: contract.id,
        method: method.text().into(),
        arguments,
        funds,
    };

    form.facts
        .push(("owner", form.visit.account_link(&contract.owner)));
    Ok(Intent::Act(
        form.chain
            .contract_call(call, form.key.account(), form.reference_or_random())
            .await?,
    ))
}

fn evm_address_field() -> Field {
    text_field("to", "EVM address").hint("It starts with 0x.")
}

pub(super) async fn send_to_evm(form: &mut Dialog<'_>) -> FormResult {
    let about = "If no relay mints the tokens within six hours, the WMALL returns to you.";
    let [to, amount] = form.ask(
        "Send to the EVM chain",
        about,
        [
            evm_address_field(),
            number_field("amount", "Amount in WMALL"),
        ],
    )?;

    Ok(Intent::Act(
        evm::Act::Send {
            to: to.parse_required()?,
            units: amount.parse_units(WMALL_DECIMALS)?,
            timeout_s: 6 * 3600,
            reference: form.reference_or_random(),
        }
        .body(),
    ))
}

pub(super) async fn withdraw_stablecoin(form: &mut Dialog<'_>) -> FormResult {
    let all: Overview = form.visit.query(queries::EvmOverview { at_ms: 0 }).await?;
    let gateways = all.vaults.iter().map(|vault| {
        (
            vault.gateway.address(),
            protect_from_translation(&form.visit.names.name_or_address(&vault.gateway)),
        )
    });
    let fields = [
        Field::select("gateway", "Gateway", gateways),
        evm_address_field(),
        number_field("amount", "Amount in POINT"),
    ];
    let about = "If the gateway declines, the POINT returns to you.";
    let [gateway, to, amount] = form.ask("Withdraw stablecoin", about, fields)?;

    let units = amount.parse_point_units()?;
    form.facts.push((
        "withdrawal_fee",
        cells::point_amount_cell(form.chain.withdrawal_fee(units).await?),
    ));

    let account = gateway.parse_required()?;
    let quote = all
        .vaults
        .iter()
        .find(|vault| vault.gateway == account)
        .ok_or_else(|| invalid_input("the gateway has no stablecoin vault"))?
        .quote;
    let listed = super::loyalty::add_foreign_payout(form, &account, units).await?;
    let is_foreign = listed.is_some();

    // The vault states its minimum in units with a fixed price in coins.
    let coins =
        u128::from(quote.minimum) * u128::from(quote.price) / 10u128.pow(quote.decimals.into());
    let rate = listed.and_then(|listed| listed.rate);
    let minimum = rate.map_or(quote.minimum, |rate| {
        rate.cost(coins.try_into().unwrap_or(u64::MAX))
    });
    if units < minimum {
        return Err(invalid_input(tr!(
            "this gateway pays out at least {}",
            names::format_point_amount(minimum)
        ))
        .into());
    }

    let to = to.parse_required()?;
    form.facts.extend([
        ("to", cells::id_cell(to)),
        ("coin", cells::id_cell(quote.coin)),
    ]);
    if !is_foreign {
        let price = names::format_with_separators(quote.price, quote.decimals);
        form.facts
            .push(("coins_per_point", cells::user_text_cell(price)));
    }

    let reference = withdrawal_reference(to, &form.reference_or_random());
    Ok(Intent::Act(
        reserve::Act::Withdraw {
            gateway: account,
            units,
            reference,
        }
        .body(),
    ))
}
