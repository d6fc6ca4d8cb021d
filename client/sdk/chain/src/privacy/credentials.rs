//! Anonymous credentials: builds the actions of issuers and holders, and keeps a holder's credential in a file.

use std::sync::Arc;

use bincode::{Decode, Encode};
use wmall_base::clock::now_ms;
use wmall_chain_api::KeyFile;
use wmall_chain_runtime::credentials::{
    Act, Enrol, HOLDERS, Holder, ISSUERS, Issuer, PURPOSES, Purpose, PurposeId, WeeklyCertificate,
    header, holder_position, messages, week_of,
};
use wmall_client_light::ChainError;
use wmall_client_store::ReaderKey;
use wmall_ledger::{AccountId, Body, decode, encode};
use wmall_proofs::ProofError;
use wmall_proofs::credential::{self, Credential, HolderSecret, IssuerKey};

use crate::ChainClient;
use crate::signing::Provable;

const CREDENTIAL_FILE_MAGIC: &[u8] = b"wmall credential 1\n";
const SECRET_BACKUP_ENCRYPTION_INFO: &[u8] = b"wmall 2026 holder secret v1";

fn proof_error_to_refusal(why: ProofError) -> ChainError {
    ChainError::Refused(why.to_string())
}

fn certificate_messages_to_sign(week: u64, values: &[String]) -> Vec<Vec<u8>> {
    messages(week, values.iter().map(Some))
        .into_iter()
        .flatten()
        .collect()
}

/// A holder's certificates and secret. Anyone who has this file can act under the holder's
/// pseudonyms.
#[derive(Clone, Encode, Decode)]
pub struct CredentialFile {
    chain: [u8; 32],
    issuer: AccountId,
    issuer_key: Vec<u8>,
    secret: HolderSecret,
    certificates: Vec<WeeklyCertificate>,
}

impl CredentialFile {
    /// Returns the file's bytes.
    pub fn to_bytes(&self) -> Vec<u8> {
        [CREDENTIAL_FILE_MAGIC, &encode(self)].concat()
    }

    /// Returns `None` unless `bytes` are a credential file with valid signatures.
    pub fn read(bytes: &[u8]) -> Option<Self> {
        decode::<Self>(bytes.strip_prefix(CREDENTIAL_FILE_MAGIC)?)
            .ok()
            .filter(Self::is_valid)
    }

    /// Returns whether this file can replace `old`: both have the same chain, issuer and secret.
    pub fn renews(&self, old: &Self) -> bool {
        (self.chain, self.issuer, encode(&self.secret))
            == (old.chain, old.issuer, encode(&old.secret))
    }

    /// Returns the holder's certificates. Each is valid for one week, and the file has certificates
    /// for one or two weeks.
    pub fn certificates(&self) -> &[WeeklyCertificate] {
        &self.certificates
    }

    fn is_valid(&self) -> bool {
        let is_valid = |certificate: &WeeklyCertificate| {
            certificate.values.len() < credential::MAX_MESSAGES
                && self.credential_for_certificate(certificate).is_valid()
        };
        (1..=2).contains(&self.certificates.len()) && self.certificates.iter().all(is_valid)
    }

    fn credential_for_certificate(&self, certificate: &WeeklyCertificate) -> Credential {
        Credential {
            issuer_key: self.issuer_key.clone(),
            header: header(&self.chain, &self.issuer),
            messages: certificate_messages_to_sign(certificate.week, &certificate.values),
            signature: certificate.signature.clone(),
            secret: self.secret,
        }
    }
}

impl ChainClient {
    /// Returns an issuer of credentials, verified by a proof.
    ///
    /// # Errors
    ///
    /// [`ChainError::NotFound`] if the account is not an issuer.
    pub async fn issuer(&self, account: &AccountId) -> Result<Issuer, ChainError> {
        let not_found = || {
            ChainError::NotFound(format!(
                "{} issues no credentials; see `wmall credential issuer`",
                account.address()
            ))
        };
        self.table_entry(&ISSUERS, account)
            .await?
            .ok_or_else(not_found)
    }

