//! The publisher's key. Only a build with the ledger can create an encrypted key, or use a token.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use clap::Args;
#[cfg(not(feature = "ledger"))]
use wmall_chain_base::KeyFile;
use wmall_snapshot::PublisherKey;
use wmall_transfer::snapshot::Signer;

#[cfg(feature = "ledger")]
use crate::cmd::chain::protected_key::{ProtectionArgs, open_signing_key};
#[cfg(not(feature = "ledger"))]
use crate::exit::Failure;
use crate::exit::Outcome;

#[derive(Debug, Args)]
pub(crate) struct KeygenArgs {
    /// Key file to create.
    file: PathBuf,
    #[cfg(feature = "ledger")]
    #[command(flatten)]
    protection: ProtectionArgs,
}

#[cfg(feature = "ledger")]
pub(super) fn create_key(args: &KeygenArgs) -> Outcome<PublisherKey> {
    let key = args.protection.create_signing_key(&args.file)?;
    Ok(PublisherKey(key.public()))
}

#[cfg(not(feature = "ledger"))]
pub(super) fn create_key(args: &KeygenArgs) -> Outcome<PublisherKey> {
    let key = KeyFile::generate().map_err(|error| Failure::local("cannot create a key", &error))?;
    let saved = key.save(&args.file);
    saved.map_err(|error| Failure::local("cannot write the key", &error))?;
    Ok(PublisherKey(key.public()))
}

#[cfg(feature = "ledger")]
pub(super) fn open_signer(file: &Path) -> Outcome<Signer> {
    // A wrong PIN should fail the command now, and not after hours of uploading.
    let key = open_signing_key(file)?;
    key.probe()?;

    Ok(Arc::new(move |bytes| {
        key.sign(bytes).map_err(|error| error.to_string())
    }))
}

#[cfg(not(feature = "ledger"))]
pub(super) fn open_signer(file: &Path) -> Outcome<Signer> {
    let key = KeyFile::load(file).map_err(|error| Failure::local("cannot read the key", &error))?;
    Ok(Arc::new(move |bytes| {
        key.sign_bytes(bytes).map_err(|error| error.to_string())
    }))
}
