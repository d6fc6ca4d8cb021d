//! Delivery addresses: encrypted to a shop with HPKE (RFC 9180), and kept in the store, where they can be deleted.
//!
//! The ciphertext and the object's name are bound to the buyer. An order that cites another buyer's address therefore
//! cannot make the merchant read or delete it.

use wmall_chain_base::{AddressSecret, Hex};
use wmall_ledger::{AccountId, Citation, Citing};
use wmall_proto::rpc::Condition;
use wmall_proto::{BucketName, ErrorCode, ObjectName, RpcError};

use crate::error::ClientError;
use crate::get::Source;
use crate::put::PutOptions;
use crate::seal::hpke;
use crate::store::Client;

const MAX_ADDRESS_BYTES: usize = 1024;

fn error_with_hint(code: ErrorCode, reason: impl Into<String>, hint: &str) -> ClientError {
    RpcError::new(code, reason.into()).hint(hint).into()
}

/// Returns the HPKE `info` parameter, which binds a ciphertext to its buyer.
fn hpke_info(buyer: &AccountId) -> Vec<u8> {
    [&b"wmall 2026 address v1"[..], &buyer.0].concat()
}

/// Returns the bucket and object name under which a buyer's address is stored.
fn delivery_address_location(
    buyer: &AccountId,
    file: &dyn Citation,
) -> Result<(BucketName, ObjectName), ClientError> {
    let name = Hex(blake3::derive_key(
        "wmall 2026 address name v1",
        &[buyer.0, file.digest()].concat(),
    ));

    file.bucket()
        .parse()
        .ok()
        .zip(format!("addresses/{name}").parse().ok())
        .ok_or_else(|| {
            let hint = "the merchant names a bucket with `wmall mall open --address-bucket`";
            error_with_hint(
                ErrorCode::BadRequest,
                "the shop takes no delivery addresses",
                hint,
            )
        })
}

/// The ciphertext of an address. A `SealedAddress` dereferences to it.
#[derive(Debug, Clone)]
pub struct AddressFile {
    buyer: AccountId,
    bucket: String,
    bytes: Vec<u8>,
}

impl AddressFile {
    /// Encrypts a buyer's address to a shop's X25519 `key`, for the shop's `bucket`.
    ///
    /// # Errors
    ///
    /// `OutOfBounds` unless the text has 1 to 1,024 bytes. `BadRequest` if the shop takes no addresses.
    pub fn seal(
        bucket: &str,
        key: [u8; 32],
        buyer: AccountId,
        text: &str,
    ) -> Result<Self, ClientError> {
        if !(1..=MAX_ADDRESS_BYTES).contains(&text.trim().len()) {
            let reason = format!("a delivery address has 1 to {MAX_ADDRESS_BYTES} bytes");
            return Err(error_with_hint(
                ErrorCode::OutOfBounds,
                reason,
                "give only what the parcel's label needs",
            ));
        }

        let bytes =
            hpke::seal(key, &hpke_info(&buyer), text.trim().as_bytes()).ok_or_else(|| {
                error_with_hint(
                    ErrorCode::BadRequest,
                    "the shop's address key is invalid",
                    "the merchant must run `wmall mall open --new-address-key`",
                )
            })?;

        let file = Self {
            buyer,
            bucket: bucket.into(),
            bytes,
        };
        delivery_address_location(&buyer, &file).map(|_| file)
    }

    /// Accepts a ciphertext that a buyer has sealed elsewhere.
    ///
    /// # Errors
    ///
    /// `BadRequest` if `bytes` does not match the digest in `delivery`, or is too long for a sealed
    /// address.
    pub fn cited(
        buyer: AccountId,
        delivery: &impl Citation,
        bytes: Vec<u8>,
    ) -> Result<Self, ClientError> {
        if bytes.len() > MAX_ADDRESS_BYTES + hpke::OVERHEAD_BYTES
            || blake3::hash(&bytes) != delivery.digest()
        {
            return Err(error_with_hint(
                ErrorCode::BadRequest,
                "this is not the address that the order cites",
                "send that ciphertext",
            ));
        }

        Ok(Self {
            buyer,
            bucket: delivery.bucket().into(),
            bytes,
        })
    }

    /// Returns the ciphertext.
    pub fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// Decrypts the address with any of a shop's secrets.
    ///
    /// # Errors
    ///
    /// `Denied` if none of the secrets decrypts the address.
    pub fn open(&self, secrets: &[AddressSecret]) -> Result<String, ClientError> {
        let hint = "use the key that had opened the shop when the order was placed, or its file from `wmall mall secret`";
        let text = secrets
            .iter()
            .find_map(|secret| decrypt_address(&self.bytes, &self.buyer, secret));
        text.ok_or_else(|| {
            error_with_hint(
                ErrorCode::Denied,
                "this secret does not open the address",
                hint,
            )
        })
    }
}

impl Citation for AddressFile {
    fn bucket(&self) -> &str {
        &self.bucket
    }

    fn digest(&self) -> [u8; 32] {
        blake3::hash(&self.bytes).into()
    }
}

