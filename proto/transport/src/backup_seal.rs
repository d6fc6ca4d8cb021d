//! Encrypts metadata backups to the cluster CA's key, which is the recovery key: every node knows its public half, and
//! no node has the private one. Internal and unstable.
//!
//! A backup is a header and a sequence of frames in one HPKE context (RFC 9180). Anyone can encrypt to a public key, so
//! the metadata node signs the header. That authenticates the frames too, because only the signer knows their key.

use std::fs;
use std::io::{self, Read};
use std::path::Path;

use aws_lc_rs::encoding::AsBigEndian;
use aws_lc_rs::signature::{
    ECDSA_P256_SHA256_ASN1, ECDSA_P256_SHA256_ASN1_SIGNING, EcdsaKeyPair, UnparsedPublicKey,
};
use rcgen::{KeyPair, PublicKeyData, SigningKey};
use rustls::crypto::aws_lc_rs::hpke::DH_KEM_P256_HKDF_SHA256_AES_256 as SUITE;
use rustls::crypto::hpke::{EncapsulatedSecret, Hpke, HpkeOpener, HpkePublicKey, HpkeSealer};
use wmall_proto::codec::{self, MAX_MESSAGE};
use wmall_proto::{Role, RpcError};
use x509_parser::prelude::{FromDer, SubjectPublicKeyInfo};

use crate::certificate::parse;
use crate::identity::{Identity, Peer, read_pem_file};

const MAGIC: &[u8; 12] = b"WMALLBAK\x01\0\0\0";
const SIGNATURE_CONTEXT: &[u8] = b"wmall 2027 backup header v1";
/// Room for the authentication tag and the framing of a message.
const MAX_FRAME_BYTES: usize = 2 * MAX_MESSAGE;

/// The recovery key's public half, the encapsulated key, the writer's certificate, its issuer's, and the signature.
type Header = [Vec<u8>; 5];

fn signed_bytes(name: &str, encapsulated: &[u8]) -> Vec<u8> {
    [SIGNATURE_CONTEXT, encapsulated, name.as_bytes()].concat()
}

fn with_length(frame: &[u8]) -> Vec<u8> {
    [&(frame.len() as u32).to_le_bytes(), frame].concat()
}

fn invalid(why: impl ToString) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, why.to_string())
}

/// Encrypts the frames of one backup.
pub struct BackupSealer(Box<dyn HpkeSealer>);

impl BackupSealer {
    /// Begins the backup `name` of a metadata node, and returns its first bytes.
    pub fn new(identity: &Identity, name: &str) -> Result<(Self, Vec<u8>), RpcError> {
        let (Some(ca), [own, issuer, ..]) = (parse(identity.newest_ca()), &identity.chain[..])
        else {
            return Err(RpcError::internal("the identity has no complete chain"));
        };
        let recipient = HpkePublicKey(ca.public_key().subject_public_key.data.to_vec());
        let (encapsulated, sealer) = SUITE
            .setup_sealer(MAGIC, &recipient)
            .map_err(RpcError::internal)?;

        let signing = identity
            .key_pair()
            .and_then(|key| key.sign(&signed_bytes(name, &encapsulated.0)));
        let signature = signing.map_err(RpcError::internal)?;
        let header: Header = [
            recipient.0,
            encapsulated.0,
            own.to_vec(),
            issuer.to_vec(),
            signature,
        ];
        Ok((
            Self(sealer),
            [&MAGIC[..], &with_length(&codec::encode(&header))].concat(),
        ))
    }

    /// Returns the bytes to append for the next frame.
    pub fn seal(&mut self, frame: &[u8]) -> Result<Vec<u8>, RpcError> {
        Ok(with_length(
            &self.0.seal(&[], frame).map_err(RpcError::internal)?,
        ))
    }
}

/// The keys of the cluster's current, next and earlier CAs.
pub struct RecoveryKeys(Vec<KeyPair>);

impl RecoveryKeys {
    /// Loads the keys in the operator's `ca` directory.
    pub fn load(directory: &Path) -> io::Result<Self> {
        let mut keys = Vec::new();
        for entry in fs::read_dir(directory)? {
            let name = entry?.file_name().to_string_lossy().into_owned();
            if name.ends_with("ca.key") {
                let pem = read_pem_file(directory, &name).map_err(io::Error::other)?;
                keys.push(KeyPair::from_pem(&String::from_utf8_lossy(&pem)).map_err(invalid)?);
            }
        }
        Ok(Self(keys))
    }

