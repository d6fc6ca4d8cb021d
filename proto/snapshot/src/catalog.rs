//! The list of the snapshots of one name, and the publisher's signatures.

use std::collections::BTreeMap;
use std::fmt;
use std::num::NonZeroU32;
use std::str::FromStr;

use ed25519_zebra::{Signature, VerificationKey};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use wmall_proto::ids::{parse_hex, to_hex};
use wmall_proto::{FileId, codec};

use crate::block::BLOCK_BYTES;
use crate::error::FormatError;

const FORMAT: u32 = 1;
const SIGNATURE_CONTEXT: &[u8] = b"wmall.snapshot.v1";
const MAX_LABELS: usize = 16;
const MAX_LABEL_BYTES: usize = 256;

pub type Labels = BTreeMap<String, String>;

pub fn check_labels(labels: &Labels) -> Result<(), FormatError> {
    let fits = |(key, value): (&String, &String)| {
        !key.is_empty() && key.len() + value.len() <= MAX_LABEL_BYTES
    };
    match labels.len() <= MAX_LABELS && labels.iter().all(fits) {
        true => Ok(()),
        false => Err(FormatError::TooLarge(
            "a snapshot has at most 16 labels, each with a key and at most 256 bytes",
        )),
    }
}

/// A published snapshot.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "PublishedSnapshot")]
pub struct Snapshot {
    pub cid: FileId,
    /// The bucket to which the snapshot was published. A mirror's copy may be in another.
    pub bucket: String,
    /// The name under which the snapshot was published, without the bucket.
    pub name: String,
    /// When the publication began, in milliseconds since the Unix epoch.
    pub published_ms: u64,
    pub labels: Labels,
    /// The number of regular files.
    pub files: u64,
    /// The total size of the files.
    pub bytes: u64,
    /// The stored bytes that no other snapshot of this name uses.
    pub exclusive_bytes: u64,
    /// The publisher's signature, in hexadecimal.
    pub signature: Option<String>,
}

impl Snapshot {
    /// Returns the message that the publisher signs.
    pub fn signed_bytes(&self) -> Vec<u8> {
        let place = (&self.bucket, &self.name);
        let fields = (self.cid, place, self.published_ms, &self.labels);
        [SIGNATURE_CONTEXT, &codec::encode(&fields)].concat()
    }

    /// Returns `BUCKET/NAME` of the publication.
    pub fn published_as(&self) -> String {
        format!("{}/{}", self.bucket, self.name)
    }

    /// Returns the labels as `KEY=VALUE`, separated by spaces.
    pub fn labels_text(&self) -> String {
        let labels = self.labels.iter();
        Vec::from_iter(labels.map(|(key, value)| format!("{key}={value}"))).join(" ")
    }

    pub fn set_signature(&mut self, signature: [u8; 64]) {
        self.signature = Some(to_hex(&signature));
    }

    pub fn is_signed_by(&self, key: PublisherKey) -> bool {
        let signature = self.signature.as_deref().and_then(parse_hex::<64>);
        let key = VerificationKey::try_from(key.0).ok();
        signature.zip(key).is_some_and(|(signature, key)| {
            let signature = Signature::from_bytes(&signature);
            key.verify(&signature, &self.signed_bytes()).is_ok()
        })
    }
}

/// The public key of a publisher.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PublisherKey(pub [u8; 32]);

impl fmt::Display for PublisherKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&to_hex(&self.0))
    }
}

impl FromStr for PublisherKey {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let key = parse_hex(wmall_proto::text::hex_digits(text));
        key.map(Self).ok_or("a publisher's key has 64 hex digits")
    }
}

/// The content of a log entry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Catalog {
    format: u32,
    /// Random for each entry, so that no two writers store the same file.
    nonce: String,
    /// Set in a sealed bucket. Without it, the names of the blocks would confirm a guess of their content.
    salt: Option<String>,
    /// How many snapshots are kept. `None` keeps all.
    pub keep: Option<NonZeroU32>,
    /// The oldest snapshot comes first, and the name stands for the last.
    pub snapshots: Vec<Snapshot>,
}

impl Catalog {
    pub fn new(salt: Option<[u8; 32]>) -> Self {
        Self {
            format: FORMAT,
            nonce: String::new(),
            salt: salt.map(|salt| to_hex(&salt)),
            keep: None,
            snapshots: Vec::new(),
        }
    }

