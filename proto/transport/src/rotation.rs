//! Replaces the CA and the issuer in a directory: the operator's `ca`, or a metadata node's identity directory.
//!
//! The old CA signs the new one, so during the overlap a new certificate verifies under either CA, and processes can
//! move in any order. That signature also proves that the new CA comes from the holder of the old CA's key, and not
//! from the thief of an issuer.
//!
//! The overlap adds one file, `next-ca.pem`. It ends when `ca.pem` begins with the new CA. The other files are replaced
//! after that, or by the next load after a crash.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use rcgen::KeyPair;
use wmall_proto::ids::ClusterId;
use wmall_proto::trust::{CertificateChain, TrustStage};
use wmall_proto::{ErrorCode, RpcError};

use crate::authority::{CA_KEY_FILE, ca_params, issuer_params, load_ca};
use crate::certificate::{
    CA_FILE, cluster_id_from_ca_pem, ends_ms, fingerprint, generate_key, generation_of_ca,
    is_endorsement,
};
use crate::error::{AuthorityError, IdentityError};
use crate::files::{remove_if_exists, write_private};
use crate::identity::{read_cas, read_pem_file};
use crate::issuer::{Issuer, Subject, certificate_to_pem};

const NEXT_CA_FILE: &str = "next-ca.pem";
/// The new CA's own key, which only the operator's directory has.
const NEXT_CA_KEY_FILE: &str = "next-ca.key";

/// Keeps this process from reading a directory between two writes.
static DIRECTORIES: Mutex<()> = Mutex::new(());

fn lock_directories() -> MutexGuard<'static, ()> {
    DIRECTORIES.lock().unwrap_or_else(PoisonError::into_inner)
}

fn rename_if_exists(directory: &Path, from: &str, to: &str) -> Result<(), AuthorityError> {
    let to = directory.join(to);
    match fs::rename(directory.join(from), &to) {
        Err(source) if source.kind() != ErrorKind::NotFound => {
            let path = to.display().to_string();
            Err(AuthorityError::Write { path, source })
        }
        _ => Ok(()),
    }
}

/// A new CA with its issuer.
struct NextCa {
    issuer: Issuer,
    /// The new CA's certificate as signed by the old CA. A CA that replaces the old one without an overlap has none.
    endorsement: Option<Vec<u8>>,
}

impl NextCa {
    /// Creates a CA, and stores its key in `directory`.
    fn create(
        directory: &Path,
        cluster: ClusterId,
        generation: u32,
        endorser: Option<&rcgen::Issuer<'_, KeyPair>>,
    ) -> Result<Self, AuthorityError> {
        let key = generate_key()?;
        let params = ca_params(cluster, generation)?;
        let ca = params.self_signed(&key)?.pem();
        let endorsement = endorser.map(|old| params.signed_by(&key, old));
        let endorsement = endorsement.transpose()?.map(|one| one.der().to_vec());
        write_private(
            &directory.join(NEXT_CA_KEY_FILE),
            key.serialize_pem().as_bytes(),
        )?;

        let issuer_key = generate_key()?;
        let signer = rcgen::Issuer::new(params, key);
        let certificate = issuer_params(cluster, generation)?.signed_by(&issuer_key, &signer)?;
        let issuer = Issuer::from_pem(
            directory,
            &ca,
            certificate.pem(),
            issuer_key.serialize_pem(),
        )?;
        Ok(Self {
            issuer,
            endorsement,
        })
    }

    /// Parses the CA's certificate, the issuer's certificate, the issuer's key and the endorsement, in this order.
    fn parse(directory: &Path, text: &[u8]) -> Result<Self, AuthorityError> {
        let blocks = pem::parse_many(text).unwrap_or_default();
        let [ca, certificate, key, endorsement @ ..] = blocks.as_slice() else {
            return Err(IdentityError::Malformed {
                path: directory.join(NEXT_CA_FILE).display().to_string(),
                what: "CA with its issuer",
            }
            .into());
        };

        let ca = pem::encode(ca);
        Ok(Self {
            issuer: Issuer::from_pem(directory, &ca, pem::encode(certificate), pem::encode(key))?,
            endorsement: endorsement.first().map(|one| one.contents().to_vec()),
        })
    }

