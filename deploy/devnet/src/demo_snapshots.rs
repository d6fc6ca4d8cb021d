//! The demo's snapshots: publishes a directory twice, and updates a copy of it by URL.

use std::fs;
use std::path::Path;

use tokio::process::Command;
use wmall_proto::BucketName;

use crate::blocks;
use crate::demo_output::Say;
use crate::error::{DevnetError, io_error_at, node_error};

/// The seed and the size of each table of the sample database. The last one is added on the second day.
const TABLES: [(u64, u64); 4] = [
    (11, 4_000_000),
    (12, 4_000_000),
    (13, 4_000_000),
    (14, 120_000),
];

/// Runs `wmall snapshot` in `directory`, and repeats what it prints.
async fn run_snapshot_command(
    binary: &Path,
    directory: &Path,
    arguments: &str,
    say: Say<'_>,
) -> Result<(), DevnetError> {
    let program = std::path::absolute(binary).map_err(io_error_at(binary))?;
    let mut command = Command::new(program);
    command.args(["--config", "client.toml", "snapshot"]);
    command.args(arguments.split(' ')).current_dir(directory);
    command.env("CACHE_DIRECTORY", "cache").env("NO_PROXY", "*");
    let output = command.output().await.map_err(io_error_at(binary))?;

    let notices = String::from_utf8_lossy(&output.stderr);
    if !output.status.success() {
        return Err(node_error(format!("wmall snapshot {arguments}: {notices}")));
    }
    say(&format!("   wmall snapshot {arguments}"));
    say(&format!(
        "     {}",
        notices.lines().last().unwrap_or_default()
    ));
    Ok(())
}

/// `directory` is the devnet's, and `bucket` is public at `gateway_url`.
pub(crate) async fn run(
    binary: &Path,
    directory: &Path,
    bucket: &BucketName,
    gateway_url: &str,
    say: Say<'_>,
) -> Result<(), DevnetError> {
    let database = directory.join("database");
    fs::create_dir(&database).map_err(io_error_at(&database))?;

    for (day, tables) in [(1, &TABLES[..3]), (2, &TABLES[3..])] {
        for &(seed, size) in tables {
            let path = database.join(format!("{seed}.blk"));
            let mut content = Vec::new();
            blocks::write_file(&mut content, seed, size).map_err(io_error_at(&path))?;
            fs::write(&path, content).map_err(io_error_at(&path))?;
        }

        let publish = format!("publish database {bucket}/database --label day={day}");
        run_snapshot_command(binary, directory, &publish, say).await?;
        let fetch = format!("fetch {gateway_url}/{bucket}/database -O copy");
        run_snapshot_command(binary, directory, &fetch, say).await?;
    }

    let verify = format!("verify {bucket}/database copy");
    run_snapshot_command(binary, directory, &verify, say).await?;
    for name in ["database", "copy", "cache"] {
        let _ = fs::remove_dir_all(directory.join(name));
    }
    Ok(())
}
