//! Shows and deletes the delivery address of an order.

use wmall_chain_api::AddressSecret;
use wmall_chain_runtime::mall::{Fulfilment, OrderDetails};
use wmall_mail::Mailbox;

use crate::cmd::chain::prelude::*;
use crate::cmd::mall::message::{MailboxArgs, printable_lines};

/// The delivery address of an order.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "DeliveryAddress")]
pub(crate) struct DeliveryAddress {
    address: String,
}

/// Loads the key that signs in to the mailbox service, if `--mailbox` is given.
pub(super) fn load_mailbox_login(
    mailbox: MailboxArgs,
    key: Option<&Path>,
) -> Outcome<MailboxLogin> {
    let key =
        key.ok_or_else(|| Failure::usage("the mailbox needs a key to sign in").hint("pass --key"));
    mailbox
        .url
        .map(|service| Ok((service, load_key_file(key?)?)))
        .transpose()
}

/// The mailbox service and the key that signs in to it. `None` means that the command uses the
/// store directly.
type MailboxLogin = Option<(wmall_mail::ServiceUrl, KeyFile)>;

pub(super) async fn show_address(
    context: &Context,
    chain: &ChainClient,
    id: u64,
    secrets: &[AddressSecret],
    login: MailboxLogin,
) -> Outcome {
    let OrderDetails { order, charges, .. } = chain.order_details(id).await?;
    if order.delivery.is_none()
        && charges.is_some_and(|charges| charges.fulfilment != Fulfilment::Shipping)
    {
        return Err(Failure::with_error_code(
            "not_found",
            format!("order {id} is a pick-up or a service, and needs no address"),
        )
        .hint("run `wmall order ship` when you hand it over or perform it"));
    }

    let sealed = match &login {
        Some((service, key)) => Mailbox::new(service, chain, key).address(&order).await?,
        None => context.connect().await?.sealed_address(&order).await?,
    };
    let address = sealed
        .map(|file| file.open(secrets))
        .transpose()?
        .ok_or_else(|| {
            let why = if order.delivery.is_some() {
                "is not in the store; it may have been deleted"
            } else {
                "was not given"
            };
            Failure::with_error_code("not_found", format!("the address of order {id} {why}"))
                .hint("if the order is not shipped yet, reject it")
        })?;

    context.format.print(&DeliveryAddress { address }, |found| {
        Vec::from_iter(printable_lines(&found.address)).join("\n")
    })
}

pub(super) async fn delete_delivery_address(
    context: &Context,
    chain: &ChainClient,
    id: u64,
    login: MailboxLogin,
) -> Outcome {
    let order = chain.mall_order(id).await?.order;
    if order.awaits_shipping() {
        return Err(Failure::refused_as_unsafe(format!(
            "order {id} is not shipped, so the merchant still needs its address"
        ))
        .hint("ship, reject or cancel the order first"));
    }

    let was_stored = match &order.delivery {
        Some(_) if let Some((service, key)) = &login => {
            Mailbox::new(service, chain, key).forget_address(id).await?
        }
        Some(delivery) => {
            context
                .connect()
                .await?
                .delete_address(&order.buyer, delivery)
                .await?
        }
        None => false,
    };

    context.print_notice(format!(
        "the address of order {id} {}",
        if was_stored {
            "is deleted"
        } else {
            "is not stored"
        }
    ));
    Ok(())
}