    fn load(directory: &Path) -> Result<Option<Self>, AuthorityError> {
        match read_pem_file(directory, NEXT_CA_FILE) {
            Ok(text) => Self::parse(directory, &text).map(Some),
            Err(IdentityError::Read { source, .. }) if source.kind() == ErrorKind::NotFound => {
                Ok(None)
            }
            Err(error) => Err(error.into()),
        }
    }

    fn to_pem(&self) -> String {
        let (certificate, key) = self.issuer.to_pem();
        let endorsement = self.endorsement.as_deref().map(certificate_to_pem);
        let ca = certificate_to_pem(&self.issuer.ca);
        [ca, certificate, key, endorsement.unwrap_or_default()].concat()
    }

    fn save(&self, directory: &Path) -> Result<(), AuthorityError> {
        write_private(&directory.join(NEXT_CA_FILE), self.to_pem().as_bytes())
    }

    /// Makes this CA the only one in the directory. Safe to repeat after a crash.
    fn promote(&self, directory: &Path) -> Result<(), AuthorityError> {
        let ca = certificate_to_pem(&self.issuer.ca);
        write_private(&directory.join(CA_FILE), ca.as_bytes())?;

        if directory.join(NEXT_CA_KEY_FILE).exists() {
            // The old key still decrypts older backups of the metadata.
            let retired = format!(
                "retired-{}-{CA_KEY_FILE}",
                generation_of_ca(&self.issuer.ca).saturating_sub(1)
            );
            rename_if_exists(directory, CA_KEY_FILE, &retired)?;
            rename_if_exists(directory, NEXT_CA_KEY_FILE, CA_KEY_FILE)?;
        }

        let (certificate, key) = self.issuer.to_pem();
        Issuer::save(directory, &certificate, &key)?;
        remove_if_exists(&directory.join(NEXT_CA_FILE))
    }
}

/// The issuers in a directory: one, or two during an overlap. Internal and unstable.
pub struct Authority {
    directory: PathBuf,
    oldest: Issuer,
    next: Option<NextCa>,
}

impl Authority {
    /// Loads the issuers, and completes an end of the overlap that was interrupted.
    pub fn load(directory: &Path) -> Result<Self, AuthorityError> {
        let _lock = lock_directories();
        Self::load_while_locked(directory)
    }

    fn load_while_locked(directory: &Path) -> Result<Self, AuthorityError> {
        let mut next = NextCa::load(directory)?;
        let (oldest_ca, _) = read_cas(directory)?;
        let is_promoted =
            |next: &mut NextCa| next.endorsement.is_none() || next.issuer.ca == oldest_ca;
        if let Some(next) = next.take_if(is_promoted) {
            next.promote(directory)?;
        }

        Ok(Self {
            directory: directory.to_path_buf(),
            oldest: Issuer::load(directory)?,
            next,
        })
    }

    /// Replaces the CA in `directory` without an overlap, and without the old CA's key. The cluster and the last
    /// generation are those of `ca.pem` in the directory `known`.
    pub fn replace(directory: &Path, known: &Path) -> Result<(), AuthorityError> {
        let (oldest, newer) = read_cas(known)?;
        let last = newer.unwrap_or(oldest);
        let cluster = cluster_id_from_ca_pem(&certificate_to_pem(&last));
        let cluster = cluster.ok_or_else(|| IdentityError::Malformed {
            path: known.join(CA_FILE).display().to_string(),
            what: "wmall cluster CA certificate",
        })?;

        let _lock = lock_directories();
        remove_if_exists(&directory.join(NEXT_CA_FILE))?;
        let next = NextCa::create(directory, cluster, generation_of_ca(&last) + 1, None)?;
        next.save(directory)?;
        next.promote(directory)
    }

