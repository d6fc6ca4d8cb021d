//! Forms for merchants' points, POINT and settlement.

use wmall_chain_api::MemberSecret;
use wmall_chain_runtime::members::{self, Right, Role};
use wmall_chain_runtime::point::POINT;
use wmall_chain_runtime::points::{self, Change, Customer, Entry, MemberId, Program};
use wmall_chain_runtime::queries;
use wmall_chain_runtime::{Audience, exchange, reserve, settlement};
use wmall_client::{DEFAULT_SLIPPAGE_BPS, Trade};
use wmall_ledger::{AccountId, AssetId};
use wmall_pages::{Cell, Field};
use wmall_till::{Export, ExportOptions, Profile, member_number};

use super::core::authorise_and_explain_decision;
use super::fields::{
    address_field, file_field, file_format_fields, number_field, parse_file_options,
    reference_field, text_field,
};
use crate::cells::{self, count_cell};
use crate::error::{
    Result, denied, invalid_file, invalid_input, not_found_as_invalid, unavailable,
};
use crate::language::tr;
use crate::names::format_point_amount;
use crate::wallet::actions::{ActionPlan, ActionReview};
use crate::wallet::dialog::{Dialog, FormResult, Input, Intent};
use crate::wallet::mall::import::describe_parsed_file;

/// Returns the merchant that the URL names, or else the first merchant that the caller is or works
/// for. Fails if the caller may not see that merchant's account.
fn selected_merchant(form: &mut Dialog<'_>) -> Result<AccountId> {
    let first = form
        .visit
        .viewer_merchants()
        .next()
        .copied()
        .unwrap_or(form.key.account());
    let merchant = form
        .add_field(Field::new("hidden", "merchant", "").value(first.address()))
        .parse_optional()?;
    let merchant = merchant.or(form.visit.viewer_merchants().next().copied());

    form.visit
        .check_viewer_may_see(merchant.map_or(Audience::Auditors, Audience::Account))?;
    Ok(merchant.unwrap_or(first))
}

async fn selected_program(form: &mut Dialog<'_>) -> Result<Program> {
    form.chain
        .points(&selected_merchant(form)?)
        .await
        .map_err(not_found_as_invalid)
}

fn require_merchant_key(form: &mut Dialog<'_>) -> Result<()> {
    let denied = denied(
        "only the merchant's own key manages its staff and its return period",
        "Open the wallet with that key.",
    );
    if selected_merchant(form)? == form.key.account() {
        Ok(())
    } else {
        Err(denied)
    }
}

/// Returns the secret with which the merchant hashes its customers' member numbers. Tries the
/// configured secret and then the one derived from the wallet's key, and accepts the first whose
/// fingerprint is the one in `program`.
fn member_secret_for(form: &Dialog<'_>, program: &Program) -> Result<MemberSecret> {
    let mut known = form
        .member_secret
        .cloned()
        .into_iter()
        .chain([MemberSecret::of(form.key)]);
    let hint = "Get the file of wmall points secret from the merchant, and open the wallet with --member-secret FILE.";
    known
        .find(|secret| secret.fingerprint() == program.fingerprint)
        .ok_or_else(|| denied("member numbers need the merchant's secret", hint))
}

async fn hash_member_number(
    form: &mut Dialog<'_>,
    program: &Program,
    number: Input<'_>,
) -> Result<MemberId> {
    let number = member_number(number.text())
        .map_err(invalid_input)?
        .ok_or_else(|| invalid_input("the member number is empty"))?;
    form.facts
        .push(("member_number", cells::user_text_cell(number)));
    let ids = member_secret_for(form, program)?.member_ids(number);
    Ok(form.visit.site.chain.card_id(program.asset, ids).await?)
}

fn receipt_field(label: &'static str) -> Field {
    text_field("reference", label).hint("Each number counts once, so it is safe to repeat.")
}

