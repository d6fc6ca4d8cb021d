//! An account's cart and wish list, in a file on this machine. They never reach the chain.

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use serde::{Deserialize, Serialize};
use wmall_chain_api::Hex;
use wmall_chain_runtime::mall::Units;
use wmall_client::ChainClient;
use wmall_ledger::{AccountId, encode};
use wmall_runtime::OutFile;
use wmall_runtime::clock::now_ms;

use crate::error::{PageError, Result, unavailable};
use crate::language::tr;

/// One variant in the cart.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CartLine {
    pub(crate) merchant: AccountId,
    pub(crate) sku: String,
    pub(crate) quantity: u32,
    pub(crate) product: u32,
    /// The product's name when it was added.
    pub(crate) name: String,
    pub(crate) referrer: Option<AccountId>,
    /// A random value that goes into the order's reference. Without it, a later purchase of the
    /// same goods would look like a repeat of this order.
    pub(crate) nonce: String,
}

/// An order that was sent, and whose outcome the cart does not reflect yet.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct SentOrder {
    pub(crate) lines: Vec<CartLine>,
    /// The time after which the order's transaction can no longer execute.
    pub(crate) until_ms: u64,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Cart {
    pub(crate) lines: Vec<CartLine>,
    /// The ids of the products on the wish list.
    pub(crate) wishes: Vec<u32>,
    pub(crate) sent: Vec<SentOrder>,
}

impl Cart {
    /// Removes an order from `sent` once its outcome is known. If the order was placed, the ordered
    /// quantities are subtracted from the cart.
    pub(crate) fn resolve_sent_order(&mut self, ordered: &[CartLine], is_placed: bool) {
        let sent_before = self.sent.len();
        self.sent
            .retain(|sent| order_reference(&sent.lines) != order_reference(ordered));

        for other in ordered
            .iter()
            .filter(|_| is_placed && self.sent.len() < sent_before)
        {
            if let Some(line) = self.lines.iter_mut().find(|line| line.nonce == other.nonce) {
                // Units added since the order was sent need a new nonce, so that their order gets a
                // new reference.
                line.nonce = format!(
                    "{:.16}",
                    blake3::hash(line.nonce.as_bytes()).to_hex().as_str()
                );
                line.quantity = line.quantity.saturating_sub(other.quantity);
            }
        }

        self.lines.retain(|line| line.quantity > 0);
    }
}

pub(crate) fn sku_quantities(lines: &[CartLine]) -> Vec<Units> {
    lines
        .iter()
        .map(|line| Units {
            sku: line.sku.clone(),
            quantity: line.quantity,
        })
        .collect()
}

/// Returns the reference of an order for these lines. The same lines give the same reference, so
/// checking out again after a timeout cannot order twice.
pub(crate) fn order_reference(lines: &[CartLine]) -> String {
    let content = Vec::from_iter(lines.iter().map(|line| (&line.nonce, line.quantity)));
    format!(
        "cart-{:.16}",
        blake3::hash(&encode(&content)).to_hex().as_str()
    )
}

/// The cart files of all accounts on one chain.
pub(crate) struct CartFiles {
    directory: PathBuf,
    chain: Hex,
    write_lock: Mutex<()>,
}

fn file_error(file: &Path, why: io::Error) -> PageError {
    let hint =
        "Free some space, or correct the file's permissions. Deleting the file empties the cart.";
    unavailable("local", tr!("cannot use {}: {}", file.display(), why)).with_hint(hint)
}

impl CartFiles {
    pub(crate) fn new(directory: PathBuf, chain: Hex) -> Self {
        Self {
            directory,
            chain,
            write_lock: Mutex::new(()),
        }
    }

    fn cart_path(&self, account: &AccountId) -> PathBuf {
        self.directory.join(format!(
            "cart-{:.16}-{:.16}.json",
            self.chain.to_string(),
            account.to_string()
        ))
    }

    fn load(&self, account: &AccountId) -> Result<Cart> {
        let file = self.cart_path(account);
        match wmall_runtime::text::read(&file) {
            Err(why) if why.kind() == io::ErrorKind::NotFound => Ok(Cart::default()),
            read => read
                .and_then(|text| Ok(serde_json::from_str(&text)?))
                .map_err(|why| file_error(&file, why)),
        }
    }

    /// Changes a cart, and replaces its file atomically.
    pub(crate) fn update_cart(
        &self,
        account: &AccountId,
        change: impl FnOnce(&mut Cart) -> Result<()>,
    ) -> Result<()> {
        let _changing = self
            .write_lock
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        let mut cart = self.load(account)?;
        let file = self.cart_path(account);
        change(&mut cart)?;

        let saved = OutFile::create(&file).and_then(|mut out| {
            out.file()
                .set_permissions(std::os::unix::fs::PermissionsExt::from_mode(0o600))?;
            out.file().write_all(&serde_json::to_vec(&cart)?)?;
            out.publish()
        });
        saved.map_err(|why| file_error(&file, why))
    }

    pub(crate) fn resolve_sent_order(
        &self,
        account: &AccountId,
        ordered: &[CartLine],
        is_placed: bool,
    ) -> Result<()> {
        self.update_cart(account, |cart| {
            cart.resolve_sent_order(ordered, is_placed);
            Ok(())
        })
    }

    /// Returns a cart, after asking the chain for the outcome of its sent orders.
    pub(crate) async fn load_and_reconcile(
        &self,
        chain: &ChainClient,
        account: &AccountId,
    ) -> Result<Cart> {
        for SentOrder { lines, until_ms } in self.load(account)?.sent {
            let has_expired = until_ms < now_ms();
            let is_placed = chain
                .reference(account, &order_reference(&lines))
                .await?
                .is_some();
            if is_placed || has_expired {
                self.resolve_sent_order(account, &lines, is_placed)?;
            }
        }
        self.load(account)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn placed_order_removes_only_its_units_once() {
        let line = |quantity| CartLine {
            merchant: AccountId([1; 32]),
            sku: "mug".into(),
            quantity,
            product: 1,
            name: "Mug".into(),
            referrer: None,
            nonce: "n".into(),
        };
        let ordered = vec![line(2)];
        let sent = vec![SentOrder {
            lines: ordered.clone(),
            until_ms: 0,
        }];
        let mut cart = Cart {
            lines: vec![line(4)],
            wishes: Vec::new(),
            sent,
        };

        (0..2).for_each(|_| cart.resolve_sent_order(&ordered, true));
        assert_eq!((cart.lines[0].quantity, cart.sent.len()), (2, 0));
        assert_ne!(order_reference(&cart.lines), order_reference(&ordered));
    }
}
