//! Measures put and get throughput for one 1 GiB file.

use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Instant;

use anyhow::Result;
use tokio::io::{AsyncRead, ReadBuf};
use wmall_client::{PutOptions, Source};
use wmall_devnet::Devnet;
use wmall_proto::rpc::Ack;

use crate::{RUNS_PER_MEASUREMENT, median};

const FILE_BYTES: u64 = 1 << 30;

/// A reader that generates content on demand. Different seeds produce different chunks.
pub(crate) struct GeneratedReader {
    remaining_bytes: u64,
    state: u64,
    block: Vec<u8>,
    offset: usize,
}

impl GeneratedReader {
    pub(crate) fn new(seed: u64, size: u64) -> Self {
        let block = (0..1 << 20)
            .map(|i: u32| (i.wrapping_mul(2_654_435_761) >> 13) as u8)
            .collect();
        Self {
            remaining_bytes: size,
            state: seed,
            block,
            offset: 0,
        }
    }
}

impl AsyncRead for GeneratedReader {
    fn poll_read(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
        out: &mut ReadBuf<'_>,
    ) -> Poll<std::io::Result<()>> {
        if self.offset == self.block.len() {
            self.offset = 0;
        }
        if self.offset == 0 {
            // Changing one word is enough to make every block, and so every chunk, unique.
            self.state = self
                .state
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1);
            let word = self.state.to_le_bytes();
            self.block[..8].copy_from_slice(&word);
        }

        let n = (self.block.len() - self.offset)
            .min(out.remaining())
            .min(self.remaining_bytes as usize);
        out.put_slice(&self.block[self.offset..self.offset + n]);
        self.offset += n;
        self.remaining_bytes -= n as u64;
        Poll::Ready(Ok(()))
    }
}

/// Returns the median throughput, in bytes per second, of a put that waits for every piece.
pub(crate) async fn put_rate(devnet: &Devnet) -> Result<f64> {
    let store = devnet.connect().await?;
    let options = PutOptions {
        ack: Ack::All,
        ..PutOptions::default()
    };

    let mut rates = Vec::new();
    for run in 0..RUNS_PER_MEASUREMENT {
        let started = Instant::now();
        store
            .put(
                &mut GeneratedReader::new(run as u64 + 1, FILE_BYTES),
                &options,
            )
            .await?;
        rates.push(FILE_BYTES as f64 / started.elapsed().as_secs_f64());
    }

    store.close().await;
    Ok(median(rates))
}

/// Returns the median throughput of a verified get with an empty page cache, in bytes per second.
pub(crate) async fn get_rate(devnet: &Devnet) -> Result<f64> {
    let store = devnet.connect().await?;
    let options = PutOptions {
        ack: Ack::All,
        ..PutOptions::default()
    };
    let summary = store
        .put(&mut GeneratedReader::new(99, FILE_BYTES), &options)
        .await?;

    let mut rates = Vec::new();
    for _ in 0..RUNS_PER_MEASUREMENT {
        crate::machine::empty_page_cache()?;
        let started = Instant::now();
        let mut download = store.get(&Source::File(summary.id), None).await?;
        let mut length = 0;
        while let Some(part) = download.next().await? {
            length += part.len() as u64;
        }
        anyhow::ensure!(
            length == FILE_BYTES,
            "the downloaded file has the wrong length"
        );
        rates.push(FILE_BYTES as f64 / started.elapsed().as_secs_f64());
    }

    store.close().await;
    Ok(median(rates))
}
