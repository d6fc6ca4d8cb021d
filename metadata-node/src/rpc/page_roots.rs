//! Caches the Merkle roots of the pages of large files. They follow from a file's id, so they are never stale.

use std::sync::Arc;

use quick_cache::sync::Cache;
use wmall_proto::rpc::{Query, QueryReply, Response};
use wmall_proto::{FileId, RpcError};
use wmall_state::{State, UnavailableDisks};

use super::query_error_to_rpc;

/// The roots of a file of 5 TiB take 10 KiB.
const MAX_CACHED_FILES: usize = 4096;

pub(crate) struct PageRootCache(Cache<FileId, QueryReply>);

impl Default for PageRootCache {
    fn default() -> Self {
        Self(Cache::new(MAX_CACHED_FILES))
    }
}

impl PageRootCache {
    pub(super) async fn of(&self, state: &Arc<State>, file: FileId) -> Result<Response, RpcError> {
        let state = state.clone();
        let hash_pages = move || state.query(&Query::PageRoots(file), &UnavailableDisks::new());
        let hashing = async {
            let hashed = wmall_tasks::blocking(hash_pages).await;
            hashed
                .map_err(RpcError::internal)?
                .map_err(query_error_to_rpc)
        };

        let reply = self.0.get_or_insert_async(&file, hashing).await?;
        Ok(Response::Read(reply))
    }
}