fn till_entry_intent(merchant: AccountId, reference: Input<'_>, change: Change) -> FormResult {
    let entries = vec![Entry {
        reference: reference.parse_required()?,
        change,
    }];
    Ok(Intent::Act(
        points::Act::Record { merchant, entries }.body(),
    ))
}

pub(super) async fn convert(form: &mut Dialog<'_>) -> FormResult {
    let tradable = Vec::from_iter(
        form.loyalty_points_asset_ids()
            .into_iter()
            .chain(form.visit.names.point_asset_id()),
    );
    let fields = [
        Field::select(
            "from",
            "From",
            form.asset_options_with_balances(tradable.clone()).await?,
        ),
        Field::select("to", "To", form.asset_options(tradable).into_iter().rev()),
        number_field("amount", "Points")
            .hint("The points to give. If you give POINT, the points to get."),
    ];
    let about = "Trade points at their merchants' rates. The result may be up to 0.5% worse than the quote.";
    let [from, to, amount] = form.ask("Convert", about, fields)?;

    let point = form.chain.table_entry(&POINT, &()).await?;
    let mut sides = [None, None];
    for (side, symbol) in sides.iter_mut().zip([from, to]) {
        if Some(
            form.chain
                .asset_by_symbol(symbol.text())
                .await
                .map_err(not_found_as_invalid)?
                .id,
        ) != point
        {
            *side = Some(form.program_by_symbol(symbol).await?);
        }
    }

    let (trade, counted) = match sides {
        [Some(from), None] => (Trade::Sell(from.merchant), from),
        [None, Some(to)] => (Trade::Buy(to.merchant), to),
        [Some(from), Some(to)] if from != to => (
            Trade::Convert {
                from: from.merchant,
                to: to.merchant,
            },
            from,
        ),
        _ => return Err(invalid_input("choose two different assets").into()),
    };
    let units = amount.parse_units(counted.decimals)?;

    let quote = form
        .chain
        .price(trade, units)
        .await
        .map_err(not_found_as_invalid)?;
    let in_points = sides[0]
        .and(sides[1])
        .map(|to| form.visit.names.amount_cell(to.asset, quote));
    form.facts.push((
        "current_quote",
        in_points.unwrap_or_else(|| cells::point_amount_cell(quote)),
    ));

    Ok(Intent::Act(trade.body(
        units,
        trade.limit(quote, DEFAULT_SLIPPAGE_BPS),
        form.reference_or_random(),
    )))
}

pub(super) async fn redeem(form: &mut Dialog<'_>) -> FormResult {
    let asset = Field::select(
        "asset",
        "Points",
        form.asset_options_with_balances(form.loyalty_points_asset_ids())
            .await?,
    );
    let fields = [asset, number_field("amount", "Amount"), reference_field()];
    let [asset, amount, reference] =
        form.ask("Redeem", "Spend points on goods at their merchant.", fields)?;

    let Program {
        merchant, decimals, ..
    } = form.program_by_symbol(asset).await?;
    let units = amount.parse_units(decimals)?;
    Ok(Intent::Act(
        points::Act::Redeem {
            merchant,
            units,
            reference: reference.or_new_reference(),
        }
        .body(),
    ))
}

/// Serves the form that asks a gateway to pay out POINT as money.
/// Adds to the review what a withdrawal pays, if the gateway holds a foreign currency. Returns that currency.
pub(super) async fn add_foreign_payout(
    form: &mut Dialog<'_>,
    gateway: &wmall_ledger::AccountId,
    units: u64,
) -> crate::error::Result<Option<wmall_chain_runtime::currencies::ForeignCurrency>> {
    let Some(listed) = form.chain.gateway_currency(gateway).await? else {
        return Ok(None);
    };

    let amount = listed.payout(units).unwrap_or(0);
    let cell = cells::money_cell(Some(&listed.currency), amount);
    form.facts.push(("paid_at_the_current_rate", cell));
    Ok(Some(listed))
}

