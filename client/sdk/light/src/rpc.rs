//! The JSON-RPC methods that this crate calls. `wmall_chain_api` declares and documents the whole API.

use jsonrpsee::proc_macros::rpc;
use wmall_chain_base::{Bytes, LinkView, StatusView};

#[rpc(client, namespace = "chain")]
pub trait LightApi {
    #[method(name = "status")]
    async fn status(&self) -> RpcResult<StatusView>;

    #[method(name = "backlog")]
    async fn backlog(&self) -> RpcResult<wmall_chain_base::BacklogView>;

    #[method(name = "links")]
    async fn links(&self) -> RpcResult<Vec<LinkView>>;

    #[method(name = "checkpoint")]
    async fn checkpoint(&self, ends: Option<u64>) -> RpcResult<Bytes>;

    #[method(name = "blockProof")]
    async fn block_proof(&self, height: u64) -> RpcResult<Bytes>;
}
