//! Reports corrupt pieces to the metadata nodes, which create repair tickets so that the pieces are fetched
//! again.

use std::sync::Arc;

use tokio::sync::mpsc;
use wmall_proto::feed::PoolChunk;
use wmall_proto::rpc::DoubtedPiece;
use wmall_proto::rpc::MetadataRequest;
use wmall_transport::Members;

use crate::disk::DiskStore;

/// A piece that is corrupt, or whose digest a caller disputes.
pub(crate) struct BadPiece {
    pub(crate) disk: Arc<DiskStore>,
    pub(crate) key: PoolChunk,
    /// Set if the piece is only disputed: the metadata nodes must compare it with the committed digest.
    pub(crate) doubted: Option<DoubtedPiece>,
}

/// Reports bad pieces to the metadata nodes until the channel closes.
pub(crate) async fn report_bad_pieces(metadata: Arc<Members>, mut bad: mpsc::Receiver<BadPiece>) {
    while let Some(BadPiece { disk, key, doubted }) = bad.recv().await {
        let Some(id) = disk.id() else { continue };

        if doubted.is_none() {
            let store = disk.clone();
            let discarded = wmall_tasks::blocking(move || store.discard_if_bad(&key)).await;
            if let Ok(Ok(true)) = discarded {
                let chunk = key.chunk;
                tracing::error!(
                    name: "a_piece_that_is_not_committed_yet_is_rotten_it_goes",
                    disk = %disk.name, %chunk,
                    "discarding a corrupt piece that is not committed yet"
                );
                continue;
            }
        }

        let chunks = if doubted.is_none() {
            vec![(key.pool, key.chunk)]
        } else {
            vec![]
        };
        let doubted = doubted.into_iter().collect();
        let report = MetadataRequest::ReportBad {
            disk: id,
            chunks,
            doubted,
        };

        if let Err(error) = metadata.call(&report.into()).await {
            tracing::warn!(
                name: "a_bad_piece_could_not_be_reported_its_next_reader_will",
                %error, chunk = %key.chunk,
                "failed to report a bad piece; it will be reported when it is next read"
            );
        }
    }
}
