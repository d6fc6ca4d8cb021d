//! Turns the cart's lines of one shop into an order.

use std::sync::Arc;

use wmall_chain_api::KeyFile;
use wmall_client::SealedAddress;
use wmall_ledger::AccountId;
use wmall_runtime::clock::now_ms;

use super::cart::{CartFiles, CartLine, SentOrder};
use crate::error::{Result, invalid_input};
use crate::site::Site;

/// How long after an order is sent its transaction, or a retry of it, may still execute.
const SENT_ORDER_EXPIRY_MS: u64 = 10 * 60_000;

/// The steps before and after an order's transaction: storing the delivery address and updating the
/// cart.
pub(crate) struct Checkout {
    pub(crate) carts: Arc<CartFiles>,
    pub(crate) buyer: AccountId,
    pub(crate) lines: Vec<CartLine>,
    pub(crate) address: Option<SealedAddress>,
}

impl Checkout {
    /// Runs before the order is sent. Records the order in the cart's file and stores the delivery
    /// address, which must be durable before the order refers to it.
    pub(crate) async fn begin(&self, site: &Site, key: &KeyFile) -> Result<()> {
        let merchant_of = |lines: &[CartLine]| lines.first().map(|line| line.merchant);
        self.carts.update_cart(&self.buyer, |cart| {
            if cart.sent.iter().any(|sent| merchant_of(&sent.lines) == merchant_of(&self.lines)) {
                let hint = "Nothing was sent. Check your orders, and open the cart again in a few minutes.";
                return Err(invalid_input("an earlier order at this shop is not confirmed yet").with_hint(hint));
            }
            cart.sent.push(SentOrder { lines: self.lines.clone(), until_ms: now_ms() + SENT_ORDER_EXPIRY_MS });
            Ok(())
        })?;

        let Some(address) = &self.address else {
            return Ok(());
        };
        let stored = match site.mailbox(key).zip(merchant_of(&self.lines)) {
            Some((mailbox, merchant)) => mailbox
                .put_address(merchant, address)
                .await
                .map_err(Into::into),
            None => site
                .required_store()?
                .put_address(address)
                .await
                .map_err(Into::into),
        };
        stored.inspect_err(|_| {
            drop(
                self.carts
                    .resolve_sent_order(&self.buyer, &self.lines, false),
            )
        })
    }

    /// Updates the cart once it is known whether the order was placed, and deletes the delivery
    /// address from the store if it was not. A failure to write the cart is ignored, because
    /// `load_and_reconcile` asks the chain for the outcome later.
    pub(crate) async fn finish(&self, site: &Site, is_placed: bool) {
        drop(
            self.carts
                .resolve_sent_order(&self.buyer, &self.lines, is_placed),
        );
        if let Some((store, address)) = site
            .store
            .as_ref()
            .zip(self.address.as_ref())
            .filter(|_| !is_placed)
        {
            drop(store.delete_address(&self.buyer, address.delivery()).await);
        }
    }
}