fn decrypt_address(bytes: &[u8], buyer: &AccountId, secret: &AddressSecret) -> Option<String> {
    Some(String::from_utf8_lossy(&hpke::open(secret.bytes(), &hpke_info(buyer), bytes)?).into())
}

impl Client {
    /// Stores a sealed address. Do this before placing its order.
    ///
    /// # Errors
    ///
    /// As [`Client::put`].
    pub async fn put_address(&self, address: &AddressFile) -> Result<(), ClientError> {
        let options = PutOptions {
            object: Some(delivery_address_location(&address.buyer, address)?),
            ..PutOptions::default()
        };
        self.put(&mut address.bytes.as_slice(), &options)
            .await
            .map(drop)
    }

    /// Returns the address of a mall `Order`, or `None` if the order has none or the address was deleted. The text
    /// comes from the buyer, and can contain control characters.
    ///
    /// # Errors
    ///
    /// `Corrupt` if the object is not the one that the order cites, `Denied` if `secret` does not open it.
    pub async fn address(
        &self,
        order: &impl Citing,
        secret: &AddressSecret,
    ) -> Result<Option<String>, ClientError> {
        self.address_with(order, std::slice::from_ref(secret)).await
    }

    /// Like [`Self::address`], for a shop that has had several keys.
    ///
    /// # Errors
    ///
    /// As [`Self::address`].
    pub async fn address_with(
        &self,
        order: &impl Citing,
        secrets: &[AddressSecret],
    ) -> Result<Option<String>, ClientError> {
        self.sealed_address(order)
            .await?
            .map(|file| file.open(secrets))
            .transpose()
    }

    /// Like [`Self::address`], without decrypting.
    ///
    /// # Errors
    ///
    /// `Corrupt` if the object is not the one that the order cites.
    pub async fn sealed_address(
        &self,
        order: &impl Citing,
    ) -> Result<Option<AddressFile>, ClientError> {
        let Some((buyer, delivery)) = order.citation() else {
            return Ok(None);
        };

        let (bucket, name) = delivery_address_location(&buyer, delivery)?;
        let bytes = match self
            .read(
                &Source::Object(bucket, name),
                (MAX_ADDRESS_BYTES + hpke::OVERHEAD_BYTES) as u64,
            )
            .await
        {
            Err(missing) if missing.code() == ErrorCode::NotFound => return Ok(None),
            read => read?,
        };

        if blake3::hash(&bytes) != delivery.digest() {
            return Err(error_with_hint(
                ErrorCode::Corrupt,
                "the stored address is not the one that the buyer signed for",
                "reject the order",
            ));
        }

        Ok(Some(AddressFile {
            buyer,
            bucket: delivery.bucket().into(),
            bytes,
        }))
    }

    /// Deletes an address. Returns false if it was not stored. Only the `admin` scope can purge, so for other callers
    /// the ciphertext can be restored during the bucket's undelete period.
    ///
    /// # Errors
    ///
    /// As [`Client::remove`].
    pub async fn delete_address(
        &self,
        buyer: &AccountId,
        delivery: &impl Citation,
    ) -> Result<bool, ClientError> {
        let (bucket, name) = delivery_address_location(buyer, delivery)?;
        let purge = self.bucket(bucket.clone()).await?.rules.undelete_ms > 0;
        let remove = |purge| self.remove(bucket.clone(), name.clone(), Condition::None, purge);

        let removed = match remove(purge).await {
            Err(denied) if purge && denied.code() == ErrorCode::Denied => remove(false).await,
            removed => removed,
        };
        match removed {
            Err(missing) if missing.code() == ErrorCode::NotFound => Ok(false),
            removed => removed.map(|()| true),
        }
    }
}

#[cfg(test)]
mod tests {
    use wmall_chain_base::KeyFile;

    use super::*;

    #[test]
    fn address_opens_only_for_its_shop_and_buyer() {
        let [secret, other] = [1, 2].map(|seed| AddressSecret::of(&KeyFile::of_seed([seed; 32])));
        let [buyer, stranger] = [AccountId([3; 32]), AccountId([4; 32])];
        let seal = |text: &str| AddressFile::seal("inbox", secret.public(), buyer, text);

        let delivery = seal(" 1 High St\n").unwrap();
        let bytes = delivery.bytes.clone();
        assert_eq!(
            decrypt_address(&bytes, &buyer, &secret).as_deref(),
            Some("1 High St")
        );

        assert_eq!(
            [
                decrypt_address(&bytes, &stranger, &secret),
                decrypt_address(&bytes, &buyer, &other)
            ],
            [None, None]
        );
        assert!(
            (0..bytes.len())
                .all(|length| decrypt_address(&bytes[..length], &buyer, &secret).is_none())
        );

        assert_ne!(
            delivery_address_location(&buyer, &delivery).unwrap(),
            delivery_address_location(&stranger, &delivery).unwrap()
        );

        assert!(
            ["", &"x".repeat(1025)]
                .iter()
                .all(|text| seal(text).is_err())
        );
    }
}
