//! The JSON-RPC methods that this crate calls. `wmall_chain_api` declares and documents the whole API.

use jsonrpsee::proc_macros::rpc;
use wmall_chain_base::{BlockView, Bytes, LinkView, ReportView, StatusView};

#[rpc(client, namespace = "chain")]
pub trait LightApi {
    #[method(name = "status")]
    async fn status(&self) -> RpcResult<StatusView>;

    #[method(name = "backlog")]
    async fn backlog(&self) -> RpcResult<wmall_chain_base::BacklogView>;

    #[method(name = "links")]
    async fn links(&self) -> RpcResult<Vec<LinkView>>;

    #[method(name = "peers")]
    async fn peers(&self) -> RpcResult<Vec<wmall_chain_base::PeerView>>;

    #[method(name = "report")]
    async fn report(&self) -> RpcResult<ReportView>;

    #[method(name = "changeSetting")]
    async fn change_setting(&self, key: String, value: String) -> RpcResult<()>;

    #[method(name = "block")]
    async fn block(&self, height: Option<u64>) -> RpcResult<BlockView>;

    #[method(name = "checkpoint")]
    async fn checkpoint(&self, ends: Option<u64>) -> RpcResult<Bytes>;

    #[method(name = "blockProof")]
    async fn block_proof(&self, height: u64) -> RpcResult<Bytes>;
}
