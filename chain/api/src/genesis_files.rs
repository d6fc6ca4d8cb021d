//! A genesis directory whose module sections are validated when it is loaded.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use wmall_chain_base::{ChainFile, FileError, GenesisDirectory, GenesisError, KeyFile};
use wmall_chain_runtime::{Sections, launch};
use wmall_ledger::{BadGenesis, BadParameters, Genesis};

/// A genesis directory: `chain.toml`, and one signed file per validator in `validators/`.
pub struct GenesisFiles(GenesisDirectory);

impl GenesisFiles {
    /// Creates a handle for a genesis directory, without accessing the disk.
    pub fn new(directory: &Path) -> Self {
        Self(GenesisDirectory::new(directory))
    }

    /// Returns whether the directory contains `chain.toml`.
    pub fn exists(&self) -> bool {
        self.0.exists()
    }

    /// Creates the directory and writes `chain.toml`. Fails if that file exists.
    pub fn create(&self, chain: &ChainFile) -> Result<(), FileError> {
        self.create_with(chain, &Sections::new())
    }

    /// Like [`Self::create`], with sections for the modules.
    pub fn create_with(&self, chain: &ChainFile, sections: &Sections) -> Result<(), FileError> {
        self.0.create(chain, sections)
    }

    /// Returns the modules' sections. [`Self::load`] verifies them.
    pub fn sections(&self) -> Result<Sections, FileError> {
        self.0.sections()
    }

    /// Adds a validator's file, signed with its key, and returns the file's path. Fails if the key was
    /// already added.
    pub fn add(&self, key: &KeyFile, address: &str) -> Result<PathBuf, FileError> {
        self.0.add(key, address)
    }

    /// Returns what a validator at this address signs to join the genesis. Internal and unstable.
    #[doc(hidden)]
    pub fn entry_digest(&self, address: &str) -> Result<Vec<u8>, FileError> {
        self.0.entry_digest(address)
    }

    /// Like [`Self::add`], with a signature of [`Self::entry_digest`]. Internal and unstable.
    #[doc(hidden)]
    pub fn add_signed(
        &self,
        key: [u8; 32],
        address: &str,
        signature: [u8; 64],
    ) -> Result<PathBuf, FileError> {
        self.0.add_signed(key, address, signature)
    }

    /// Copies the genesis to a new directory. The copy is renamed into place once it is complete.
    pub fn copy_to(&self, destination: &Path) -> Result<(), FileError> {
        self.0.copy_to(destination)
    }

