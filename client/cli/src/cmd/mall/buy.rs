//! `wmall order place`: prices an order, uploads its encrypted delivery address, and sends the
//! order.

use wmall_chain_runtime::mall::{Choices, Units};
use wmall_client::{Checkout, PayWith};
use wmall_mail::Mailbox;

use super::message::{MailboxArgs, read_text_file};
use crate::cmd::chain::prelude::*;
use crate::cmd::chain::transaction::simulate_and_plan;
use crate::cmd::loyalty::merchant::{MerchantArg, parse_point_amount};

#[derive(Debug, Args)]
pub(crate) struct PlaceOrderArgs {
    /// The shop: the symbol of the merchant's points, or its address.
    shop: MerchantArg,
    /// What to buy. The quantity is 1 unless given.
    #[arg(required = true, value_name = "SKU[=QUANTITY]", value_parser = parse_sku_and_quantity)]
    lines: Vec<Units>,
    /// The most POINT to pay. [default: the total at the current prices]
    #[arg(long, value_name = "AMOUNT", value_parser = parse_point_amount)]
    max_total: Option<u64>,
    /// Sell these points for POINT in the same transaction, such as TEA=500. Repeatable.
    #[arg(long, value_name = "SYMBOL=POINTS")]
    convert: Vec<String>,
    /// Text file with the delivery address, or `-` for stdin. It is encrypted to the shop, and kept in the store.
    #[arg(long, value_name = "FILE")]
    address: Option<PathBuf>,
    /// The delivery method, from `wmall mall policy show`. [default: the shop's first]
    #[arg(
        long,
        value_name = "NAME",
        default_value = "",
        hide_default_value = true
    )]
    delivery: String,
    /// The code of a coupon.
    #[arg(
        long,
        value_name = "CODE",
        default_value = "",
        hide_default_value = true
    )]
    coupon: String,
    #[command(flatten)]
    mailbox: MailboxArgs,
    /// Address of the account that recommended the shop, and earns its commission, unless you have accepted an invitation.
    #[arg(long, value_name = "ACCOUNT")]
    referrer: Option<Recipient>,
    /// Your own id for the order. An id places at most one order, so running the command again is safe.
    #[arg(
        long,
        value_name = "TEXT",
        default_value = "",
        hide_default_value = true
    )]
    reference: String,
    #[command(flatten)]
    execute: ExecuteArgs,
}

pub(super) fn parse_sku_and_quantity(text: &str) -> Result<Units, String> {
    let (sku, quantity) = text.rsplit_once('=').unwrap_or((text, "1"));
    let quantity = quantity
        .trim()
        .parse()
        .ok()
        .filter(|quantity| *quantity > 0);
    Ok(Units {
        sku: sku.trim().into(),
        quantity: quantity.ok_or("write a SKU, or a SKU and a whole number such as MUG=2")?,
    })
}

fn read_delivery_address(file: &Path) -> Outcome<String> {
    let hint = "--address takes a text file, so that the address stays out of the shell's history";
    read_text_file(file).map_err(|failure| failure.hint(hint))
}

async fn parse_points_to_convert(chain: &ChainClient, text: &str) -> Outcome<PayWith> {
    let (symbol, points) = text
        .split_once('=')
        .ok_or_else(|| Failure::usage("write --convert SYMBOL=POINTS, such as TEA=500"))?;
    let program = symbol
        .parse::<MerchantArg>()
        .map_err(Failure::usage)?
        .fetch_points_program(chain)
        .await?;

    Ok(PayWith {
        merchant: program.merchant,
        units: Some(parse_amount(points, program.decimals)?),
    })
}

pub(super) async fn place_order(
    context: &Context,
    chain: &ChainClient,
    args: PlaceOrderArgs,
) -> Outcome {
    let buyer = args.execute.load_signing_key()?.account();
    let shop = chain.shop(&args.shop.resolve_account(chain).await?).await?;

    let mut checkout = Checkout::default();
    checkout.lines = args.lines;
    checkout.choices = Choices {
        method: args.delivery,
        coupon: args.coupon,
    };
    checkout.max_total = args.max_total;
    checkout.reference = args.reference;
    for text in &args.convert {
        checkout
            .pay_with
            .push(parse_points_to_convert(chain, text).await?);
    }
    if let Some(referrer) = args.referrer {
        checkout.referrer = Some(referrer.checked_account_id(chain).await?);
    }

    let mut order = chain.checkout(buyer, shop, checkout).await?;
    let sealed = match &args.address {
        Some(file) if !order.is_repeat => order.deliver_to(&read_delivery_address(file)?)?,
        _ => None,
    };
    let body = order.action().body();

    if let Some(sealed) = sealed {
        // Check the order before uploading its encrypted delivery address, so that a rejected order
        // leaves no address in the store.
        simulate_and_plan(chain, body.clone(), &args.execute).await?;
        match &args.mailbox.url {
            Some(service) => {
                Mailbox::new(service, chain, &args.execute.load_signing_key()?)
                    .put_address(order.shop.merchant, &sealed)
                    .await?
            }
            None => context.connect().await?.put_address(&sealed).await?,
        }
    } else if !order.is_repeat && order.is_shipped() && !order.shop.terms.address_bucket.is_empty()
    {
        context.print_notice("warning: the shop delivers, but this order has no --address");
    } else if !order.is_repeat && !order.is_shipped() && args.address.is_some() {
        context.print_notice("note: a pick-up or a service needs no address, so yours is not sent");
    }

    sign_and_send_transaction(context, chain, body, &args.execute).await
}