pub(super) async fn withdraw(form: &mut Dialog<'_>) -> FormResult {
    let code =
        "The code that the gateway gave you for this withdrawal. Each withdrawal needs a new one.";
    let gateway = Field::select(
        "gateway",
        "Gateway",
        form.member_options(Some(Role::Gateway)),
    );
    let fields = [
        gateway,
        number_field("amount", "Amount in POINT"),
        reference_field().hint(code),
    ];
    let about = "Ask a gateway to pay out POINT as money. If it does not pay in time, the POINT returns to you.";
    let [gateway, amount, reference] = form.ask("Withdraw", about, fields)?;

    let units = amount.parse_point_units()?;
    let reference = reference.or_new_reference();
    form.facts.push((
        "withdrawal_fee",
        cells::point_amount_cell(form.chain.withdrawal_fee(units).await?),
    ));

    let gateway = gateway.parse_required()?;
    add_foreign_payout(form, &gateway, units).await?;
    Ok(Intent::Act(
        reserve::Act::Withdraw {
            gateway,
            units,
            reference,
        }
        .body(),
    ))
}

pub(super) async fn link_membership(form: &mut Dialog<'_>) -> FormResult {
    let about = "First give your address to the merchant, who offers you the link. Then the points under your member \
                 number, and all later ones, come to this wallet.";
    let fields = [Field::select(
        "asset",
        "Merchant",
        form.asset_options(form.loyalty_points_asset_ids()),
    )];
    let [asset] = form.ask("Link a membership", about, fields)?;

    Ok(Intent::Act(
        points::Act::AcceptLink {
            merchant: form.program_by_symbol(asset).await?.merchant,
        }
        .body(),
    ))
}

pub(super) async fn award(form: &mut Dialog<'_>) -> FormResult {
    let program = selected_program(form).await?;
    let customer =
        text_field("customer", "Customer").hint("A member number, or a wallet's address.");
    let fields = [
        customer,
        number_field("amount", "Points"),
        receipt_field("Receipt number"),
    ];
    let [customer, amount, reference] = form.ask("Award points", "", fields)?;

    // Treat any long text as an address too, since it may be an address that lost its first
    // letters.
    let customer =
        match customer.text().to_lowercase().starts_with("wmall") || customer.text().len() >= 50 {
            true => Customer::Account(customer.parse_required()?),
            false => Customer::Member(hash_member_number(form, &program, customer).await?),
        };

    till_entry_intent(
        program.merchant,
        reference,
        Change::Award {
            customer,
            units: amount.parse_units(program.decimals)?,
        },
    )
}

pub(super) async fn refund(form: &mut Dialog<'_>) -> FormResult {
    let Program {
        merchant, decimals, ..
    } = selected_program(form).await?;
    let amount = number_field("amount", "Points")
        .optional()
        .hint("If empty, all that remain of the sale.");
    let fields = [
        text_field("sale", "Receipt number of the sale"),
        amount,
        receipt_field("Receipt number of the refund"),
    ];
    let [sale, amount, reference] =
        form.ask("Refund a sale", "Take back the points of a sale.", fields)?;

    let units = amount
        .non_empty()
        .map(|amount| amount.parse_units(decimals))
        .transpose()?;
    let sale: String = sale.parse_required()?;
    if units.is_none() {
        let query = queries::TillEntry {
            merchant,
            reference: sale.clone(),
        };
        let award = form.chain.run_query(query).await?;
        let left = award.and_then(|award| award.reversible);
        form.facts.extend(left.map(|left| {
            (
                "points",
                Cell::text(form.visit.names.format_points(&merchant, left)),
            )
        }));
    }

    till_entry_intent(merchant, reference, Change::Reverse { sale, units })
}

