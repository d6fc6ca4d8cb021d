//! Measures what the metadata's backup on the data nodes costs small puts, and compares a restore from it with a restore
//! from a snapshot file. `WMALL_FILES=n` sets the number of restored objects.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use wmall_devnet::Devnet;

use super::{growth, small};
use crate::report::{Report, median};
use crate::setup::Setup;
use crate::size::{env_or, runs, sized};

/// How long the leader gets to begin or complete its backups.
const SHIPPING_TIME: Duration = Duration::from_secs(10);

pub(crate) fn run(setup: &Setup, report: &mut Report) -> Result<()> {
    let mut rates = [Vec::new(), Vec::new()];
    for round in 0..runs() {
        for has_backup in [round % 2 == 0, round % 2 == 1] {
            let measure = async |devnet: &mut Devnet| {
                rates[usize::from(has_backup)].push(measure_put_rate(devnet, has_backup).await?);
                Ok(())
            };
            setup.on_devnet(|_| (), measure)?;
            fs::remove_dir_all(setup.directory.join("net")).ok();
        }
    }

    eprintln!("puts per second without and with the backup: {rates:.0?}");
    let [without, with] = rates.map(median);
    report.add_comparison_row(
        "put of 16 KiB, 32 clients, with and without the backup",
        format!("{with:.0}/s"),
        format!("{without:.0}/s"),
        with / without,
        0.95,
    );

    setup.on_devnet(
        |options| {
            options.metadata = 1;
            options.data = 3;
        },
        async |devnet| compare_restores(setup, devnet, report).await,
    )
}

async fn measure_put_rate(devnet: &Devnet, has_backup: bool) -> Result<f64> {
    // No setting turns the backup off, but a data node cannot store it while a file has its directory's name.
    for node in fs::read_dir(devnet.layout().root().join("nodes"))? {
        let disk = node?.path().join("disk-1");
        while !has_backup && disk.exists() && fs::write(disk.join("backups"), "").is_err() {
            fs::remove_dir_all(disk.join("backups")).ok();
        }
    }

    let clients = small::create_bucket_and_clients(devnet, "small").await?;
    let files = 5 * small::file_count();
    small::time_calls(&clients, "warm", files / 5, files, small::put).await?;
    let puts = small::time_calls(&clients, "file", files, files, small::put).await?;
    Ok(puts.per_second)
}

/// Runs `wmall` in a directory, and returns the seconds that it took.
fn time_command(setup: &Setup, directory: &Path, line: &str) -> Result<f64> {
    let started = Instant::now();
    let mut command = Command::new(&setup.binary);
    command.args(line.split(' ')).current_dir(directory);
    ensure!(
        command.stdout(Stdio::null()).status()?.success(),
        "`wmall {line}` failed"
    );
    Ok(started.elapsed().as_secs_f64())
}

async fn compare_restores(setup: &Setup, devnet: &mut Devnet, report: &mut Report) -> Result<()> {
    let count = env_or("WMALL_FILES", sized(1_000_000, 2000));
    let store = devnet.connect().await?;
    store
        .create_bucket(growth::BUCKET.parse()?, None, Default::default())
        .await?;
    growth::measure_put_rate(devnet, 0..count).await?;

    let root = devnet.layout().root().to_path_buf();
    time_command(
        setup,
        &root,
        "--config client.toml meta snapshot save local.snap",
    )?;
    tokio::time::sleep(SHIPPING_TIME).await;
    devnet.kill("metadata-1")?;

    let commands = [
        "--config nodes/metadata-1/metadata-node.toml meta snapshot restore local.snap",
        "meta restore --dir .",
    ];
    let mut seconds = [Vec::new(), Vec::new()];
    for _ in 0..runs().min(3) {
        for (command, times) in commands.iter().zip(&mut seconds) {
            fs::remove_dir_all(root.join("nodes/metadata-1/data"))?;
            times.push(time_command(setup, &root, command)?);
        }
    }

    let [local, remote] = seconds.map(median);
    let what =
        format!("restore of {count} objects: {remote:.1} s against {local:.1} s from a file");
    report.add_row_with_maximum(&what, remote / local, 2.0, "×");
    Ok(())
}
