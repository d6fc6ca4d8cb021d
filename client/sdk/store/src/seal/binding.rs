//! Encrypts the attributes of a sealed object, and binds the object to its name.
//!
//! The binding is one more header, with a MAC of the name, the CID and the other attributes. The CID covers every
//! segment. The content itself does not depend on the name, so equal content is still stored once.

use data_encoding::BASE64_NOPAD;
use wmall_proto::attributes::{Attributes, Purpose};
use wmall_proto::{BucketName, ErrorCode, FileId, ObjectName, RpcError, codec};

use super::keys::{KEY_ID_BYTES, SealKey, SealKeys};

/// Name of the header that holds the binding. It is not a valid HTTP header name, so no gateway
/// sends or accepts it.
const NAME_BINDING_MAC_HEADER: &str = "wmall binding";

/// Identifies an object, or a part of a multipart upload, for its binding: the MAC that ties sealed
/// content to its bucket and name.
#[derive(Clone, Copy)]
pub(crate) struct BindingSubject<'a> {
    pub(crate) bucket: &'a BucketName,
    pub(crate) name: &'a ObjectName,
    pub(crate) purpose: Purpose,
    pub(crate) file: FileId,
}

impl BindingSubject<'_> {
    fn mac(&self, key: &SealKey, stored: &Attributes) -> blake3::Hash {
        let part = self.purpose.part();
        let message = codec::encode(&(self.bucket, self.name, part, self.file, stored));
        blake3::keyed_hash(
            &blake3::derive_key("wmall 2026 binding v1", &key.secret),
            &message,
        )
    }
}

impl SealKeys {
    /// Encrypts the ETag and the header values, because a plaintext MD5 or checksum would let
    /// anyone confirm a guess of the content. Adds a binding to `subject` if the current key
    /// requires one.
    pub(crate) fn seal_attributes(
        &self,
        mut attributes: Attributes,
        subject: Option<BindingSubject<'_>>,
    ) -> Result<Attributes, RpcError> {
        attributes
            .headers
            .retain(|(name, _)| name != NAME_BINDING_MAC_HEADER);
        attributes.etag = BASE64_NOPAD.encode(&self.seal(attributes.etag.as_bytes())?);
        for (_, value) in &mut attributes.headers {
            *value = self.seal(value)?;
        }

        if let Some(subject) = subject.filter(|_| self.binds()) {
            let mac = subject.mac(self.current()?, &attributes);
            attributes
                .headers
                .push((NAME_BINDING_MAC_HEADER.into(), self.seal(mac.as_bytes())?));
        }
        Ok(attributes)
    }

    /// Undoes [`Self::seal_attributes`]. If the binding is valid, its header is returned with the
    /// id of the binding's key as the value. Otherwise the header is removed.
    pub(crate) fn open_attributes(
        &self,
        mut attributes: Attributes,
        subject: Option<BindingSubject<'_>>,
    ) -> Result<Attributes, RpcError> {
        let binding = attributes
            .headers
            .extract_if(.., |(name, _)| name == NAME_BINDING_MAC_HEADER)
            .last();
        let bound_by = binding.zip(subject).and_then(|((_, sealed), subject)| {
            let key = self.find_usable_key(sealed.get(..KEY_ID_BYTES)?).ok()?;
            (subject.mac(key, &attributes) == self.open(&sealed).ok()?[..]).then_some(key.id)
        });

        let etag = BASE64_NOPAD.decode(attributes.etag.as_bytes());
        let etag = etag.map_err(|_| {
            RpcError::new(
                ErrorCode::Corrupt,
                "the object was stored without encryption",
            )
        })?;
        attributes.etag = String::from_utf8_lossy(&self.open(&etag)?).into();
        for (_, value) in &mut attributes.headers {
            *value = self.open(value)?.into();
        }

        attributes
            .headers
            .extend(bound_by.map(|id| (NAME_BINDING_MAC_HEADER.into(), id.into())));
        Ok(attributes)
    }

    /// Returns the keys that may decrypt an object or a part, given the attributes that this client read for it.
    pub fn for_object(self, attributes: Option<&Attributes>) -> Self {
        // If the object has a valid binding (a MAC of its name and content), allow only the key
        // that made it. A removed reader still knows earlier keys, and could otherwise use one to
        // forge a binding for newer content.
        let bound = attributes.and_then(|attributes| {
            self.restricted_to_key(attributes.header(NAME_BINDING_MAC_HEADER)?)
                .ok()
        });
        bound.unwrap_or_else(|| self.for_unbound_object())
    }
}

#[cfg(test)]
mod tests {
    use super::super::keys::{derive_bound_twin_key, derive_strict_keyring_marker};
    use super::*;

    const SECRET: [u8; 32] = [1; 32];

    #[test]
    fn bound_content_opens_only_under_its_own_name_and_cid() {
        let keys = SealKeys::new([derive_bound_twin_key(&SECRET), SECRET]);
        let content = keys.seal(b"content").unwrap();
        let own = BindingSubject {
            bucket: &"b".parse().unwrap(),
            name: &"a".parse().unwrap(),
            purpose: Purpose::Object,
            file: FileId([1; 32]),
        };
        let stored = keys
            .seal_attributes(Attributes::default(), Some(own))
            .unwrap();
        let opens = |stored: &Attributes, subject: BindingSubject<'_>| {
            let opened = keys.open_attributes(stored.clone(), Some(subject)).unwrap();
            keys.clone()
                .for_object(Some(&opened))
                .open(&content)
                .is_ok()
        };

        assert!(opens(&stored, own));
        assert!(!opens(
            &stored,
            BindingSubject {
                name: &"other".parse().unwrap(),
                ..own
            }
        ));
        assert!(!opens(
            &stored,
            BindingSubject {
                file: FileId([2; 32]),
                ..own
            }
        ));
        assert!(!opens(
            &stored,
            BindingSubject {
                purpose: Purpose::Part(wmall_proto::UploadId([0; 16]), 1),
                ..own
            }
        ));

        for headers in [vec![], vec![(NAME_BINDING_MAC_HEADER.into(), vec![]); 2]] {
            assert!(!opens(
                &Attributes {
                    headers,
                    ..stored.clone()
                },
                own
            ));
        }
    }

    #[test]
    fn unbound_content_opens_until_keyring_is_strict() {
        let content = SealKeys::new([SECRET]).seal(b"content").unwrap();
        let opens = |secrets: &[[u8; 32]]| {
            SealKeys::new(secrets.to_vec())
                .for_object(None)
                .open(&content)
                .is_ok()
        };

        assert!(opens(&[derive_bound_twin_key(&SECRET), SECRET]));
        assert!(!opens(&[
            derive_bound_twin_key(&SECRET),
            SECRET,
            derive_strict_keyring_marker(&SECRET)
        ]));
    }
}
