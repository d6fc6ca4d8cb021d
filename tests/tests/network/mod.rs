//! Tests of addresses, slow links and the RPC protocol.

mod addresses;
mod rpc;
mod upstreams;
mod wan;
