//! Separates a request from the grants or the proof that wrap it.

use wmall_proto::grant::Pass;
use wmall_proto::rpc::{DataRequest, MetadataRequest, Request};

/// The read grants or the proof of possession that a caller presents with a request.
#[derive(Default)]
pub(super) struct AccessProofs {
    /// One read grant for each chunk of the request, in order.
    pub(super) passes: Vec<Pass>,
    /// Proof that the caller has the piece's bytes. It accompanies `ClaimPiece`, which asks for a
    /// receipt without uploading them.
    pub(super) possession: Option<[u8; 32]>,
}

/// A request that has been separated from the read grants or the proof of possession sent with it.
pub(super) enum UnwrappedRequest {
    Data(DataRequest, AccessProofs),
    Other(MetadataRequest),
}

impl UnwrappedRequest {
    pub(super) fn from_request(request: Request) -> Self {
        match request {
            Request::Data(request) => Self::Data(request, AccessProofs::default()),
            Request::Granted(passes, request) => Self::Data(
                request,
                AccessProofs {
                    passes,
                    possession: None,
                },
            ),
            Request::Proven(proof, claim) => Self::Data(
                DataRequest::ClaimPiece(claim),
                AccessProofs {
                    passes: Vec::new(),
                    possession: Some(proof),
                },
            ),
            Request::Metadata(request) | Request::Granting(request) => Self::Other(request),
        }
    }
}
