//! The chain part of the demo: a chain that archives its blocks in the storage cluster.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use wmall_chain_api::{KeyFile, StatusView};
use wmall_chain_runtime::records::Record;
use wmall_client::ChainClient;
use wmall_ledger::{CertifiedCheckpoint, LightClient};

use wmall_rbft::Zip215;

use crate::cluster::Devnet;
use crate::demo_output::Say;
use crate::error::{DevnetError, node_error};
use crate::plan::UpOptions;

/// Blocks per archive segment. A validator that lags by this many blocks fetches them from the archive.
const BLOCKS_PER_ARCHIVE_SEGMENT: u64 = 20;
/// Timeout for each step of the demo.
const STEP_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Maximum total size of the files written to the chain, which keeps the demo short.
const MAX_INGEST_BYTES: u64 = 12 << 20;

/// Starts the demo's cluster with a chain and two merchants, in a consortium's settings.
pub(crate) async fn start_cluster(
    directory: &Path,
    binary: &Path,
    mut options: UpOptions,
) -> Result<Devnet, DevnetError> {
    options.validators = 4;
    options.settings.segment_blocks = BLOCKS_PER_ARCHIVE_SEGMENT;
    options.settings.merchants = 2;

    Devnet::up_production(directory, binary, &options).await
}

/// Polls the validators until any validator's status satisfies `fits`, and returns that status.
/// `what` names the awaited event in the timeout error.
async fn wait_for(
    chain: &ChainClient,
    what: &str,
    fits: impl Fn(&StatusView) -> bool,
) -> Result<StatusView, DevnetError> {
    let deadline = Instant::now() + STEP_TIMEOUT;
    loop {
        let all = chain.statuses().await;
        if let Some(found) = all
            .into_iter()
            .filter_map(|(_, status)| status.ok())
            .find(|status| fits(status))
        {
            return Ok(found);
        }

        if Instant::now() >= deadline {
            return Err(node_error(format!(
                "timed out after {} s waiting for {what}",
                STEP_TIMEOUT.as_secs()
            )));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Runs the chain part of the demo: writes files to the chain, kills the primary, wipes it and restores it
/// from the archive, then verifies a block with a light client.
pub(crate) async fn run_steps(
    devnet: &mut Devnet,
    files: &[PathBuf],
    say: Say<'_>,
) -> Result<(), DevnetError> {
    let chain = super::merchants::connect(devnet.layout())?;
    let key = KeyFile::load(&devnet.layout().key("operator")).map_err(node_error)?;

    say(
        "9. Writing the files to the ledger. Four validators agree on blocks and archive them in the \
         cluster:",
    );
    let last = write_files_to_chain(&chain, &key, files, say).await?;
    let status = wait_for(&chain, "the blocks to be archived", |s| {
        s.persisted_height >= last
    })
    .await?;

    let StatusView {
        height,
        persisted_height,
        view,
        validators,
        ..
    } = status;
    say(&format!(
        "   the ledger is at block {height}; blocks up to {persisted_height} are archived"
    ));

    let primary = |s: &StatusView| s.seat.map(u64::from) == Some(view % validators);
    let name = wait_for(&chain, "the primary validator to respond", primary)
        .await?
        .name;
    say(&format!(
        "10. Killing the primary (leading) validator, {name}, with SIGKILL. Another validator takes over:"
    ));
    devnet.kill(&name)?;

    let begun = Instant::now();
    let body = Record {
        topic: "demo".into(),
        data: b"still here".to_vec(),
    }
    .body();
    let height = chain
        .act(&key, body)
        .await
        .map_err(node_error)?
        .header
        .sequence
        .0;

    let now = wait_for(&chain, "a new primary to take over", |s| s.view > view)
        .await?
        .view;
    let ms = begun.elapsed().as_millis();
    say(&format!(
        "   a new primary took over (view {now}); the next transaction was final in block {height} after \
         {ms} ms"
    ));

    say(
        "11. Restarting the killed validator with only its key. It recovers from the archive and its \
         peers:",
    );
    let begun = Instant::now();
    devnet.start(&name, true).await?;
    let restarted = wait_for(&chain, "the restarted validator to catch up", |s| {
        s.name == name && s.height >= height
    })
    .await?;

    let ms = begun.elapsed().as_millis();
    // A starting validator first fetches missing blocks from the archive, and only then asks its
    // peers.
    let archived = Some(restarted.height_from_archive).filter(|height| *height > 0);
    let archived = archived.ok_or_else(|| {
        node_error("the restarted validator recovered no blocks from the archive")
    })?;
    say(&format!(
        "   {name} caught up to block {height} in {ms} ms; blocks up to {archived} came from the archive"
    ));

    say(
        "12. Verifying a block as a light client, trusting only the ledger's genesis (its initial \
         configuration):",
    );
    let (block, ends) = chain.export(height).await.map_err(node_error)?;
    let mut light = LightClient::new(chain.genesis()).map_err(node_error)?;
    let follow = |end: &CertifiedCheckpoint| light.follow(end, &Zip215);
    ends.iter().try_for_each(follow).map_err(node_error)?;
    block.check(&light, &Zip215).map_err(node_error)?;

    let signers = block.checkpoint.certificate.signatures.len();
    say(&format!(
        "   verified: block {height} with its records and receipts, certified by {signers} of {validators} \
         validators"
    ));
    Ok(())
}

/// Writes files to the chain as records. Returns the height of the last block that holds such a
/// record.
async fn write_files_to_chain(
    chain: &ChainClient,
    key: &KeyFile,
    files: &[PathBuf],
    say: Say<'_>,
) -> Result<u64, DevnetError> {
    let mut last = 0;
    let mut total = 0;
    for path in files {
        let bytes = std::fs::metadata(path).map_or(0, |file| file.len());
        if total + bytes > MAX_INGEST_BYTES {
            say(&format!(
                "   {}: skipped to keep the demo short",
                file_name_of(path)
            ));
            continue;
        }
        total += bytes;

        let begun = Instant::now();
        let ingested = chain
            .ingest(key, path, &(Arc::new(|_| {}) as _))
            .await
            .map_err(node_error)?;
        let (first, end) = ingested.blocks.unwrap_or_default();
        last = last.max(end);

        let ms = begun.elapsed().as_millis();
        say(&format!(
            "   {}: {} record(s) in blocks {first} to {end} ({ms} ms)",
            file_name_of(path),
            ingested.parts
        ));
    }
    Ok(last)
}

fn file_name_of(path: &Path) -> String {
    path.file_name()
        .unwrap_or_default()
        .to_string_lossy()
        .into_owned()
}
