//! Saves the latest cluster map in each disk's directory. From it a starting node immediately knows the
//! revoked certificates, and a cluster that has lost its metadata can recover its pools, replica sets and
//! disks.
//!
//! The file is only a cache: the metadata nodes' map takes precedence, and a missing or damaged file is
//! ignored.

use std::fs;
use std::path::Path;

use wmall_proto::ids::ClusterId;
use wmall_proto::{Topology, codec};
use wmall_runtime::folder::write_durably;

const MAP_FILE_NAME: &str = "map";
/// Names of the map file and of the temporary file that an interrupted write leaves behind.
pub(crate) const MAP_AND_TEMPORARY_FILE_NAMES: [&str; 2] = [MAP_FILE_NAME, "map.new"];
const MAGIC: &[u8; 8] = b"WMALLMAP";
const MAP_FILE_VERSION: u8 = 3;
const FIRST_RELEASE_MAP_FILE_VERSION: u8 = 2;

/// Returns whether the first release wrote the map file in this directory.
pub(crate) fn is_first_release_map_file(directory: &Path) -> bool {
    let bytes = std::fs::read(directory.join(MAP_FILE_NAME)).unwrap_or_default();
    bytes.strip_prefix(MAGIC).and_then(<[u8]>::first) == Some(&FIRST_RELEASE_MAP_FILE_VERSION)
}

/// Header size in bytes: magic, version, zero padding and cluster id.
const HEADER_BYTES: usize = 32;

/// Durably replaces the map file in a disk's directory.
pub(crate) fn save(directory: &Path, cluster: ClusterId, map: &Topology) -> std::io::Result<()> {
    let mut bytes = MAGIC.to_vec();
    bytes.extend_from_slice(&[MAP_FILE_VERSION, 0, 0, 0, 0, 0, 0, 0]);
    bytes.extend_from_slice(&cluster.0);
    bytes.extend_from_slice(&codec::encode(map));

    let check = wmall_proto::ChunkId::of(&bytes);
    bytes.extend_from_slice(&check.0);
    write_durably(directory, MAP_FILE_NAME, &bytes, 0o644)
}

/// Returns the newest valid map in these directories, if there is one.
pub(crate) fn load_newest<'a>(
    directories: impl Iterator<Item = &'a Path>,
    cluster: ClusterId,
) -> Option<Topology> {
    directories
        .filter_map(|directory| load(directory, cluster))
        .max_by_key(|map| map.version)
}

fn load(folder: &Path, cluster: ClusterId) -> Option<Topology> {
    let bytes = fs::read(folder.join(MAP_FILE_NAME)).ok()?;
    let (body, check) = bytes.split_last_chunk::<32>()?;
    let head = body.get(..HEADER_BYTES)?;

    let is_header_valid =
        head.starts_with(MAGIC) && head[8] == MAP_FILE_VERSION && head[16..] == cluster.0;
    let is_intact = wmall_proto::ChunkId::of(body).0 == *check;
    if !is_header_valid || !is_intact {
        tracing::warn!(name: "the_copy_of_the_map_is_of_no_use", folder = %folder.display(), "ignoring a saved cluster map that is damaged, has another format version or belongs to \
             another cluster");
        return None;
    }

    codec::decode(&body[HEADER_BYTES..]).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn newest_valid_map_of_this_cluster_is_loaded() {
        let a = tempfile::tempdir().unwrap();
        let b = tempfile::tempdir().unwrap();
        let directories = || [a.path(), b.path()].into_iter();
        let cluster = ClusterId([7; 16]);
        let map = |version| Topology {
            version,
            ..Topology::empty()
        };
        assert_eq!(load_newest(directories(), cluster), None);

        save(a.path(), cluster, &map(5)).unwrap();
        save(b.path(), cluster, &map(6)).unwrap();
        assert_eq!(load_newest(directories(), cluster), Some(map(6)));
        assert_eq!(
            load_newest(directories(), ClusterId([8; 16])),
            None,
            "another cluster's"
        );

        let path = b.path().join(MAP_FILE_NAME);
        let good = fs::read(&path).unwrap();
        for at in 0..good.len() {
            let mut bad = good.clone();
            bad[at] ^= 1;
            fs::write(&path, bad).unwrap();
            assert_eq!(
                load_newest(directories(), cluster),
                Some(map(5)),
                "byte {at}"
            );
        }
    }
}
