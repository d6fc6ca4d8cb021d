//! The second half of the demonstration: a chain whose blocks are archived in the cluster.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use wmall_chain_api::{KeyFile, StatusView};
use wmall_chain_runtime::records::Record;
use wmall_client::{ChainClient, ClientConfig};
use wmall_ledger::{CertifiedCheckpoint, LightClient};

use wmall_rbft::Zip215;

use crate::cluster::Devnet;
use crate::error::{DevnetError, failed};

/// The lines of the demonstration go here.
pub type Say<'a> = &'a mut dyn FnMut(&str);

/// Blocks of a segment. A validator that lacks as many asks the archive for them.
pub(crate) const SEGMENT_BLOCKS: u64 = 20;
/// How long each step may take.
const LIMIT: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(100);
/// Bytes of files that go into blocks: enough to see, and done soon.
const MOST_BYTES: u64 = 12 << 20;

/// The states of the validators that answer, once one of them fits.
async fn wait_for(
    chain: &ChainClient,
    what: &str,
    fits: impl Fn(&StatusView) -> bool,
) -> Result<StatusView, DevnetError> {
    let deadline = Instant::now() + LIMIT;
    loop {
        let all = chain.statuses().await;
        if let Some(found) = all.into_iter().filter_map(|(_, status)| status.ok()).find(|status| fits(status))
        {
            return Ok(found);
        }
        if Instant::now() >= deadline {
            return Err(failed(format!("not within {} s: {what}", LIMIT.as_secs())));
        }
        tokio::time::sleep(POLL).await;
    }
}

/// Files go into blocks, the primary dies, a validator loses everything and comes back from the archive, and
/// a block is proven without any of them.
pub(crate) async fn scenes(devnet: &mut Devnet, files: &[PathBuf], say: Say<'_>) -> Result<(), DevnetError> {
    let root = devnet.layout().root().to_path_buf();
    let config = ClientConfig::load(&devnet.layout().client()).map_err(failed)?;
    let config = config.chain.ok_or_else(|| failed("the devnet has no chain"))?;
    let chain = ChainClient::new(&config, LIMIT).map_err(failed)?;
    let key = KeyFile::load(&root.join("accounts/operator.key")).map_err(failed)?;
    say("8. Four validators agree on blocks, and archive them in that cluster. The files go in as records:");
    let last = ingest(&chain, &key, files, say).await?;
    let status = wait_for(&chain, "the archive has these blocks", |s| s.persisted_height >= last).await?;
    let StatusView { height, persisted_height, view, validators, .. } = status;
    say(&format!("   block {height}; the store has all up to block {persisted_height}"));

    let primary = |s: &StatusView| s.seat.map(u64::from) == Some(view % validators);
    let name = wait_for(&chain, "there is a primary", primary).await?.name;
    say(&format!("9. The primary, {name}, is killed with SIGKILL. The others elect the next one:"));
    devnet.kill(&name)?;
    let begun = Instant::now();
    let body = Record { topic: "demo".into(), data: b"still here".to_vec() }.body();
    let height = chain.act(&key, body).await.map_err(failed)?.header.sequence.0;
    let now = wait_for(&chain, "a view has begun", |s| s.view > view).await?.view;
    let ms = begun.elapsed().as_millis();
    say(&format!("   view {now}; the next transaction is final in block {height}, after {ms} ms"));

    say("10. It comes back with nothing but its key, and has the blocks from the store and the others:");
    let begun = Instant::now();
    devnet.start(&name, true).await?;
    let back = wait_for(&chain, "it is back", |s| s.name == name && s.height >= height).await?;
    let ms = begun.elapsed().as_millis();
    // A starting validator adopts the archive's history before it turns to its peers.
    let archived = Some(back.height_from_archive).filter(|height| *height > 0);
    let archived = archived.ok_or_else(|| failed("no block came from the archive"))?;
    say(&format!(
        "   {name} is at block {height} again, after {ms} ms; the store had those up to block {archived}"
    ));

    say("11. A block proves itself without any of them, by the genesis alone:");
    let (block, ends) = chain.export(height).await.map_err(failed)?;
    let mut light = LightClient::new(chain.genesis()).map_err(failed)?;
    let follow = |end: &CertifiedCheckpoint| light.follow(end, &Zip215);
    ends.iter().try_for_each(follow).map_err(failed)?;
    block.check(&light, &Zip215).map_err(failed)?;
    let signers = block.checkpoint.certificate.signatures.len();
    say(&format!(
        "   block {height}, its records and receipts: signed for by {signers} of {validators} validators"
    ));
    Ok(())
}

/// Brings files into blocks. Returns the last of these.
async fn ingest(
    chain: &ChainClient,
    key: &KeyFile,
    files: &[PathBuf],
    say: Say<'_>,
) -> Result<u64, DevnetError> {
    let (mut last, mut total) = (0, 0);
    for path in files {
        let bytes = std::fs::metadata(path).map_or(0, |file| file.len());
        if total + bytes > MOST_BYTES {
            say(&format!("   {}: left out, for time's sake", name_of(path)));
            continue;
        }
        total += bytes;
        let begun = Instant::now();
        let ingested = chain.ingest(key, path, &(Arc::new(|_| {}) as _)).await.map_err(failed)?;
        let (first, end) = ingested.blocks.unwrap_or_default();
        last = last.max(end);
        let ms = begun.elapsed().as_millis();
        say(&format!(
            "   {}: {} records, in blocks {first} to {end}, {ms} ms",
            name_of(path),
            ingested.parts
        ));
    }
    Ok(last)
}

fn name_of(path: &Path) -> String {
    path.file_name().unwrap_or_default().to_string_lossy().into_owned()
}