    /// Returns a purpose and its vote counts, verified by a proof. A purpose is a context, such as
    /// a shop's offer or a poll, in which each credential holder has one pseudonym.
    ///
    /// # Errors
    ///
    /// [`ChainError::NotFound`] if the purpose does not exist.
    pub async fn purpose(&self, id: &PurposeId) -> Result<Purpose, ChainError> {
        let not_found = || {
            ChainError::NotFound(format!(
                "{} has no purpose named {:?}",
                id.owner.address(),
                id.name
            ))
        };
        self.latest_entry(&PURPOSES, id)
            .await?
            .ok_or_else(not_found)
    }

    async fn fetch_credential_holder(
        &self,
        issuer: &AccountId,
        holder: &AccountId,
    ) -> Result<Holder, ChainError> {
        self.latest_entry(&HOLDERS, &holder_position(issuer, holder))
            .await?
            .ok_or_else(|| {
                ChainError::NotFound(format!(
                    "{} has not run `wmall credential apply` for this issuer",
                    holder.address()
                ))
            })
    }

    /// Returns the action that makes the key's account an issuer of these attributes.
    ///
    /// # Errors
    ///
    /// [`ChainError::Refused`] if the key cannot be derived.
    pub fn found_issuer(&self, key: &KeyFile, attributes: Vec<String>) -> Result<Body, ChainError> {
        Ok(Act::Found(Issuer {
            key: IssuerKey::of_seed(&key.seed())
                .map_err(proof_error_to_refusal)?
                .public(),
            attributes,
        })
        .body())
    }

    /// Builds the action with which the account of `key` asks `issuer` for an anonymous credential.
    /// Generates a new secret for the credential, and includes an encrypted backup of it.
    ///
    /// # Errors
    ///
    /// [`ChainError::Refused`] if the secret cannot be made.
    pub fn application(&self, key: &KeyFile, issuer: AccountId) -> Result<Body, ChainError> {
        let (secret, request) = credential::request().map_err(proof_error_to_refusal)?;
        let backup = ReaderKey::of_account(key)
            .id()
            .seal_message(SECRET_BACKUP_ENCRYPTION_INFO, &secret);
        let backup = backup
            .ok_or_else(|| ChainError::Refused("cannot encrypt the holder's secret".into()))?;

        Ok(Act::Apply {
            issuer,
            request,
            backup,
        }
        .body())
    }

    /// As an issuer, signs a holder's attributes for a week, for [`Act::Certify`].
    ///
    /// # Errors
    ///
    /// [`ChainError::NotFound`] if the holder has not applied, [`ChainError::Refused`] if its application is invalid.
    pub async fn certificate(
        &self,
        key: &KeyFile,
        holder: AccountId,
        (week, values): (u64, Vec<String>),
    ) -> Result<WeeklyCertificate, ChainError> {
        let request = self
            .fetch_credential_holder(&key.account(), &holder)
            .await?
            .request;
        let header = header(&self.network.genesis.id().0.0, &key.account());

        let registered = self.issuer(&key.account()).await?.key;
        let issuer = IssuerKey::of_seed(&key.seed())
            .ok()
            .filter(|issuer| issuer.public() == registered);
        let issuer = issuer.ok_or_else(|| {
            ChainError::Refused(
                "the issuer has another key; register this one with `wmall credential issuer`"
                    .into(),
            )
        })?;

        let signature = issuer.sign(
            &request,
            &header,
            &certificate_messages_to_sign(week, &values),
        );
        let signature =
            signature.map_err(|why| ChainError::Refused(format!("{}: {why}", holder.address())))?;
        Ok(WeeklyCertificate {
            holder,
            week,
            values,
            signature,
        })
    }

