//! Compares the transaction rate of validators whose keys are in SoftHSM with the rate when the same keys
//! are in files. `make bench` sets the variables through which the validators find the token and its PIN.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use wmall_chain_api::{Hex, KeyFile};
use wmall_devnet::Devnet;

use crate::ledger::{
    ACCOUNTS, RECORD_BYTES, TransactionWorkload, chain_id_of, run_record_workload,
};
use crate::report::Report;
use crate::{env_or, median};

const SOFTHSM_MODULE: &str = "/usr/lib/softhsm/libsofthsm2.so";
const PIN: &str = "4711";
const ROUNDS: usize = 3;

fn softhsm(arguments: &[&str]) -> Result<()> {
    let output = Command::new("softhsm2-util")
        .args(arguments)
        .args(["--pin", PIN])
        .output()
        .context("softhsm2-util is missing; install softhsm2")?;
    ensure!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(())
}

/// Creates an empty token, and the files that the variables name.
fn create_token() -> Result<()> {
    let variable = |name| std::env::var(name).context("run this benchmark with `make bench`");
    let settings = PathBuf::from(variable("SOFTHSM2_CONF")?);
    let tokens = settings.with_file_name("tokens");

    let _ = std::fs::remove_dir_all(&tokens);
    std::fs::create_dir_all(&tokens)?;
    std::fs::write(
        &settings,
        format!("directories.tokendir = {}\n", tokens.display()),
    )?;
    std::fs::write(variable("WMALL_KEY_PASSPHRASE_FILE")?, PIN)?;
    softhsm(&[
        "--init-token",
        "--free",
        "--label",
        "bench",
        "--so-pin",
        PIN,
    ])
}

/// Copies a key into the token. Returns the text of its key file, and of the file that stands in for it.
fn import_key(file: &Path) -> Result<[String; 2]> {
    let key = KeyFile::load(file)?;
    let public = Hex(key.public()).to_string();
    let sealed = file.with_extension("pem");
    key.seal(&sealed, PIN)?;

    let sealed = sealed.to_string_lossy();
    softhsm(&[
        "--import",
        &sealed,
        "--file-pin",
        PIN,
        "--token",
        "bench",
        "--label",
        "key",
        "--id",
        &public,
    ])?;

    let reference = format!(
        "wmall pkcs11 key v1\npublic_key = '{public}'\nid = '{public}'\n[token]\nmodule = '{SOFTHSM_MODULE}'\nlabel = 'bench'\n"
    );
    Ok([std::fs::read_to_string(file)?, reference])
}

pub(crate) async fn run(devnet: &mut Devnet, report: &mut Report) -> Result<()> {
    create_token()?;
    let mut validators = Vec::new();
    for number in 1..=env_or("WMALL_VALIDATORS", 4) {
        let name = format!("validator-{number}");
        let file = devnet.layout().node(&name.parse()?).join("validator.key");
        validators.push((name, import_key(&file)?, file));
    }

    let chain = chain_id_of(devnet)?;
    let workload = TransactionWorkload {
        accounts: ACCOUNTS,
        count: env_or("WMALL_TRANSACTIONS", 40_000) as usize,
        bytes: RECORD_BYTES,
    };

    // The two kinds of key take turns, because the machine's speed drifts and the state grows.
    let mut rates = [Vec::new(), Vec::new()];
    for kind in [0, 1].repeat(ROUNDS) {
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

    let [in_files, in_token] = rates.map(median);
    report.add_comparison_row(
        "signed records of 512 B, with the validators' keys in SoftHSM",
        format!("{in_token:.0}/s"),
        format!("in files: {in_files:.0}/s"),
        in_token / in_files,
        0.9,
    );
    Ok(())
}
