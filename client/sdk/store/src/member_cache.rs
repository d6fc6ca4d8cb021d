//! Remembers the metadata nodes in the identity directory once they differ from the configured ones, so that no client's
//! configuration needs an edit when they are added or replaced.

use std::collections::BTreeSet;
use std::io::Write;
use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};

use wmall_base::OutFile;
use wmall_proto::ids::to_hex;
use wmall_proto::{ChunkId, MetadataAddress, NodeName};

use crate::config::ClientConfig;

pub(crate) struct MemberCache {
    /// Has one `NAME=HOST:PORT` per line. Its name depends on the configured list, so a changed list takes effect.
    file: PathBuf,
    configured: BTreeSet<NodeName>,
    saved: Mutex<Vec<MetadataAddress>>,
}

fn to_lines(members: &[MetadataAddress]) -> String {
    String::from_iter(members.iter().map(|member| member.to_string() + "\n"))
}

fn names_of(members: &[MetadataAddress]) -> BTreeSet<NodeName> {
    members.iter().map(|member| member.name.clone()).collect()
}

impl MemberCache {
    pub(crate) fn load(config: &ClientConfig) -> Self {
        let hash = ChunkId::of(to_lines(&config.metadata).as_bytes());
        let file = config
            .identity_dir
            .join(format!("members-{}", to_hex(&hash.0[..4])));
        let text = std::fs::read_to_string(&file).unwrap_or_default();

        Self {
            file,
            configured: names_of(&config.metadata),
            saved: Mutex::new(text.lines().filter_map(|line| line.parse().ok()).collect()),
        }
    }

    pub(crate) fn members(&self) -> Vec<MetadataAddress> {
        self.saved
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }

    /// Saves the cluster's current members if necessary. Returns whether the file lists them.
    pub(crate) fn update(&self, members: &[MetadataAddress]) -> bool {
        let mut saved = self.saved.lock().unwrap_or_else(PoisonError::into_inner);
        if members.is_empty() || saved.is_empty() && names_of(members) == self.configured {
            return false;
        }

        if *saved != members {
            let written = OutFile::create(&self.file).and_then(|mut out| {
                out.file().write_all(to_lines(members).as_bytes())?;
                out.publish()
            });
            if written.is_err() {
                return false;
            }
            *saved = members.to_vec();
        }
        true
    }
}
