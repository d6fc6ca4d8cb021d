//! Serves the proofs of the validator sets without a token. A client that does not know this validator yet must verify
//! them before it reveals its token.

use hyper::Method;
use jsonrpsee::server::HttpRequest;
use wmall_chain_api::Hex;
use wmall_ledger::encode;
use wmall_rbft::Epoch;

use super::Api;

const MAX_EPOCHS_PER_RESPONSE: usize = 64;

impl Api {
    /// Responds to `GET /epochs/CHAIN/FIRST` with the encoded last checkpoints of the epochs from `FIRST` on. Returns `None`
    /// for any other request. The chain id keeps out callers who lack the genesis.
    pub(super) fn requested_epoch_ends<B>(
        &self,
        request: &HttpRequest<B>,
    ) -> impl Future<Output = Option<Vec<u8>>> + use<B> {
        let parse = || {
            let (chain, first) = request
                .uri()
                .path()
                .strip_prefix("/epochs/")?
                .split_once('/')?;
            let is_own_chain = chain.parse() == Ok(Hex::from(self.node.ledger.chain.0));
            let first = first.parse::<u64>().ok()?;
            (is_own_chain && request.method() == Method::GET).then(|| (self.clone(), first))
        };
        let requested = parse();

        async move {
            let (api, first) = requested?;
            let reading = api.run_blocking(move |api| {
                let state = api.node.ledger.state();
                let ends = (first..=u64::MAX).take(MAX_EPOCHS_PER_RESPONSE);
                let ends = ends
                    .map_while(|epoch| state.encoded_epoch_end_checkpoint(Epoch(epoch)).ok()?);
                Ok(encode(&Vec::from_iter(ends)))
            });
            reading.await.ok()
        }
    }
}