    /// Creates the next CA unless an overlap has begun, and returns what the metadata nodes need of it.
    pub fn begin_overlap(&mut self) -> Result<String, AuthorityError> {
        if let Some(next) = &self.next {
            return Ok(next.to_pem());
        }

        let (cluster, old) = load_ca(&self.directory)?;
        let generation = self.stage().generation + 1;
        let next = NextCa::create(&self.directory, cluster, generation, Some(&old))?;
        next.save(&self.directory)?;
        Ok(self.next.insert(next).to_pem())
    }

    /// Stores the result of [`Self::begin_overlap`] in a metadata node's directory, and returns the new stage.
    pub fn introduce(directory: &Path, text: &str) -> Result<TrustStage, RpcError> {
        let offered = NextCa::parse(directory, text.as_bytes())
            .map_err(|error| RpcError::new(ErrorCode::BadRequest, error.to_string()))?;

        let _lock = lock_directories();
        let mut own = Self::load_while_locked(directory).map_err(RpcError::internal)?;
        if own.newest().ca == offered.issuer.ca {
            return Ok(own.stage());
        }

        let is_endorsed = offered
            .endorsement
            .as_ref()
            .is_some_and(|signed| is_endorsement(signed, &own.oldest.ca, &offered.issuer.ca));
        if own.next.is_some() || !is_endorsed {
            let reason = match own.next {
                Some(_) => "another new CA has already been introduced",
                None => "the new CA is not signed by this node's CA",
            };
            return Err(RpcError::new(ErrorCode::PreconditionFailed, reason)
                .hint("use the directory with which the CA was last changed"));
        }

        offered.save(directory).map_err(RpcError::internal)?;
        own.next = Some(offered);
        Ok(own.stage())
    }

    /// Ends the overlap, if there is one.
    pub fn finish_overlap(&mut self) -> Result<(), AuthorityError> {
        let _lock = lock_directories();
        if let Some(next) = self.next.take() {
            next.promote(&self.directory)?;
            self.oldest = next.issuer;
        }
        Ok(())
    }

    /// Gives a metadata node's identity directory these issuers.
    pub fn copy_to(&self, directory: &Path) -> Result<(), AuthorityError> {
        let (certificate, key) = self.oldest.to_pem();
        Issuer::save(directory, &certificate, &key)?;

        match &self.next {
            Some(next) => next.save(directory),
            None => remove_if_exists(&directory.join(NEXT_CA_FILE)),
        }
    }

    /// Returns the issuer of the oldest trusted CA. It serves joins and the renewals of earlier releases, whose
    /// messages can name only one CA.
    pub fn oldest(&self) -> &Issuer {
        &self.oldest
    }

    fn newest(&self) -> &Issuer {
        self.next.as_ref().map_or(&self.oldest, |next| &next.issuer)
    }

    /// Returns the fingerprints of the oldest and the newest CA, which are equal unless there is an overlap.
    pub fn fingerprints(&self) -> [[u8; 32]; 2] {
        [&self.oldest, self.newest()].map(|issuer| fingerprint(&issuer.ca))
    }

    /// Returns when the oldest CA's issuer expires.
    pub fn oldest_ends_ms(&self) -> u64 {
        ends_ms(&self.oldest.certificate)
    }

    /// Returns the stage of the certificates that [`Self::issue`] makes.
    pub fn stage(&self) -> TrustStage {
        TrustStage {
            generation: generation_of_ca(&self.newest().ca),
            is_settled: self.next.is_none(),
        }
    }

    /// Issues a certificate under the newest CA.
    pub fn issue(&self, csr: &[u8], subject: &Subject) -> Result<CertificateChain, RpcError> {
        let mut issued = CertificateChain::from(self.newest().answer(csr, subject)?);
        if let Some(next) = &self.next {
            issued.chain.extend(next.endorsement.clone());
            issued.cas.insert(0, self.oldest.ca.to_vec());
        }
        Ok(issued)
    }
}

#[cfg(test)]
mod tests;
