//! `BENCH=sync`: how the time and memory of `wmall sync` grow from 10,000 files of 2 KiB to 100,000.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::Result;
use wmall_devnet::Devnet;

use crate::memory::run_with_peak_memory;
use crate::report::Report;
use crate::small::generate_file_content;

const FILE_COUNTS: [usize; 2] = [10_000, 100_000];
const FILE_BYTES: usize = 2 << 10;

pub(crate) fn run(
    devnet: &Devnet,
    directory: &Path,
    binary: &Path,
    report: &mut Report,
) -> Result<()> {
    let config = devnet.layout().client().display().to_string();
    let wmall = |args: &[&str]| {
        let begun = Instant::now();
        let (memory, _) =
            run_with_peak_memory(binary, &[&["--config", &config, "-q"], args].concat())?;
        anyhow::Ok((begun.elapsed().as_secs_f64(), memory))
    };
    wmall(&["bucket", "create", "sync"])?;

    let mut seconds = Vec::new();
    let mut peak = 0;
    for count in FILE_COUNTS {
        let source = directory.join(format!("source-{count}"));
        let remote = format!("sync/{count}/");
        std::fs::create_dir(&source)?;
        for n in 0..count {
            std::fs::write(
                source.join(format!("{n:08}.block")),
                &generate_file_content(&format!("{count}/{n}"))[..FILE_BYTES],
            )?;
        }

        // Let the files settle and reach the disk, so that neither is measured.
        rustix::fs::syncfs(std::fs::File::open(&source)?)?;
        std::thread::sleep(Duration::from_secs(1));

        let source = source.canonicalize()?.display().to_string();
        let copy = directory.canonicalize()?.join(format!("copy-{count}"));
        let copy = copy.display().to_string();
        let passes = [
            wmall(&["sync", &source, &remote])?,
            wmall(&["sync", &source, &remote])?,
            wmall(&["sync", &remote, &copy])?,
        ];
        peak = passes
            .iter()
            .map(|(_, memory)| *memory)
            .fold(peak, u64::max);
        seconds.push(passes.map(|(seconds, _)| seconds));
    }

    for (i, pass) in ["upload", "without changes", "download"]
        .into_iter()
        .enumerate()
    {
        let few = seconds[0][i];
        let many = seconds[1][i];
        report.add_row_with_maximum(
            &format!("sync, {pass}: 100,000 files ({many:.1} s) against 10,000 ({few:.2} s)"),
            many / few,
            12.0,
            "times",
        );
    }
    report.add_row_with_maximum(
        "peak memory of `wmall sync`",
        crate::bytes_to_mib(peak),
        256.0,
        "MiB",
    );
    Ok(())
}