    pub fn decode(json: &[u8]) -> Result<Self, FormatError> {
        #[derive(Deserialize)]
        struct Header {
            format: u32,
        }

        let header: Header = serde_json::from_slice(json).map_err(FormatError::malformed)?;
        match header.format {
            FORMAT => serde_json::from_slice(json).map_err(FormatError::malformed),
            later => Err(FormatError::LaterFormat(later)),
        }
    }

    pub fn encode(&self, nonce: [u8; 16]) -> Result<Vec<u8>, FormatError> {
        let entry = Self {
            nonce: to_hex(&nonce),
            ..self.clone()
        };
        let json = serde_json::to_vec(&entry).map_err(FormatError::malformed)?;
        match json.len() as u64 <= BLOCK_BYTES {
            true => Ok(json),
            false => Err(FormatError::TooLarge(
                "the name has too many snapshots; keep fewer",
            )),
        }
    }

    /// Returns the key under which a block is stored: its id, unless the bucket is sealed.
    pub fn block_key(&self, id: FileId) -> FileId {
        self.salt.as_ref().map_or(id, |salt| {
            let key = blake3::hash(salt.as_bytes());
            FileId(*blake3::keyed_hash(key.as_bytes(), &id.0).as_bytes())
        })
    }

    /// Makes `snapshot` the newest. It replaces an earlier publication of the same CID, so that an unchanged directory
    /// displaces no other snapshot.
    pub fn add(&mut self, snapshot: Snapshot) {
        self.snapshots.retain(|other| other.cid != snapshot.cid);
        self.snapshots.push(snapshot);
    }

    /// Removes and returns the snapshots that `keep` does not cover, except those that `is_protected` accepts.
    pub fn expire(&mut self, is_protected: impl Fn(&Snapshot) -> bool) -> Vec<Snapshot> {
        let keep = self.keep.map_or(usize::MAX, |keep| keep.get() as usize);
        let surplus = self.snapshots.len().saturating_sub(keep);
        let expired = self
            .snapshots
            .extract_if(..surplus, |snapshot| !is_protected(snapshot));
        expired.collect()
    }

    /// Returns the newest snapshot that has all of `labels`, and `cid` if it is given.
    pub fn find(&self, cid: Option<FileId>, labels: &Labels) -> Option<&Snapshot> {
        self.snapshots.iter().rfind(|snapshot| {
            let has = |(key, value): (&String, &String)| snapshot.labels.get(key) == Some(value);
            cid.is_none_or(|cid| cid == snapshot.cid) && labels.iter().all(has)
        })
    }
}

#[cfg(test)]
mod tests {
    use ed25519_zebra::SigningKey;

    use super::*;

    fn snapshot(number: u8) -> Snapshot {
        Snapshot {
            cid: FileId([number; 32]),
            bucket: "mainnet".into(),
            name: "geth".into(),
            published_ms: 1,
            labels: Labels::from([("height".into(), number.to_string())]),
            files: 1,
            bytes: 1,
            exclusive_bytes: 1,
            signature: None,
        }
    }

    #[test]
    fn signature_covers_cid_bucket_name_time_and_labels() {
        let secret = SigningKey::from([7; 32]);
        let key = PublisherKey(VerificationKey::from(&secret).into());
        let mut signed = snapshot(1);
        assert!(!signed.is_signed_by(key));

        signed.set_signature(secret.sign(&signed.signed_bytes()).to_bytes());
        assert!(signed.is_signed_by(key));
        let other = VerificationKey::from(&SigningKey::from([8; 32]));
        assert!(!signed.is_signed_by(PublisherKey(other.into())));

        let changes: [fn(&mut Snapshot); 5] = [
            |forged| forged.cid.0[0] ^= 1,
            |forged| forged.bucket = "sepolia".into(),
            |forged| forged.name = "reth".into(),
            |forged| forged.published_ms += 1,
            |forged| forged.labels.clear(),
        ];
        for change in changes {
            let mut forged = signed.clone();
            change(&mut forged);
            assert!(!forged.is_signed_by(key));
        }
    }

    #[test]
    fn republished_snapshot_displaces_no_other() {
        let mut catalog = Catalog::new(None);
        catalog.keep = NonZeroU32::new(2);
        for number in [1, 2, 1, 1] {
            catalog.add(snapshot(number));
            assert_eq!(catalog.expire(|_| false), []);
        }

        catalog.add(snapshot(3));
        assert_eq!(catalog.expire(|_| true), []);
        assert_eq!(catalog.expire(|_| false), [snapshot(2)]);
    }
}