    /// Checks that a metadata node of this cluster has written the backup `name`, and prepares to decrypt it.
    pub fn open<R: Read>(&self, name: &str, mut input: R) -> io::Result<BackupOpener<R>> {
        let mut magic = [0; MAGIC.len()];
        input.read_exact(&mut magic)?;
        let header = read_frame(&mut input)?.filter(|_| magic == *MAGIC);
        let header: Header =
            codec::decode(&header.ok_or_else(|| invalid("it has no header"))?).map_err(invalid)?;

        let key = self.0.iter().find(|key| key.public_key_raw() == header[0]);
        let key = key
            .ok_or_else(|| invalid("it is encrypted to a CA whose key is not in the directory"))?;
        if is_signed_by_member(&header, name, key) != Some(true) {
            return Err(invalid("no metadata node of this cluster has signed it"));
        }

        let pair = EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_ASN1_SIGNING, key.serialized_der())
            .map_err(invalid)?;
        let scalar = pair.private_key().as_be_bytes().map_err(invalid)?;
        let [_, encapsulated, ..] = header;
        let opener = SUITE.setup_opener(
            &EncapsulatedSecret(encapsulated),
            MAGIC,
            &scalar.as_ref().to_vec().into(),
        );
        Ok(BackupOpener {
            opener: opener.map_err(invalid)?,
            input,
        })
    }
}

/// Ignores the certificates' periods, because a backup outlives them.
fn is_signed_by_member(header: &Header, name: &str, ca: &KeyPair) -> Option<bool> {
    let [_, encapsulated, own, issuer, signature] = header;
    let is_member = Peer::of_verified(own)?.role == Role::Metadata;
    let ca = ca.subject_public_key_info();
    let (_, ca) = SubjectPublicKeyInfo::from_der(&ca).ok()?;
    let own = parse(own)?;
    let issuer = parse(issuer)?;

    issuer.verify_signature(Some(&ca)).ok()?;
    own.verify_signature(Some(issuer.public_key())).ok()?;
    UnparsedPublicKey::new(
        &ECDSA_P256_SHA256_ASN1,
        &own.public_key().subject_public_key.data,
    )
    .verify(&signed_bytes(name, encapsulated), signature)
    .ok()?;
    Some(is_member)
}

/// Returns `None` at the end, also if an interrupted append has left a part of a frame.
fn read_frame(input: &mut impl Read) -> io::Result<Option<Vec<u8>>> {
    let mut read = || {
        let mut length = [0; 4];
        input.read_exact(&mut length)?;
        let length = u32::from_le_bytes(length) as usize;
        if length > MAX_FRAME_BYTES {
            return Err(invalid("a frame is too long"));
        }

        let mut frame = vec![0; length];
        input.read_exact(&mut frame).map(|()| frame)
    };

    match read() {
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(None),
        frame => frame.map(Some),
    }
}

/// Decrypts the frames of one backup.
pub struct BackupOpener<R> {
    opener: Box<dyn HpkeOpener>,
    input: R,
}

impl<R: Read> BackupOpener<R> {
    /// Returns the next frame, or `None` at the end.
    pub fn next_frame(&mut self) -> io::Result<Option<Vec<u8>>> {
        let opened = read_frame(&mut self.input)?.map(|frame| self.opener.open(&[], &frame));
        opened
            .transpose()
            .map_err(|_| invalid("a frame is damaged"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rotation::Authority;
    use crate::testing::TestCluster;

    fn backup_by(identity: &Identity) -> Vec<u8> {
        let (mut sealer, header) = BackupSealer::new(identity, "name").unwrap();
        [
            header,
            sealer.seal(b"first").unwrap(),
            sealer.seal(b"second").unwrap(),
        ]
        .concat()
    }

    fn frames(cluster: &TestCluster, name: &str, backup: &[u8]) -> io::Result<Vec<Vec<u8>>> {
        let mut opener = RecoveryKeys::load(&cluster.directory("ca"))?.open(name, backup)?;
        std::iter::from_fn(|| opener.next_frame().transpose()).collect()
    }

    #[test]
    fn backup_opens_with_the_ca_key_also_after_the_ca_is_replaced() {
        let cluster = TestCluster::new();
        let backup = backup_by(&cluster.identity(Role::Metadata, "metadata-1"));
        assert!(!backup.windows(5).any(|bytes| bytes == b"first"));
        assert!(frames(&TestCluster::new(), "name", &backup).is_err());

        let mut authority = Authority::load(&cluster.directory("ca")).unwrap();
        authority.begin_overlap().unwrap();
        authority.finish_overlap().unwrap();
        assert_eq!(
            frames(&cluster, "name", &backup).unwrap(),
            [&b"first"[..], b"second"]
        );
        assert_eq!(
            frames(&cluster, "name", &backup[..backup.len() - 1]).unwrap(),
            [b"first"]
        );
    }

    #[test]
    fn data_node_cannot_forge_rename_or_change_a_backup() {
        let cluster = TestCluster::new();
        let forged = backup_by(&cluster.identity(Role::Data, "data-1"));
        assert!(frames(&cluster, "name", &forged).is_err());

        let mut backup = backup_by(&cluster.identity(Role::Metadata, "metadata-1"));
        assert!(frames(&cluster, "other", &backup).is_err());
        *backup.last_mut().unwrap() ^= 1;
        assert!(frames(&cluster, "name", &backup).is_err());
    }
}
