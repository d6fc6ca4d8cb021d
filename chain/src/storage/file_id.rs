//! Computes the stored bytes and the file id of an archive file. Each validator derives both locally.

use std::io::{Error, Read, Result};

use bytes::buf::BufMut;
use wmall_archive::CHUNK_SIZE;
use wmall_manifest::{Chunker, Manifest};
use wmall_proto::{ChunkId, FileId};

/// Converts a file's content to the bytes that the store keeps. This is the identity function, and the place
/// for encryption of channels. It must be deterministic, because validators recognise a file by its id
/// (docs/adr/0036).
pub(crate) fn seal<B>(bytes: B) -> B {
    bytes
}

/// Computes the id that the store gives a file with this content.
pub(crate) fn file_id(content: impl Read) -> Result<FileId> {
    let mut from = seal(content);
    let (mut chunker, mut chunks) = (Chunker::new(CHUNK_SIZE), Vec::new());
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
    Ok(Manifest::new(size, CHUNK_SIZE, chunks).map_err(Error::other)?.id())
}
