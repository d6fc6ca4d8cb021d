//! A client's cache of read grants.
//!
//! Once a client knows that the cluster enforces grants, each lookup of a file also returns the
//! grant for the file's first chunks, so reading a small file takes no additional request.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use wmall_manifest::ChunkOfFile;
use wmall_proto::grant::{GRANT_CHUNKS, Grant, Pass, needs_grant};
use wmall_proto::rpc::{DataRequest, MetadataRequest, Query, Request, Response};
use wmall_proto::{ChunkId, FileId, Role, RpcError, codec};

/// The grant cache has two generations. When the newer one holds this many authentication tags (one
/// per chunk), the older one is dropped and a new one is started.
const MAX_CHUNKS_PER_GRANT_CACHE_GENERATION: usize = 2048;

/// A chunk's place in its file. The manifest blocks are numbered after the last chunk.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ChunkPositionInFile {
    pub(crate) file: FileId,
    pub(crate) number: u64,
}

impl ChunkPositionInFile {
    /// Returns a chunk's id and its position in its file.
    pub(crate) fn chunk_id_and_position(chunk: ChunkOfFile) -> (ChunkId, Self) {
        let position = Self {
            file: chunk.file,
            number: chunk.number as u64,
        };
        (chunk.id, position)
    }

    /// Returns the number of the first chunk covered by the same read grant as this chunk. A grant
    /// covers `GRANT_CHUNKS` consecutive chunks.
    pub(crate) fn first_chunk_of_read_grant(self) -> u64 {
        self.number - self.number % GRANT_CHUNKS
    }

    pub(crate) fn read_pass_from_grant(self, grant: &Grant) -> Option<Pass> {
        grant.pass((self.number - self.first_chunk_of_read_grant()) as usize)
    }
}

#[derive(Default)]
struct GrantCache {
    /// The grants by file and first chunk, newer generation first.
    generations: [HashMap<(FileId, u64), Grant>; 2],
    /// Size of the newer cache generation: the number of per-chunk tags in its grants, plus one for
    /// each grant.
    tags: usize,
}

/// One client's read grants: permissions from the metadata nodes to read a file's chunks from data
/// nodes.
pub(crate) struct ReadGrants {
    /// Whether this client's role needs grants. False for an operator.
    pub(crate) role_needs_grants: bool,
    /// Whether the cluster requires read grants, or `None` if that is not known yet. A gateway has
    /// one client per S3 access key, and all of them share this value.
    are_enforced: Arc<Mutex<Option<bool>>>,
    cache: Mutex<GrantCache>,
    /// Held while a grant is requested, so that the chunks of one download share the request.
    pub(crate) requesting: tokio::sync::Mutex<()>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Attaches passes, if there are any, to a request for a data node. A pass is the part of a read
/// grant that permits reading one chunk.
pub(crate) fn attach_read_passes(
    passes: impl IntoIterator<Item = Pass>,
    request: DataRequest,
) -> Request {
    let passes = Vec::from_iter(passes);
    if passes.is_empty() {
        request.into()
    } else {
        Request::Granted(passes, request)
    }
}

impl ReadGrants {
    pub(crate) fn new(role: Role) -> Self {
        let (are_enforced, cache, requesting) = Default::default();
        Self {
            role_needs_grants: needs_grant(role),
            are_enforced,
            cache,
            requesting,
        }
    }

    /// Returns a copy without any cached grants, for a client that acts for another caller. The
    /// copy still shares the knowledge of whether the cluster enforces grants.
    pub(crate) fn clone_with_empty_cache(&self) -> Self {
        let (cache, requesting) = Default::default();
        Self {
            role_needs_grants: self.role_needs_grants,
            are_enforced: self.are_enforced.clone(),
            cache,
            requesting,
        }
    }

    pub(crate) fn are_enforced(&self) -> Option<bool> {
        if self.role_needs_grants {
            *lock(&self.are_enforced)
        } else {
            Some(false)
        }
    }

    pub(crate) fn set_enforced(&self, are_enforced: bool) {
        *lock(&self.are_enforced) = Some(are_enforced);
    }

    pub(crate) fn cached_pass(&self, origin: ChunkPositionInFile) -> Option<Pass> {
        let key = (origin.file, origin.first_chunk_of_read_grant());
        lock(&self.cache)
            .generations
            .iter()
            .find_map(|grants| origin.read_pass_from_grant(grants.get(&key)?))
    }

    pub(crate) fn insert(&self, first: u64, grant: Grant) {
        let mut cache = lock(&self.cache);
        if cache.tags >= MAX_CHUNKS_PER_GRANT_CACHE_GENERATION {
            cache.generations.swap(0, 1);
            cache.generations[0].clear();
            cache.tags = 0;
        }

        cache.tags += grant.tags.len() + 1;
        cache.generations[0].insert((grant.file, first), grant);
    }

    /// Handles a data node's denial of a read, by removing the cached grant that `pass` came from.
    /// Returns whether retrying with a new grant could help.
    pub(crate) fn invalidate_rejected_pass(
        &self,
        origin: ChunkPositionInFile,
        pass: Option<Pass>,
    ) -> bool {
        let key = (origin.file, origin.first_chunk_of_read_grant());
        for grants in &mut lock(&self.cache).generations {
            if grants
                .get(&key)
                .is_some_and(|grant| origin.read_pass_from_grant(grant) == pass)
            {
                grants.remove(&key);
            }
        }

        // The denial may mean that grants are now enforced, but can have other causes. Forget a
        // cached "not enforced", so that the metadata nodes are asked again.
        lock(&self.are_enforced).take_if(|are_enforced| !*are_enforced);
        self.role_needs_grants
    }

    /// Returns whether the response to a request should come with grants.
    pub(crate) fn should_request_grants_with(&self, request: &Request) -> bool {
        let is_lookup = match request {
            Request::Metadata(MetadataRequest::Resolve(names)) => !names.is_empty(),
            Request::Metadata(MetadataRequest::Read { query, .. }) => {
                matches!(
                    query,
                    Query::File { first: 0, .. }
                        | Query::Object { .. }
                        | Query::Described(..)
                        | Query::Inspect { .. }
                )
            }
            _ => false,
        };
        is_lookup && self.are_enforced() == Some(true)
    }

    /// Caches the grants that came with a response, and returns the response without them.
    pub(crate) fn extract_and_cache_grants(
        &self,
        response: Response,
    ) -> Result<Response, RpcError> {
        let Response::Granted(inner, grants) = response else {
            return Ok(response);
        };
        grants.into_iter().for_each(|grant| self.insert(0, grant));
        codec::decode(&inner).map_err(RpcError::internal)
    }
}
