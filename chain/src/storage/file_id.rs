//! Computes the file id of an archive file. Each validator derives it locally.

use std::io::{Error, Read, Result};

use bytes::buf::BufMut;
use wmall_archive::CHUNK_SIZE;
use wmall_manifest::{Chunker, Manifest};
use wmall_proto::{ChunkId, FileId};

/// Computes the id that the store gives a file with these bytes.
pub(crate) fn file_id(mut from: impl Read) -> Result<FileId> {
    let mut chunker = Chunker::new(CHUNK_SIZE);
    let mut chunks = Vec::new();
    loop {
        let room = chunker.room();
        let max = room.remaining_mut() as u64;
        if std::io::copy(&mut from.by_ref().take(max), &mut room.writer())? == 0 {
            break;
        }
        chunks.extend(chunker.take_full().map(|chunk| ChunkId::of(&chunk)));
    }

    let (last, size) = chunker.finish();
    chunks.extend(last.map(|chunk| ChunkId::of(&chunk)));
    Ok(Manifest::new(size, CHUNK_SIZE, chunks)
        .map_err(Error::other)?
        .id())
}