/// Serves the form with which a merchant offers to link a member number to a customer's wallet.
pub(super) async fn offer_link(form: &mut Dialog<'_>) -> FormResult {
    let program @ Program { merchant, .. } = selected_program(form).await?;
    let about = "The customer then chooses \"Link membership\" in the wallet, and gets the number's points.";
    let fields = [
        text_field("customer", "Member number"),
        address_field("account", "Customer's address"),
    ];
    let [customer, account] = form.ask("Offer a link", about, fields)?;

    let member = hash_member_number(form, &program, customer).await?;
    Ok(Intent::Act(
        points::Act::OfferLink {
            merchant,
            member,
            account: account.parse_required()?,
        }
        .body(),
    ))
}

pub(super) async fn upload_till_export(form: &mut Dialog<'_>) -> FormResult {
    let program = selected_program(form).await?;
    let about = "A CSV or xlsx file of up to 64 MiB with the columns reference, member and amount. Rows that were recorded \
                 before do not count again.";
    let example = "Such as reference=invoice,member=customer,amount=total";
    let [mark, encoding, sheet] = file_format_fields();
    let tills = [
        ("default", "Any"),
        ("wechat", "WeChat Pay"),
        ("alipay", "Alipay"),
        ("woocommerce", "WooCommerce"),
        ("shopify", "Shopify"),
        ("square", "Square"),
    ];
    let lines = [
        ("", "One row per receipt"),
        ("sum", "Sum: each row is an item"),
        ("once", "Once: each row has the total"),
    ];
    let fields = [
        file_field("Export"),
        number_field("per", "Amount that earns one point").value("1.00"),
        text_field("columns", "Other column names")
            .optional()
            .hint(example),
        Field::select("profile", "Kind of till", tills),
        Field::select("lines", "Rows of one receipt", lines),
        mark,
        encoding,
        sheet,
    ];
    let [export, per, columns, profile, lines, format @ ..] =
        form.ask("Upload a till export", about, fields)?;

    let secret = member_secret_for(form, &program)?;
    let export = std::io::Cursor::new(export.file());
    let mut options = ExportOptions::default();
    options.columns = columns.parse_optional()?.unwrap_or_default();
    let per = per.parse_required()?;
    options.lines = lines.parse_optional()?;
    options.file = parse_file_options(format)?;
    options.profile = Profile::built_in(profile.text())
        .and_then(|text| text.parse().ok())
        .unwrap_or_default();

    let read = crate::language::run_importer(move || Export::inspect(export, &options, per));
    let export = read
        .await
        .map_err(|why| unavailable("internal", why))?
        .map_err(invalid_file)?;

    let totals = export.totals;
    let fees = form.chain.parameters().await?.fees;
    let fee = match [fees.base, fees.per_byte, fees.per_leaf] {
        [0, 0, 0] => "none".into(),
        [base, per_byte, per_leaf] => {
            // Estimate the fee. Each award or reversal takes about 60 bytes of a transaction, and
            // adds one state leaf for its reference. Each member may add one more leaf.
            let entries = totals.awards + totals.reversals;
            let parts = [
                (base, entries.div_ceil(points::MAX_ENTRIES as u64)),
                (per_byte, entries * 60),
                (per_leaf, entries + totals.members),
            ];
            let units = parts.iter().fold(0u64, |sum, (price, count)| {
                sum.saturating_add(price.saturating_mul(*count))
            });
            tr!(
                "about {}",
                form.visit.names.format_amount(AssetId(fees.asset), units)
            )
        }
    };

    let mut facts = vec![
        ("rows", count_cell(totals.rows)),
        ("members", count_cell(totals.members)),
        ("points_awarded", count_cell(totals.points_awarded)),
        ("points_reversed", count_cell(totals.points_reversed)),
        ("without_a_member", count_cell(totals.without_member)),
        ("too_small", count_cell(totals.without_points)),
        ("duplicates", count_cell(totals.duplicates)),
        ("fee", Cell::text(crate::language::translate_text(&fee))),
    ];
    facts.extend(describe_parsed_file(
        &export.findings,
        &export.ignored_columns,
    )?);

    let summary = tr!(
        "Record {} sales and {} refunds of {}",
        totals.awards,
        totals.reversals,
        form.visit.names.name_or_address(&program.merchant)
    );
    Ok(Intent::Import(ActionReview {
        summary,
        facts,
        plan: ActionPlan::Import(Box::new((export, program, secret))),
    }))
}

