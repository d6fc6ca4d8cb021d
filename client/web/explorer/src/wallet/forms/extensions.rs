//! Forms for contracts and for the EVM chain.

use wmall_chain_runtime::contracts::{Call, Funds};
use wmall_chain_runtime::evm::{self, Overview, withdrawal_reference};
use wmall_chain_runtime::queries;
use wmall_chain_runtime::reserve;
use wmall_chain_runtime::wmall::WMALL_DECIMALS;
use wmall_pages::Field;

use super::fields::{number, text};
use crate::cells;
use crate::error::invalid;
use crate::language::{protect_from_translation, tr};
use crate::names;
use crate::wallet::dialog::{Dialog, FormResult, Intent};

pub(super) async fn call_contract(form: &mut Dialog<'_>) -> FormResult {
    let contract = form.chain.contract(form.hidden("contract")?).await?;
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
        number("amount", "Amount").optional(),
        Field::select(
            "asset",
            "Asset",
            form.asset_options(
                names
                    .point_asset_id()
                    .into_iter()
                    .chain(names.wmall_asset_id())
                    .chain(form.points_assets())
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
            units: amount.units(info.asset.decimals)?,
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
            .contract_call(call, form.key.account(), form.reference())
            .await?,
    ))
}

fn evm_address_field() -> Field {
    text("to", "EVM address").hint("It starts with 0x.")
}

pub(super) async fn send_to_evm(form: &mut Dialog<'_>) -> FormResult {
    let about = "If no relay mints the tokens within six hours, the WMALL returns to you.";
    let [to, amount] = form.ask(
        "Send to the EVM chain",
        about,
        [evm_address_field(), number("amount", "Amount in WMALL")],
    )?;

    Ok(Intent::Act(
        evm::Act::Send {
            to: to.get()?,
            units: amount.units(WMALL_DECIMALS)?,
            timeout_s: 6 * 3600,
            reference: form.reference(),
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
        number("amount", "Amount in POINT"),
    ];
    let about =
        "The gateway pays at its vault's fixed price. If it declines, the POINT returns to you.";
    let [gateway, to, amount] = form.ask("Withdraw stablecoin", about, fields)?;

    let units = amount.point_units()?;
    form.facts.push((
        "withdrawal_fee",
        cells::point(form.chain.withdrawal_fee(units).await?),
    ));

    let account = gateway.get()?;
    let quote = all
        .vaults
        .iter()
        .find(|vault| vault.gateway == account)
        .ok_or_else(|| invalid("the gateway has no stablecoin vault"))?
        .quote;
    if units < quote.minimum {
        return Err(invalid(tr!(
            "this gateway pays out at least {}",
            names::point(quote.minimum)
        ))
        .into());
    }

    let to = to.get()?;
    form.facts.extend([
        ("to", cells::id(to)),
        ("coin", cells::id(quote.coin)),
        (
            "coins_per_point",
            cells::words(names::format_with_separators(quote.price, quote.decimals)),
        ),
    ]);

    let reference = withdrawal_reference(to, &form.reference());
    Ok(Intent::Act(
        reserve::Act::Withdraw {
            gateway: account,
            units,
            reference,
        }
        .body(),
    ))
}