    /// Reads all files, verifies every signature and returns the genesis. Validators are ordered by public
    /// key.
    pub fn load(&self) -> Result<Genesis, GenesisError> {
        let genesis = self.0.load()?;
        match launch(&genesis, &self.sections()?, &BTreeMap::new()) {
            // A chain that continues an earlier chain may inherit its fee asset. This check runs on
            // an empty state, where that asset is missing, so ignore an error about fees.
            Err(BadGenesis::Parameters(BadParameters::Fees(_)))
                if genesis.predecessor.is_some() =>
            {
                Ok(genesis)
            }
            launched => Ok(launched.map(|_| genesis)?),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use wmall_chain_base::{
        ArchiveEntry, ArchiveRuleEntry, AssetEntry, BalanceEntry, CouncilEntry, Hex, ParametersView,
    };
    use wmall_ledger::{ArchiveRule, Parameters, Predecessor, encode};

    use super::*;

    const CHAIN_FILE_NAME: &str = "chain.toml";

    fn sample_chain_file(keys: &[KeyFile]) -> ChainFile {
        ChainFile {
            version: 1,
            archive: ArchiveEntry::None,
            predecessor: None,
            time_ms: 1_766_000_000_000,
            parameters: ParametersView::from(&Parameters::default()),
            council: CouncilEntry {
                threshold: 1,
                keys: vec![Hex(keys[0].public())],
            },
            assets: vec![AssetEntry {
                name: "points".into(),
                decimals: 2,
                issuer: keys[0].account().into(),
                balances: vec![BalanceEntry {
                    account: keys[1].account().into(),
                    units: 5,
                }],
            }],
        }
    }

    #[test]
    fn chain_file_parses_with_and_without_units() {
        let keys = [(); 2].map(|()| KeyFile::generate().unwrap());
        let file = ChainFile {
            archive: ArchiveEntry::Store(ArchiveRuleEntry::default()),
            ..sample_chain_file(&keys)
        };
        let text = toml::to_string(&file).unwrap();
        let read = |text: &str| toml::from_str::<ChainFile>(text).map_err(|e| e.to_string());
        assert_eq!(read(&text), Ok(file.clone()));

        for (written, without_unit) in [
            ("segment_bytes = \"64MiB\"", "segment_bytes = 67108864"),
            ("segment_age = \"1h\"", "segment_ms = 3600000"),
            ("max_batch_bytes = \"256KiB\"", "max_batch_bytes = 262144"),
        ] {
            assert!(text.contains(written), "{text}");
            assert_eq!(read(&text.replace(written, without_unit)), Ok(file.clone()));
        }

        assert!(
            read(&text.replace("256KiB", "4GiB"))
                .unwrap_err()
                .contains("4GiB is too large")
        );
        assert!(
            read(&text.replace("\"1h\"", "3600")).is_err(),
            "seconds would pass for milliseconds"
        );
    }

    #[test]
    fn validator_signatures_cover_sections() {
        let keys = [(); 4].map(|()| KeyFile::generate().unwrap());
        let directory = tempfile::tempdir().unwrap();
        let files = GenesisFiles::new(directory.path());
        let path = directory.path().join(CHAIN_FILE_NAME);
        let sections = serde_json::json!({ "ledger": { "restricted": 1 }, "council": { "permits": [keys[2].account().address()] } });
        let sections: Sections = serde_json::from_value(sections).unwrap();

        files
            .create_with(
                &ChainFile {
                    version: Genesis::version_for(2),
                    ..sample_chain_file(&keys)
                },
                &sections,
            )
            .unwrap();
        keys.iter()
            .for_each(|key| drop(files.add(key, "v:7600").unwrap()));

        assert_eq!(
            (files.load().unwrap().protocol(), files.sections().unwrap()),
            (2, sections)
        );

        let text = fs::read_to_string(&path).unwrap();
        for (changed, error) in [
            ("restricted = 0", "signature"),
            ("restricted = 1\n[other]", "line "),
        ] {
            fs::write(&path, text.replace("restricted = 1", changed)).unwrap();
            assert!(files.load().unwrap_err().to_string().contains(error));
        }
    }

    #[test]
    fn later_protocol_is_an_upgrade_of_protocol_3() {
        let keys = [(); 4].map(|()| KeyFile::generate().unwrap());
        // The last protocol in the range simulates a chain created by a future release.
        for protocol in 3..=wmall_ledger::NEWEST_PROTOCOL + 1 {
            let directory = tempfile::tempdir().unwrap();
            let files = GenesisFiles::new(directory.path());
            files
                .create(&ChainFile {
                    version: Genesis::version_for(protocol),
                    ..sample_chain_file(&keys)
                })
                .unwrap();
            keys.iter()
                .for_each(|key| drop(files.add(key, "v:7600").unwrap()));

            let genesis = files.load().unwrap();
            let sections = files.sections().unwrap();
            assert_eq!(genesis.protocol(), 3);
            assert!(sections.values().all(|section| section.is_empty()));

            let writes = launch(&genesis, &sections, &BTreeMap::new()).unwrap();
            let state =
                BTreeMap::from_iter(writes.into_iter().map(|(key, value)| (key, value.unwrap())));
            assert_eq!(
                wmall_ledger::Reader(&state).protocol(),
                Ok((protocol, None))
            );

            // A successor chain starts from existing state, and needs the same protocol upgrade
            // section. The validators' signatures cover that section, so nobody can remove it.
            assert!(launch(&genesis, &sections, &state).is_ok());
            assert_eq!(
                launch(&genesis, &Sections::new(), &state).is_ok(),
                protocol == 3
            );

            let path = directory.path().join(CHAIN_FILE_NAME);
            fs::write(
                &path,
                fs::read_to_string(&path)
                    .unwrap()
                    .replace("[modules.protocol", "#"),
            )
            .unwrap();
            assert_eq!(files.load().is_ok(), protocol == 3);
        }
    }

    #[test]
    fn chain_id_is_independent_of_signing_order() {
        let keys: Vec<KeyFile> = (0..4).map(|_| KeyFile::generate().unwrap()).collect();
        let directories = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
        let chains = directories.each_ref().map(|directory| {
            let files = GenesisFiles::new(directory.path());
            files.create(&sample_chain_file(&keys)).unwrap();
            files
        });

        for (i, key) in keys.iter().enumerate() {
            chains[0].add(key, &format!("v{i}:7600")).unwrap();
        }
        assert!(
            matches!(chains[1].load(), Err(GenesisError::Genesis(_))),
            "too few validators"
        );

        for (i, key) in keys.iter().enumerate().rev() {
            chains[1].add(key, &format!("v{i}:7600")).unwrap();
        }
        let [one, other] = chains.each_ref().map(|files| files.load().unwrap());
        assert_eq!(one.id(), other.id());

        assert!(
            chains[0].add(&keys[0], "elsewhere:1").is_err(),
            "a validator is added once"
        );

        // A successor has a different chain id, and cannot be expressed in format version 1.
        let predecessor = Predecessor {
            chain: one.id().0.0,
            checkpoint: [7; 32],
        };
        let next = Genesis {
            version: 2,
            predecessor: Some(predecessor),
            ..one.clone()
        };
        assert_eq!(
            wmall_ledger::decode::<Genesis>(&encode(&next)),
            Ok(next.clone())
        );
        assert!(next.id() != one.id() && next.state().is_ok());
        assert!(
            Genesis {
                version: 1,
                ..next.clone()
            }
            .state()
            .is_err()
        );

        let archived = Genesis {
            version: 3,
            archive: Some(ArchiveRule::default()),
            ..next
        };
        assert_eq!(
            wmall_ledger::decode::<Genesis>(&encode(&archived)),
            Ok(archived.clone())
        );
        assert!(archived.id() != one.id() && archived.state().is_ok());
        assert!(
            Genesis {
                version: 2,
                ..archived
            }
            .state()
            .is_err()
        );

        // A validator's signature is valid for only one `chain.toml`.
        let path = directories[0].path().join(CHAIN_FILE_NAME);
        let text = fs::read_to_string(&path)
            .unwrap()
            .replace("units = 5", "units = 6");
        fs::write(&path, text).unwrap();
        assert!(matches!(
            chains[0].load(),
            Err(GenesisError::File(FileError::Malformed { .. }))
        ));
    }
}