pub(super) async fn set_rate(form: &mut Dialog<'_>) -> FormResult {
    let merchant = selected_merchant(form)?;
    let names = &form.visit.names;
    let mut currency = None;
    if !names.currencies.foreign.is_empty() {
        let asset = form.chain.points(&merchant).await?.asset;
        let stated = form.chain.foreign_rate(asset).await?;
        let current = stated.map(|stated| stated.currency).unwrap_or_default();
        currency = Some(form.add_field(super::fields::currency_field(names).value(current)));
    }

    let label = currency.map_or("Price of one point in POINT", |_| "Price of one point");
    let fields = [
        number_field("price", label),
        number_field("days", "Valid for days").value(30),
    ];
    let [price, days] = form.ask(
        "Set the rate",
        "A change takes effect after a delay.",
        fields,
    )?;

    let price = price.parse_units(exchange::PRICE_DECIMALS)?;
    form.facts
        .push(("valid_for_days", count_cell(days.parse_required()?)));

    let valid_for_ms = days.days_as_ms()?;
    let act = match currency.and_then(|currency| currency.non_empty()) {
        Some(currency) => exchange::Act::SetForeignRate {
            merchant,
            currency: currency.text().into(),
            price,
            valid_for_ms,
        },
        None => exchange::Act::SetRate {
            merchant,
            price,
            valid_for_ms,
        },
    };
    Ok(Intent::Act(act.body()))
}

pub(super) async fn add_to_deposit(form: &mut Dialog<'_>) -> FormResult {
    let merchant = selected_merchant(form)?;
    let about = "The POINT comes from this wallet's account.";
    let [amount] = form.ask(
        "Add to the deposit",
        about,
        [number_field("amount", "Amount in POINT")],
    )?;

    let units = amount.parse_point_units()?;
    Ok(Intent::Act(
        settlement::Act::Deposit {
            merchant,
            units,
            reference: form.reference_or_random(),
        }
        .body(),
    ))
}

pub(super) async fn take_from_deposit(form: &mut Dialog<'_>) -> FormResult {
    let merchant = selected_merchant(form)?;
    let about =
        "Only the excess over the requirement can be taken. It goes to the merchant's account.";
    let [amount] = form.ask(
        "Take from the deposit",
        about,
        [number_field("amount", "Amount in POINT")],
    )?;

    let units = amount.parse_point_units()?;
    Ok(Intent::Act(
        settlement::Act::Withdraw {
            merchant,
            units,
            reference: form.reference_or_random(),
        }
        .body(),
    ))
}

pub(super) async fn add_staff(form: &mut Dialog<'_>) -> FormResult {
    require_merchant_key(form)?;
    let rights = [
        ("till", "Till: awards, refunds and links"),
        ("finance", "Finance: shop, deposit and disputes"),
        ("rates", "Rates: rate and fee mode"),
    ];
    let limit =
        number_field("amount", "Daily limit").hint("Points for a till, or POINT for finance.");
    let fields = [
        address_field("account", "Address"),
        Field::select("right", "Right", rights),
        limit,
        number_field("refunds", "POINT per day for refunds").optional(),
    ];
    let about = "All staff can see the merchant's whole account.";
    let [account, right, limit, refunds] = form.ask("Add or change staff", about, fields)?;

    let right = right.parse_choice()?;
    let (daily_limit, shown) = if right == Right::Till {
        let program = form
            .chain
            .points(&form.key.account())
            .await
            .map_err(not_found_as_invalid)?;
        let units = limit.parse_units(program.decimals)?;
        (units, form.visit.names.format_amount(program.asset, units))
    } else {
        (
            limit.parse_point_units()?,
            format_point_amount(limit.parse_point_units()?),
        )
    };
    form.facts.push(("daily_limit", Cell::text(shown)));

    let account = account.parse_required()?;
    let Some(refunds) = refunds.non_empty() else {
        let act = members::Act::Delegate {
            account,
            right,
            daily_limit,
        };
        return Ok(Intent::Act(act.body()));
    };
    if right != Right::Till {
        return Err(invalid_input(tr!("only a till has a limit for refunds")).into());
    }

    let daily_refunds = refunds.parse_point_units()?;
    let shown = Cell::text(format_point_amount(daily_refunds));
    form.facts.push(("refunds_per_day", shown));
    let act = members::Act::ApproveTill {
        merchant: form.key.account(),
        account,
        daily_points: daily_limit,
        daily_refunds,
    };
    Ok(Intent::Act(act.body()))
}