    /// Rebuilds a holder's credential file from the holder's key and the data on the chain.
    ///
    /// The validator sees which account made this request. Call it well before enrolling, so that
    /// the timing does not link the account to its pseudonym.
    ///
    /// # Errors
    ///
    /// [`ChainError::NotFound`] if the holder has no current certificate, [`ChainError::NotProven`]
    /// if a certificate is invalid.
    pub async fn credential(
        &self,
        key: &KeyFile,
        issuer: AccountId,
    ) -> Result<CredentialFile, ChainError> {
        let issuer_key = self.issuer(&issuer).await?.key;
        let Holder {
            backup,
            mut certificates,
            ..
        } = self
            .fetch_credential_holder(&issuer, &key.account())
            .await?;

        certificates.retain(|certificate| certificate.week >= week_of(now_ms()));
        if certificates.is_empty() {
            return Err(ChainError::NotFound(
                "the issuer has not certified this account for this week or the next".into(),
            ));
        }

        let secret = key
            .lineage()
            .find_map(|key| {
                ReaderKey::of_account(&key).open_message(SECRET_BACKUP_ENCRYPTION_INFO, &backup)
            })
            .and_then(|secret| secret.try_into().ok());
        let file = secret.map(|secret| CredentialFile {
            chain: self.network.genesis.id().0.0,
            issuer,
            issuer_key,
            secret,
            certificates,
        });
        file.filter(CredentialFile::is_valid)
            .ok_or_else(|| ChainError::NotProven("the issuer's signature is invalid".into()))
    }

    /// Builds the action that lets its sender act under the credential holder's pseudonym for
    /// `purpose`, such as an offer or a poll. To stay anonymous, send it with
    /// [`Self::execute_proven`] from a fresh account, and do not pay the fee from the holder's
    /// known account.
    ///
    /// # Errors
    ///
    /// [`ChainError::Refused`] if the credential does not meet the purpose's terms this week.
    pub async fn enrolment(
        &self,
        file: &CredentialFile,
        purpose: PurposeId,
    ) -> Result<Provable, ChainError> {
        let terms = self.purpose(&purpose).await?.terms;
        let week = week_of(now_ms());
        let unfit = |why: &str| ChainError::Refused(format!("the credential {why}"));
        if (file.chain, file.issuer) != (self.network.genesis.id().0.0, terms.issuer) {
            return Err(unfit(&format!(
                "is not from {} on this chain",
                terms.issuer.address()
            )));
        }

        let certificate = file
            .certificates
            .iter()
            .find(|certificate| certificate.week == week);
        let certificate = certificate
            .ok_or_else(|| unfit("is not for this week; run `wmall credential fetch` again"))?;

        let mut disclosed = vec![0];
        for (at, (required, value)) in terms.requires.iter().zip(&certificate.values).enumerate() {
            match required {
                Some(required) if required != value => {
                    return Err(unfit(&format!(
                        "has {value:?}, but {required:?} is required"
                    )));
                }
                Some(_) => disclosed.push(at + 1),
                None => {}
            }
        }

        let credential = file.credential_for_certificate(certificate);
        let context = purpose.context(&file.chain);
        // Make a throwaway proof, only to learn the pseudonym and the length of a proof. The real
        // proof must be bound to the transaction, so `prover` makes it later.
        let (pseudonym, sample) = credential
            .show(&[0; 32], &context, &disclosed)
            .map_err(proof_error_to_refusal)?;

        let issuer = file.issuer;
        let issuer_key = file.issuer_key.clone();
        let proof = vec![0; sample.len()];
        let body = Act::Enrol(Enrol {
            purpose,
            issuer,
            issuer_key,
            week,
            disclosed: terms.requires,
            pseudonym,
            proof,
        })
        .body();

        let prover =
            Arc::new(move |binding: &_| Ok(credential.show(binding, &context, &disclosed)?.1));
        Ok(Provable {
            body,
            cosigner: None,
            prover: Some(prover),
        })
    }
}
