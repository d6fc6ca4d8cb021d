//! `BENCH=publish` publishes and fetches a RocksDB database as a snapshot in `rs:4+2`, before and after a change of 1%.
//! The references are restic, rclone, and `tar` with `zstd`, each with MinIO.
//!
//! `WMALL_FILES` sets the number of files of the directory with which memory is measured.

use std::collections::HashMap;
use std::io::{BufWriter, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use wmall_proto::ids::to_hex;

use crate::machine;
use crate::memory::peak_memory_of;
use crate::peers::https::{ACCESS_KEY, TlsCertificateFiles, url};
use crate::peers::{minio, s3::BUCKET};
use crate::report::{Report, bytes_to_mib};
use crate::setup::Setup;
use crate::size::{env_or, sized};
use crate::store::gateway::start_cluster_with_gateway;

const VALUE_BYTES: u64 = 4096;

/// Runs shell commands in the benchmark's directory, with the settings of all programs.
struct Shell {
    directory: PathBuf,
    variables: Vec<(&'static str, String)>,
}

impl Shell {
    fn command(&self, line: &str) -> Command {
        let mut command = Command::new("bash");
        command.args(["-eo", "pipefail", "-c", line]);
        command.current_dir(&self.directory);
        command.envs(self.variables.clone());
        // rclone rejects this variable beside its own.
        command.env_remove("AWS_CA_BUNDLE");
        command
    }

    fn run(&self, line: &str) -> Result<Vec<u8>> {
        let output = self.command(line).output()?;
        let errors = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success(), "{line}: {errors}");
        Ok(output.stdout)
    }

    /// Returns the seconds from a cold start until everything is on disk, and the output.
    fn time(&self, line: &str) -> Result<(f64, Vec<u8>)> {
        machine::empty_page_cache()?;
        let started = Instant::now();
        let output = self.run(&format!("{line}; sync"))?;

        let seconds = started.elapsed().as_secs_f64();
        eprintln!("  {line}: {seconds:.1} s");
        Ok((seconds, output))
    }

    /// Returns the seconds of a `wmall snapshot` command, and a field of its result.
    fn time_snapshot(&self, arguments: &str, field: &str) -> Result<(f64, f64)> {
        let (seconds, output) = self.time(&format!("\"$WMALL\" -o json snapshot {arguments}"))?;
        let result: serde_json::Value = serde_json::from_slice(&output)?;
        Ok((
            seconds,
            result[field].as_f64().context("a field is missing")?,
        ))
    }

    /// Adds random values to the database, and replaces its checkpoint. Returns the bytes of the files that are new.
    fn grow_database(&self, first_key: u64, bytes: u64) -> Result<u64> {
        let before = file_sizes(&self.directory.join("checkpoint"));
        let load = "ldb --db=db --create_if_missing --compression_type=no --hex load --bulk_load --disable_wal";
        let mut loader = self.command(load).stdin(Stdio::piped()).spawn()?;

        let mut input = BufWriter::new(loader.stdin.take().context("ldb has no input")?);
        let mut value = vec![0; VALUE_BYTES as usize];
        for key in first_key..first_key + bytes / VALUE_BYTES {
            let mut hasher = blake3::Hasher::new();
            hasher
                .update(&key.to_le_bytes())
                .finalize_xof()
                .fill(&mut value);
            writeln!(
                input,
                "0x{key:016x} ==> 0x{}",
                data_encoding::HEXUPPER.encode(&value)
            )?;
        }
        drop(input.into_inner()?);
        ensure!(loader.wait()?.success(), "ldb failed");

        self.run("rm -rf checkpoint; ldb --db=db checkpoint --checkpoint_dir=checkpoint")?;
        let after = file_sizes(&self.directory.join("checkpoint"));
        let new = after
            .iter()
            .filter(|(path, size)| before.get(*path) != Some(size));
        Ok(new.map(|(_, size)| size).sum())
    }
}

fn file_sizes(directory: &Path) -> HashMap<PathBuf, u64> {
    let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
    let size_of = |entry: std::fs::DirEntry| Some((entry.path(), entry.metadata().ok()?.len()));
    entries.filter_map(size_of).collect()
}

fn add_times(report: &mut Report, what: &str, own: f64, reference: (&str, f64), wanted: f64) {
    let (name, seconds) = reference;
    let reference = format!("{name}: {seconds:.1} s");
    report.add_comparison_row(
        what,
        format!("{own:.1} s"),
        reference,
        seconds / own,
        wanted,
    );
}

fn compare_with_peers(shell: &Shell, report: &mut Report) -> Result<()> {
    let bytes = sized(4 << 30, 64 << 20);
    let publish = format!("publish checkpoint {BUCKET}/db");
    let fetch = format!("fetch {BUCKET}/db -O copy");
    shell.grow_database(0, bytes)?;
    shell.run("restic init")?;

    let rclone_up = format!("rclone copy checkpoint minio:{BUCKET}/rclone");
    let rclone_down = format!("rclone copy minio:{BUCKET}/rclone other");
    for (what, arguments, restic, rclone) in [
        (
            "first publication",
            &publish,
            "restic backup checkpoint",
            &rclone_up,
        ),
        (
            "first fetch",
            &fetch,
            "restic restore latest --target other",
            &rclone_down,
        ),
    ] {
        let (own, _) = shell.time_snapshot(arguments, "bytes")?;
        let restic = ("restic", shell.time(restic)?.0);
        shell.run("rm -rf other")?;
        let rclone = ("rclone", shell.time(rclone)?.0);
        shell.run("rm -rf other")?;
        add_times(
            report,
            what,
            own,
            if restic.1 < rclone.1 { restic } else { rclone },
            1.0,
        );
    }

    let changed = shell.grow_database(bytes / VALUE_BYTES, bytes / 100)? as f64;
    let pack = format!("tar -c checkpoint | zstd -T0 | rclone rcat minio:{BUCKET}/db.tar.zst");
    let unpack =
        format!("mkdir other; rclone cat minio:{BUCKET}/db.tar.zst | zstd -d | tar -x -C other");
    for (what, arguments, field, tar) in [
        ("second publication", &publish, "sent_bytes", &pack),
        ("update of a copy", &fetch, "fetched_bytes", &unpack),
    ] {
        let (own, moved) = shell.time_snapshot(arguments, field)?;
        add_times(
            report,
            what,
            own,
            ("tar and zstd", shell.time(tar)?.0),
            10.0,
        );
        let what = format!("{what}: bytes, in percent of the changed files");
        report.add_row_with_maximum(&what, 100.0 * moved / changed, 120.0, "%");
    }

    shell.run("diff -r -x .wmall-snapshot checkpoint copy; ldb --db=copy checkconsistency")?;
    shell.run("rm -rf other copy checkpoint db").map(drop)
}

fn measure_memory(shell: &Shell, report: &mut Report) -> Result<()> {
    let count = env_or("WMALL_FILES", sized(1_000_000, 2000));
    for number in 0..count {
        let directory = shell.directory.join(format!("many/{}", number / 1000));
        std::fs::create_dir_all(&directory)?;
        let hash = blake3::hash(&number.to_le_bytes());
        std::fs::write(directory.join(to_hex(hash.as_bytes())), hash.as_bytes())?;
    }

    let publish = format!("publish many {BUCKET}/many");
    let fetch = format!("fetch {BUCKET}/many -O copy");
    for (what, arguments) in [
        ("first publication", &publish),
        ("second publication", &publish),
        ("first fetch", &fetch),
        ("second fetch", &fetch),
    ] {
        let line = format!("exec \"$WMALL\" snapshot {arguments}");
        let (peak, _) = peak_memory_of(&mut shell.command(&line))?;
        let what = format!("memory with {count} files: {what}");
        report.add_row_with_maximum(&what, bytes_to_mib(peak), 512.0, "MiB");
    }
    Ok(())
}

pub(crate) fn run(setup: &Setup, report: &mut Report) -> Result<()> {
    let directory = setup.directory.canonicalize()?;
    let https = TlsCertificateFiles::create(&directory.join("tls"))?;
    let (_minio, port) = minio::start_cluster(&directory, &https)?;
    setup.runtime.block_on(https.create_bucket(port))?;

    let net = directory.join("net");
    let starting = start_cluster_with_gateway(&net, &setup.binary, "rs:4+2".parse()?);
    let devnet = setup.runtime.block_on(starting)?;

    let text = |path: &Path| path.display().to_string();
    let variables = vec![
        ("WMALL", text(&setup.binary.canonicalize()?)),
        ("WMALL_CONFIG", text(&net.join("client.toml"))),
        ("XDG_CACHE_HOME", text(&directory.join("cache"))),
        ("SSL_CERT_FILE", text(&https.certificate)),
        ("AWS_ACCESS_KEY_ID", ACCESS_KEY.0.into()),
        ("AWS_SECRET_ACCESS_KEY", ACCESS_KEY.1.into()),
        (
            "RESTIC_REPOSITORY",
            format!("s3:{}/{BUCKET}/restic", url(port)),
        ),
        ("RESTIC_PASSWORD", "bench".into()),
        ("RCLONE_CONFIG_MINIO_TYPE", "s3".into()),
        ("RCLONE_CONFIG_MINIO_PROVIDER", "Minio".into()),
        ("RCLONE_CONFIG_MINIO_ENV_AUTH", "true".into()),
        ("RCLONE_CONFIG_MINIO_ENDPOINT", url(port)),
        ("NO_PROXY", "*".into()),
    ];
    let shell = Shell {
        directory,
        variables,
    };

    let measured = compare_with_peers(&shell, report).and_then(|()| measure_memory(&shell, report));
    devnet.down()?;
    measured
}
