//! The bytes and the name that a file of the archive has in the store: validators compute both themselves.

use std::io::{Error, Read, Result};

use bytes::buf::BufMut;
use wmall_archive::CHUNK_SIZE;
use wmall_manifest::{Chunker, Manifest};
use wmall_proto::{ChunkId, FileId};

/// Turns the bytes of a file into those that the store keeps: the same, until channels are encrypted. All
/// validators have to come to one result, since they know a file by its id (docs/adr/0036).
pub(crate) fn seal<B>(bytes: B) -> B {
    bytes
}

/// The id of a file with this content.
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
