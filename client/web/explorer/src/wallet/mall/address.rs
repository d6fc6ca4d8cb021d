//! Shows an order's delivery address to its shop, and deletes it for either party.

use wmall_chain_api::{AddressSecret, KeyFile};
use wmall_pages::{Block, Document, Form};

use crate::error::{Result, invalid_input};
use crate::language::tr;
use crate::pages::mall::frame::new_buyer_page;
use crate::pages::mall::orders::find_visible_order;
use crate::site::Visit;

pub(crate) async fn delivery_address_page(
    visit: &Visit<'_>,
    key: &KeyFile,
    id: u64,
    secrets: &[AddressSecret],
    delete: bool,
) -> Result<Document> {
    let order = find_visible_order(visit, id).await?.order;
    let mailbox = visit.site.mailbox(key);
    let delivery = order.delivery.as_ref().ok_or_else(|| {
        invalid_input("this order has no address").with_hint("Go back to the order.")
    })?;

    let gone = || vec![Block::text("The address is deleted.")];
    let form = (!order.awaits_shipping()).then(|| {
        Block::Form(Form::post(
            format!("/orders/{id}/address"),
            [],
            "Delete address",
        ))
    });

    let mut blocks = if delete {
        if order.awaits_shipping() {
            return Err(invalid_input(
                "the order is not shipped, so the shop still needs its address",
            )
            .with_hint("Delete it later."));
        }

        match mailbox {
            Some(mailbox) => mailbox.forget_address(id).await?,
            None => {
                visit
                    .site
                    .required_store()?
                    .delete_address(&order.buyer, delivery)
                    .await?
            }
        };
        gone()
    } else if visit.viewer.accounts.contains(&order.merchant) {
        let sealed = match mailbox {
            Some(mailbox) => mailbox.address(&order).await?,
            None => visit.site.required_store()?.sealed_address(&order).await?,
        };
        sealed
            .map(|file| file.open(secrets))
            .transpose()?
            .map_or_else(gone, |text| {
                text.lines()
                    .map(crate::language::protect_from_translation)
                    .map(Block::Text)
                    .chain(form)
                    .collect()
            })
    } else {
        let about = "Only the shop can read the address. Either of you can delete it once the order is shipped or finished.";
        [Block::text(about)].into_iter().chain(form).collect()
    };

    blocks.push(Block::Links(vec![(
        "back_to_order",
        format!("/orders/{id}"),
    )]));
    Ok(new_buyer_page(visit, tr!("Address of order {}", id)).section("", blocks))
}
