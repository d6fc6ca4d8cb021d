//! The rate at which this machine could move a large object through a gateway, if the client and the nodes did only the
//! encryption, hashing, coding and disk writes that the protocol requires.

use std::hint::black_box;
use std::path::Path;
use std::time::Instant;

use anyhow::{Result, anyhow};
use aws_lc_rs::aead::{self, Aad, LessSafeKey, Nonce, UnboundKey};
use bytes::Bytes;
use md5_many::{Md5Many, Md5State};
use wmall_journal::{Disk, RealDisk};
use wmall_manifest::Stripe;
use wmall_proto::Scheme;

use crate::size::sized;

const BLOCK_BYTES: usize = 1 << 20;
const TLS_RECORD_BYTES: usize = 16 << 10;
const MD5_LANES: usize = 8;

/// Returns the seconds per byte of `work`, which processes one block.
fn seconds_per_byte(mut work: impl FnMut(&mut [u8])) -> f64 {
    let rounds = sized(256, 4);
    let mut block = vec![7; BLOCK_BYTES];
    let started = Instant::now();
    (0..rounds).for_each(|_| work(black_box(&mut block)));
    started.elapsed().as_secs_f64() / (rounds * BLOCK_BYTES) as f64
}

fn encryption_seconds(algorithm: &'static aead::Algorithm) -> Result<f64> {
    let key = LessSafeKey::new(UnboundKey::new(algorithm, &[1; 32][..algorithm.key_len()])?);
    Ok(seconds_per_byte(|block| {
        for record in block.chunks_mut(TLS_RECORD_BYTES) {
            let nonce = Nonce::assume_unique_for_key([0; 12]);
            let _ = black_box(key.seal_in_place_separate_tag(nonce, Aad::empty(), record));
        }
    }))
}

/// Returns the bytes per second at which several threads write and sync their own files, past the page cache.
fn direct_write_rate(directory: &Path) -> Result<f64> {
    const WRITERS: u64 = 6;
    const WRITE_BYTES: usize = 4 << 20;

    let home = tempfile::tempdir_in(directory)?;
    let file_bytes = sized(256 << 20, 4 << 20);
    let write_file = |number: u64| {
        let file = RealDisk::open(home.path())?.create(&number.to_string(), file_bytes)?;
        let block = [Bytes::from(vec![7; WRITE_BYTES])];
        for offset in (0..file_bytes).step_by(WRITE_BYTES) {
            file.write_past_cache(&block, offset)?;
            file.sync_data()?;
        }
        anyhow::Ok(())
    };

    let started = Instant::now();
    std::thread::scope(|scope| {
        let writers = Vec::from_iter((0..WRITERS).map(|n| scope.spawn(move || write_file(n))));
        (writers.into_iter())
            .try_for_each(|writer| writer.join().map_err(|_| anyhow!("a writer panicked"))?)
    })?;
    Ok((WRITERS * file_bytes) as f64 / started.elapsed().as_secs_f64())
}

/// Each cost is in seconds of one core per byte.
pub(super) struct MachineLimits {
    /// Encrypting and decrypting between the client and the gateway.
    client_hop: f64,
    /// Encrypting and decrypting between two nodes.
    node_hop: f64,
    md5: f64,
    blake3: f64,
    disk_bytes_per_second: f64,
}

impl MachineLimits {
    pub(super) fn measure(directory: &Path) -> Result<Self> {
        let md5 = seconds_per_byte(|block| {
            let lanes = Vec::from_iter(block.chunks(BLOCK_BYTES / MD5_LANES));
            let mut states = [Md5State::new(); MD5_LANES];
            Md5Many::new().update_many(&mut states, &lanes);
            black_box(states);
        });

        Ok(Self {
            client_hop: 2.0 * encryption_seconds(&aead::AES_256_GCM)?,
            node_hop: 2.0 * encryption_seconds(&aead::AES_128_GCM)?,
            md5,
            blake3: seconds_per_byte(|block| _ = black_box(blake3::hash(block))),
            disk_bytes_per_second: direct_write_rate(directory)?,
        })
    }

    /// Returns bytes per second. The gateway hashes the chunk and any shards, and each data node hashes its piece.
    pub(super) fn put_rate(&self, scheme: Scheme) -> f64 {
        let stored = scheme.stored_bytes(BLOCK_BYTES as u64) as f64 / BLOCK_BYTES as f64;
        let coding = Stripe::new(scheme).map_or(0.0, |stripe| {
            let chunk = [Bytes::from(vec![7; BLOCK_BYTES])];
            seconds_per_byte(|_| drop(black_box(stripe.cut_and_hash(&chunk))))
        });

        let gateway = self.client_hop + self.md5 + self.blake3 + coding;
        let data_nodes = stored * (self.node_hop + self.blake3);
        rate_on_all_cores(gateway + data_nodes).min(self.disk_bytes_per_second / stored)
    }

    /// Returns bytes per second, without the disk's reads.
    pub(super) fn get_rate(&self) -> f64 {
        rate_on_all_cores(self.node_hop + self.blake3 + self.client_hop)
    }
}

fn rate_on_all_cores(seconds_per_byte: f64) -> f64 {
    wmall_runtime::machine::cores() as f64 / seconds_per_byte
}
