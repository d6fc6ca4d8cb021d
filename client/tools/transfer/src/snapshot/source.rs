//! Reads blocks from the cluster or from HTTP servers, and verifies each against its id.

use wmall_client_store::{Client, Source};
use wmall_proto::{ErrorCode, FileId};
use wmall_snapshot::{BLOCK_BYTES, Catalog, block_id, layout};

use super::http::HttpSources;
use super::repository::Repository;
use crate::error::TransferError;

pub(super) enum BlockSource {
    Repository(Repository, Catalog),
    /// Any bucket that is not sealed, and that the client may read.
    Cluster(Client),
    Http(HttpSources),
}

fn verified(id: FileId, block: Vec<u8>) -> Result<Vec<u8>, TransferError> {
    if block_id(&block) == id {
        return Ok(block);
    }

    let reason = format!("the block {id} does not match its id");
    let error = TransferError::new(ErrorCode::Corrupt, reason);
    Err(error.with_hint("use another source, and tell the publisher"))
}

impl BlockSource {
    pub(super) async fn read(&self, id: FileId) -> Result<Vec<u8>, TransferError> {
        let (read, hint_if_absent) = match self {
            Self::Http(servers) => {
                let resource = format!("{}{id}", layout::BLOCKS);
                return servers.get(&resource, |body| verified(id, body)).await;
            }
            Self::Repository(repository, catalog) => (
                repository.read_block(catalog.block_key(id)).await,
                "if the snapshot was removed meanwhile, fetch the newest one; otherwise publish the directory again",
            ),
            Self::Cluster(client) => {
                let read = client.read(&Source::File(id), BLOCK_BYTES).await;
                (
                    read.map_err(TransferError::from),
                    "check the CID; a snapshot in a sealed bucket needs its name, as BUCKET/NAME@CID",
                )
            }
        };

        match read {
            Err(error) if error.has_code(ErrorCode::NotFound) => {
                Err(error.with_hint(hint_if_absent))
            }
            read => verified(id, read?),
        }
    }
}
