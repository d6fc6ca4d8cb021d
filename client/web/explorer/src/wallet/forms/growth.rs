//! Forms for invitations, rewards in WMALL, the mailbox's key, and the admission of data providers.

use wmall_chain_runtime::exchange::PRICE_DECIMALS;
use wmall_chain_runtime::growth::{Act, Campaign};
use wmall_chain_runtime::members;
use wmall_chain_runtime::wmall::WMALL_DECIMALS;
use wmall_mail::{Mailbox, parse_invitation};
use wmall_pages::Field;

use super::fields::{number_field, text_field};
use crate::error::invalid_input;
use crate::wallet::dialog::{Dialog, FormResult, Intent};

pub(super) async fn accept_invitation(form: &mut Dialog<'_>) -> FormResult {
    let about = "Its sender earns from your orders and fees, and so can estimate them. This costs you nothing, and cannot be changed.";
    let [link] = form.ask(
        "Accept invitation",
        about,
        [text_field("by", "Link or address")],
    )?;
    Ok(Intent::Act(
        Act::Accept {
            referrer: parse_invitation(link.text()).map_err(invalid_input)?,
        }
        .body(),
    ))
}

pub(super) async fn claim_wmall(form: &mut Dialog<'_>) -> FormResult {
    let [] = form.ask("Claim WMALL", "", [])?;
    Ok(Intent::Act(Act::Claim.body()))
}

pub(super) async fn start_campaign(form: &mut Dialog<'_>) -> FormResult {
    let fields = [
        number_field("community", "Budget for activity in WMALL"),
        number_field("marketing", "Budget for invitations in WMALL"),
        number_field("price", "Lowest value of WMALL in POINT"),
        number_field("rate", "First rate in percent").value(90),
        number_field("half_life", "Half-life in days").value(365),
    ];
    let [community, marketing, price, rate, half_life] =
        form.ask("Start campaign", "It replaces the last campaign.", fields)?;

    let campaign = Campaign {
        community: community.parse_units(WMALL_DECIMALS)?,
        marketing: marketing.parse_units(WMALL_DECIMALS)?,
        rate_bps: rate.percent_as_bps()?,
        half_life_ms: half_life.days_as_ms()?,
        price: price.parse_units(PRICE_DECIMALS)?,
    };
    Ok(Intent::Decide(Act::Start(campaign).body()))
}

pub(super) async fn fund_rewards(form: &mut Dialog<'_>) -> FormResult {
    let pool = Field::select(
        "pool",
        "Allocation",
        [("community", "community"), ("marketing", "marketing")],
    );
    let amount = number_field("amount", "Amount in WMALL")
        .optional()
        .hint("Without one, you take back what exceeds the budget.");
    let [pool, amount] = form.ask(
        "Fund rewards",
        "Only the beneficiary of the allocation can do this.",
        [pool, amount],
    )?;

    let pool = pool.parse_choice()?;
    let units = amount
        .non_empty()
        .map(|amount| amount.parse_units(WMALL_DECIMALS))
        .transpose()?;
    Ok(Intent::Act(
        units
            .map_or(Act::Reclaim { pool }, |units| Act::Fund {
                pool,
                units,
                reference: form.reference_or_random(),
            })
            .body(),
    ))
}

pub(super) async fn turn_on_messages(form: &mut Dialog<'_>) -> FormResult {
    let [] = form.ask(
        "Turn on messages",
        "This publishes the key to which others encrypt their messages.",
        [],
    )?;
    Ok(Intent::Act(Mailbox::registration(form.key)))
}

pub(super) async fn admit_data_provider(form: &mut Dialog<'_>) -> FormResult {
    let change = Field::select(
        "is_admitted",
        "Change",
        [
            ("true", "Admit data provider"),
            ("false", "End the admission"),
        ],
    );
    let fields = [
        Field::select("account", "Account", form.member_options(None)),
        change,
    ];
    let [account, is_admitted] = form.ask("Admit data provider", "", fields)?;

    Ok(Intent::Decide(
        members::Act::SetDataProvider {
            account: account.parse_required()?,
            is_admitted: is_admitted.parse_required()?,
        }
        .body(),
    ))
}
