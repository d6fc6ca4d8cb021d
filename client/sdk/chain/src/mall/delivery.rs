//! Encrypts a buyer's delivery address to a shop of the mall.

use std::ops::Deref;

use wmall_chain_runtime::mall::{Delivery, FileHash, Shop};
use wmall_client_store::{AddressFile, ClientError};
use wmall_ledger::{AccountId, Citation};

/// An address that only one shop can read. [`put_address`](wmall_client_store::Client::put_address) stores it.
#[derive(Debug, Clone)]
pub struct SealedAddress {
    file: AddressFile,
    delivery: Delivery,
}

impl SealedAddress {
    /// Encrypts a buyer's address to a shop. Read `shop` with a proof, so that no validator can replace its key.
    ///
    /// # Errors
    ///
    /// `OutOfBounds` unless the text has 1 to 1,024 bytes. `BadRequest` if the shop takes no addresses.
    pub fn new(shop: &Shop, buyer: AccountId, text: &str) -> Result<Self, ClientError> {
        let file = AddressFile::seal(
            &shop.terms.address_bucket,
            shop.terms.address_key,
            buyer,
            text,
        )?;
        let delivery = Delivery {
            bucket: file.bucket().into(),
            digest: FileHash(file.digest()),
        };
        Ok(Self { file, delivery })
    }

    /// Returns the bucket and the digest by which an order refers to this address.
    pub fn delivery(&self) -> &Delivery {
        &self.delivery
    }
}

impl Deref for SealedAddress {
    type Target = AddressFile;

    fn deref(&self) -> &AddressFile {
        &self.file
    }
}
