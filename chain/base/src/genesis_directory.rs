//! The genesis directory that a chain's members pass around: `chain.toml`, and one signed file per validator
//! in `validators/`.
//!
//! Validator files can be added in any order; all members compute the same chain id.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use serde::de::IntoDeserializer;
use serde::{Deserialize, Serialize};
use toml::de::DeTable;
use wmall_ledger::{BadGenesis, FirstUpgrade, FirstValidator, Genesis};
use wmall_rbft::{Checker, Signer, Zip215};

use crate::chain_file::{ChainFile, Sections};
use crate::encoded::{Bytes, Hex};
use crate::files::{FileError, io_error_at, malformed_file_error, read_text_file, write_new_file};
use crate::key_file::KeyFile;

const CHAIN_FILE: &str = "chain.toml";
const VALIDATORS_DIR: &str = "validators";
/// The table of `chain.toml` that has the modules' sections.
const MODULES_TABLE: &str = "modules";

/// A file in `validators/`.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct ValidatorFile {
    key: Hex,
    address: String,
    /// Signature by `key` over the contents of `chain.toml` and `address`.
    signature: Bytes,
}

/// An error loading a genesis directory.
#[derive(Debug, thiserror::Error)]
pub enum GenesisError {
    /// A file is unreadable or malformed, or has an invalid signature.
    #[error(transparent)]
    File(#[from] FileError),
    /// The files do not describe a valid chain, for example because there are too few validators.
    #[error(transparent)]
    Genesis(#[from] BadGenesis),
}

/// A genesis directory. It does not interpret the modules' sections; `wmall_chain_api::GenesisFiles` does.
pub struct GenesisDirectory {
    directory: PathBuf,
}

impl GenesisDirectory {
    /// Creates a handle for a genesis directory, without accessing the disk.
    pub fn new(directory: &Path) -> Self {
        Self {
            directory: directory.to_path_buf(),
        }
    }

    /// Returns whether the directory contains `chain.toml`.
    pub fn exists(&self) -> bool {
        self.directory.join(CHAIN_FILE).exists()
    }

    /// Creates the directory and writes `chain.toml`. Fails if that file exists.
    ///
    /// If `chain` asks for a protocol newer than [`FirstUpgrade::FROM`], the file states that older
    /// protocol, and gets a [`FirstUpgrade`] section that names the newer one.
    pub fn create(&self, chain: &ChainFile, sections: &Sections) -> Result<(), FileError> {
        let mut chain = chain.clone();
        let mut sections = sections.clone();
        let mut notice = String::new();
        let protocol = chain.genesis_without_validators().protocol();
        if protocol > FirstUpgrade::FROM {
            chain.version = Genesis::version_for(FirstUpgrade::FROM);
            sections
                .entry(FirstUpgrade(protocol).section())
                .or_default();
            notice = format!(
                "# Every validator and follower of this chain needs a release with protocol {protocol}.\n"
            );
        }

        let modules =
            BTreeMap::from_iter((!sections.is_empty()).then_some((MODULES_TABLE, sections)));
        let text = toml::to_string(&chain)
            .and_then(|chain| Ok(notice + &chain + "\n" + &toml::to_string(&modules)?));
        self.create_from_text(
            &text.map_err(|e| malformed_file_error(&self.directory.join(CHAIN_FILE), e))?,
        )
    }

    /// Creates the directories, and writes the text `chain` to `chain.toml`.
    fn create_from_text(&self, chain: &str) -> Result<(), FileError> {
        let validators = self.directory.join(VALIDATORS_DIR);
        fs::create_dir_all(&validators).map_err(io_error_at(&validators))?;
        write_new_file(&self.directory.join(CHAIN_FILE), chain, 0o644)
    }

    fn read_chain_file(&self) -> Result<(ChainFile, Sections), FileError> {
        let path = self.directory.join(CHAIN_FILE);
        let text = read_text_file(&path)?;

        // Deserializing the parsed document keeps the line numbers in errors.
        let parse = || {
            let mut document = DeTable::parse(&text)?;
            let modules = document.get_mut().remove(MODULES_TABLE);
            let sections = modules
                .map(|modules| Sections::deserialize(modules.into_deserializer()))
                .transpose()?;
            Ok((
                ChainFile::deserialize(document.into_deserializer())?,
                sections.unwrap_or_default(),
            ))
        };

        parse().map_err(|mut error: toml::de::Error| {
            error.set_input(Some(&text));
            malformed_file_error(&path, error)
        })
    }

    /// Returns the modules' sections. [`Self::load`] verifies them.
    pub fn sections(&self) -> Result<Sections, FileError> {
        Ok(self.read_chain_file()?.1)
    }

    /// Adds a validator's file, signed with its key, and returns the file's path. Fails if the key was
    /// already added.
    pub fn add(&self, key: &KeyFile, address: &str) -> Result<PathBuf, FileError> {
        let signature = key.signer().sign(&self.entry_digest(address)?);
        self.add_signed(key.public(), address, signature)
    }

    /// Returns what a validator at this address signs to join the genesis. Internal and unstable.
    #[doc(hidden)]
    pub fn entry_digest(&self, address: &str) -> Result<Vec<u8>, FileError> {
        let (chain, sections) = self.read_chain_file()?;
        Ok(chain
            .signing_digest(&sections, &address.to_string())
            .to_vec())
    }

    /// Like [`Self::add`], with a signature of [`Self::entry_digest`]. Internal and unstable.
    #[doc(hidden)]
    pub fn add_signed(
        &self,
        key: wmall_rbft::PublicKey,
        address: &str,
        signature: wmall_rbft::Signature,
    ) -> Result<PathBuf, FileError> {
        let address = address.to_string();
        let public = Hex(key);
        let path = self
            .directory
            .join(VALIDATORS_DIR)
            .join(format!("{public}.toml"));
        let file = ValidatorFile {
            key: public,
            address,
            signature: Bytes(signature.to_vec()),
        };
        let text = toml::to_string(&file).map_err(|e| malformed_file_error(&path, e))?;

        write_new_file(&path, &text, 0o644)?;
        Ok(path)
    }

    /// Copies the genesis to a new directory. The copy is renamed into place once it is complete.
    pub fn copy_to(&self, destination: &Path) -> Result<(), FileError> {
        let staging = destination.with_extension("new");
        if staging.exists() {
            fs::remove_dir_all(&staging).map_err(io_error_at(&staging))?;
        }

        Self::new(&staging).create_from_text(&read_text_file(&self.directory.join(CHAIN_FILE))?)?;
        for path in self.validator_files()? {
            let name = path.file_name().unwrap_or_default();
            write_new_file(
                &staging.join(VALIDATORS_DIR).join(name),
                &read_text_file(&path)?,
                0o644,
            )?;
        }

        fs::rename(&staging, destination).map_err(io_error_at(destination))
    }

    fn validator_files(&self) -> Result<Vec<PathBuf>, FileError> {
        let directory = self.directory.join(VALIDATORS_DIR);
        let paths = fs::read_dir(&directory)
            .map_err(io_error_at(&directory))?
            .map(|entry| Ok(entry?.path()));
        let paths: Vec<PathBuf> = paths
            .collect::<std::io::Result<_>>()
            .map_err(io_error_at(&directory))?;
        Ok(paths
            .into_iter()
            .filter(|path| path.extension().is_some_and(|e| e == "toml"))
            .collect())
    }

    /// Reads all files, verifies every signature and returns the genesis. Validators are ordered by public
    /// key.
    pub fn load(&self) -> Result<Genesis, GenesisError> {
        let (chain, sections) = self.read_chain_file()?;

        let mut validators = BTreeMap::new();
        for path in self.validator_files()? {
            let file: ValidatorFile = toml::from_str(&read_text_file(&path)?)
                .map_err(|e| malformed_file_error(&path, e))?;
            let signature = file.signature.0.try_into().unwrap_or([0; 64]);
            if !Zip215.check(
                &file.key.0,
                &chain.signing_digest(&sections, &file.address),
                &signature,
            ) {
                return Err(malformed_file_error(
                    &path,
                    "the signature does not match this chain.toml, address and key",
                )
                .into());
            }

            validators.insert(
                file.key.0,
                FirstValidator {
                    key: file.key.0,
                    address: file.address,
                },
            );
        }

        let genesis = Genesis {
            validators: validators.into_values().collect(),
            ..chain.genesis_without_validators()
        };
        genesis.check()?;
        Ok(genesis)
    }
}