pub(super) async fn remove_staff(form: &mut Dialog<'_>) -> FormResult {
    require_merchant_key(form)?;
    let [account] = form.ask("Remove staff", "", [address_field("account", "Address")])?;
    Ok(Intent::Act(
        members::Act::Dismiss {
            account: account.parse_required()?,
        }
        .body(),
    ))
}

/// Serves the form with which a merchant disputes a settlement statement.
pub(super) async fn dispute(form: &mut Dialog<'_>) -> FormResult {
    let merchant = selected_merchant(form)?;
    let fields = [
        number_field("period", "Statement"),
        text_field("reason", "Reason"),
    ];
    let [period, reason] = form.ask(
        "Dispute a statement",
        "An arbiter can refund the statement's fee.",
        fields,
    )?;

    Ok(Intent::Act(
        settlement::Act::Dispute {
            merchant,
            period: period.parse_required()?,
            reason: reason.parse_required()?,
        }
        .body(),
    ))
}

/// Serves the form on which an arbiter rules on a disputed settlement statement.
pub(super) async fn rule(form: &mut Dialog<'_>) -> FormResult {
    form.visit.check_viewer_may_see(Audience::Governance)?;
    let merchant = form.hidden_parameter("merchant")?;
    let about = "Only an arbiter may rule. The refund is at most the statement's fee.";
    let fields = [
        number_field("period", "Statement"),
        number_field("amount", "Refund in POINT").value(0),
        text_field("reason", "Reason"),
    ];
    let [period, refund, reason] = form.ask("Rule on a dispute", about, fields)?;

    let period = period.parse_required()?;
    let refund = refund.parse_point_units()?;
    Ok(Intent::Act(
        settlement::Act::Rule {
            merchant,
            period,
            refund,
            reason: reason.parse_required()?,
        }
        .body(),
    ))
}

pub(super) async fn list_in_basket(form: &mut Dialog<'_>) -> FormResult {
    let asset = Field::select(
        "asset",
        "Points",
        form.asset_options(form.loyalty_points_asset_ids()),
    );
    let fields = [
        asset,
        number_field("amount", "Ceiling in POINT"),
        number_field("haircut", "Haircut in percent"),
    ];
    let [asset, ceiling, haircut] = form.ask(
        "List points in the basket",
        authorise_and_explain_decision(form).await?,
        fields,
    )?;

    let merchant = form.program_by_symbol(asset).await?.merchant;
    let ceiling = ceiling.parse_point_units()?;
    Ok(Intent::Decide(
        reserve::Act::List {
            merchant,
            ceiling,
            haircut_bps: haircut.percent_as_bps()?,
        }
        .body(),
    ))
}

pub(super) async fn keep_awards_pending(form: &mut Dialog<'_>) -> FormResult {
    require_merchant_key(form)?;
    let about = "Customers cannot spend new points during your return period, so a refund can always take them back.";
    let [days] = form.ask(
        "Keep awards pending",
        about,
        [number_field("days", "Days").value(14)],
    )?;

    Ok(Intent::Act(
        points::Act::SetPending {
            seconds: days.parse_required::<u32>()?.saturating_mul(86_400),
        }
        .body(),
    ))
}
