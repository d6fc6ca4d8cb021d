//! Fixtures written by earlier releases. See `tests/releases/README.md`.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use wmall_transport::{Identity, Issuer, create_authority};

use crate::{Cluster, repository_root};

/// This constant and the next four are the Git commits from which earlier releases are built.
pub const FORMAT_1_COMMIT: &str = "2de30fd";
pub const FORMAT_2_COMMIT: &str = "11ddd0a";
pub const V0_2_0_COMMIT: &str = "929e7272";
pub const V0_3_0_COMMIT: &str = "90a1761a";
pub const V0_4_0_COMMIT: &str = "20841479";

/// Builds a release with `tests/older.sh` if necessary, and returns its directory. Reports the test as skipped if the
/// checkout has no history.
pub fn built_release(commit: &str) -> Option<PathBuf> {
    let output = Command::new(repository_root().join("tests/older.sh"))
        .arg(commit)
        .output()
        .unwrap();
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{errors}");

    let directory = String::from_utf8(output.stdout).unwrap();
    crate::skip::unless(!directory.is_empty(), &errors).then(|| directory.trim().into())
}

/// Returns the directory that holds an earlier release's binary, or `None` if `tests/older.sh` has
/// not built it yet. The test tier `test-all` runs that script.
pub fn cached_release(commit: &str) -> Option<PathBuf> {
    let home = std::env::var_os("CARGO_HOME")
        .map(PathBuf::from)
        .or_else(|| Some(std::env::home_dir()?.join(".cargo")))?;
    let directory = home.join("wmall/releases").join(commit);
    directory.join("wmall").exists().then_some(directory)
}

/// Returns the path of a file in `tests/releases/`.
pub fn release_file(name: &str) -> PathBuf {
    repository_root().join("tests/releases").join(name)
}

/// Unpacks the stopped cluster of a release, such as `format_2`, into a directory.
pub fn unpack(release: &str, into: &Path) {
    let is_archive = |path: &PathBuf| path.file_stem().unwrap() == "cluster.tar";
    let archive = files_below(&release_file(release))
        .into_iter()
        .find(is_archive)
        .unwrap();

    assert!(
        Command::new("tar")
            .arg("-C")
            .arg(into)
            .arg("-xf")
            .arg(archive)
            .status()
            .unwrap()
            .success()
    );
}

/// Returns all files below a directory, sorted.
pub fn files_below(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory)
        .unwrap()
        .map(|entry| entry.unwrap().path());
    let mut files: Vec<_> = entries
        .flat_map(|path| {
            if path.is_dir() {
                files_below(&path)
            } else {
                vec![path]
            }
        })
        .collect();
    files.sort();
    files
}

/// Replaces the cluster CA and every certificate below `root`, so that the fixture never expires. Roles and
/// names are taken from the old identities.
fn reissue_certificates(root: &Path) {
    let cluster = Identity::load(&root.join("net/identities/admin"))
        .unwrap()
        .cluster();

    let authority = root.join("net/ca");
    for key in files_below(&authority)
        .iter()
        .filter(|path| path.extension().is_some_and(|end| end == "key"))
    {
        fs::remove_file(key).unwrap();
    }
    let issuer = create_authority(&authority, cluster).unwrap();

    for certificate in files_below(root)
        .iter()
        .filter(|path| path.ends_with("cert.pem"))
    {
        let directory = certificate.parent().unwrap();
        let old = Identity::load(directory).unwrap();
        old.check_key().unwrap();

        issuer
            .issue(
                directory,
                old.peer().role,
                &old.peer().node,
                Duration::from_secs(30 * 86_400),
            )
            .unwrap();
        if Issuer::exists(directory) {
            let (certificate, key) = issuer.to_pem();
            Issuer::save(directory, &certificate, &key).unwrap();
        }
    }
}

/// A running copy of a release's cluster.
pub struct RestoredCluster {
    /// The running cluster.
    pub cluster: Cluster,
    /// File lock that allows one copy per machine at a time, because the cluster's ports are fixed.
    _ports: File,
}

impl RestoredCluster {
    /// Starts the stopped cluster of a release with the binary under test.
    pub fn start(release: &str) -> Self {
        let _ports = File::open(release_file(release)).unwrap();
        _ports.lock().unwrap();

        let cluster = Cluster {
            dir: tempfile::tempdir().unwrap(),
            observer: Default::default(),
            node_environment: Vec::new(),
        };
        unpack(release, cluster.dir.path());
        reissue_certificates(cluster.dir.path());

        cluster
            .nodes()
            .iter()
            .for_each(|node| cluster.control_node("start", node, &[]));
        Self { cluster, _ports }
    }
}
