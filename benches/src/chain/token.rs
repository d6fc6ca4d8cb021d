//! Compares the transaction rate of validators whose keys are in SoftHSM, or in a slow token, with the rate when the same
//! keys are in files. `make bench` sets the variables through which the validators find the token and its PIN.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};
use wmall_devnet::Devnet;
use wmall_tests::softhsm::{MODULE, SoftToken};

use crate::chain::ledger::{
    RECORD_BYTES, TransactionWorkload, chain_id_of, run_record_workload, sender_count,
};
use crate::report::{Report, median};
use crate::setup::Setup;
use crate::size::{env_or, runs, sized};

const SLOW_SIGNATURE: Duration = Duration::from_millis(100);

pub(crate) fn run(setup: &Setup, report: &mut Report) -> Result<()> {
    setup.on_devnet(super::ledger::with_validators, async |devnet| {
        measure(devnet, report).await
    })
}

async fn measure(devnet: &mut Devnet, report: &mut Report) -> Result<()> {
    let directory = std::env::var("CREDENTIALS_DIRECTORY");
    let directory = directory.context("run this benchmark with `make bench`")?;
    let token = SoftToken::create(Path::new(&directory));
    let slow_module = token.build_hardware_double(SLOW_SIGNATURE);

    let mut validators = Vec::new();
    for number in 1..=env_or("WMALL_VALIDATORS", 4) {
        let name = format!("validator-{number}");
        let file = devnet.layout().node(&name.parse()?).join("validator.key");
        let in_token = token.import(&file);
        let in_slow_token = in_token.replace(MODULE, &slow_module.to_string_lossy());
        let texts = [std::fs::read_to_string(&file)?, in_token, in_slow_token];
        validators.push((name, texts, file));
    }

    let chain = chain_id_of(devnet)?;
    let workload = TransactionWorkload {
        accounts: sender_count(),
        count: env_or("WMALL_TRANSACTIONS", sized(40_000, 2000)) as usize,
        bytes: RECORD_BYTES,
    };

    // The kinds of key take turns, because the machine's speed drifts and the state grows.
    let mut rates = [Vec::new(), Vec::new(), Vec::new()];
    for kind in [0, 1, 2].repeat(runs()) {
        for (name, texts, file) in &validators {
            devnet.stop(name)?;
            std::fs::write(file, &texts[kind])?;
            devnet.start(name, false).await?;
        }

        let warm_up = TransactionWorkload {
            count: workload.count / 20,
            ..workload
        };
        run_record_workload(devnet, &chain, warm_up).await?;
        rates[kind].push(run_record_workload(devnet, &chain, workload).await?.rate);
    }

    let [in_files, in_token, in_slow_token] = rates.map(median);
    report.add_comparison_row(
        "signed records of 512 B, with the validators' keys in SoftHSM",
        format!("{in_token:.0}/s"),
        format!("in files: {in_files:.0}/s"),
        in_token / in_files,
        0.9,
    );
    report.add_comparison_row(
        "the same, with 100 ms per signature",
        format!("{in_slow_token:.0}/s"),
        format!("in files: {in_files:.0}/s"),
        in_slow_token / in_files,
        0.8,
    );
    Ok(())
}
