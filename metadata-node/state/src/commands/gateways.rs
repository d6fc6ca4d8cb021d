//! The list of gateways that should be running. It is replicated, so that a new leader notices one that is down.

use wmall_kv::StoreError;
use wmall_proto::rpc::Response;
use wmall_proto::{ErrorCode, NodeName, Role, RpcError};

use crate::context::{CommandResult, Context};
use crate::txn::decode;
use crate::{State, keys};

const MAX_GATEWAYS: usize = 1024;

impl Context<'_> {
    pub(crate) fn set_gateway_expected_running(
        &mut self,
        name: &NodeName,
        is_running: bool,
    ) -> CommandResult {
        if !is_running {
            self.txn.remove(keys::gateway_key(name));
        } else if self
            .txn
            .keys_with_prefix(keys::GATEWAYS_PREFIX, MAX_GATEWAYS)?
            .len()
            == MAX_GATEWAYS
        {
            let reason = format!("the cluster already has {MAX_GATEWAYS} gateways");
            let hint = "revoke the gateways that are gone; `wmall health` lists them";
            return Err(RpcError::new(ErrorCode::OutOfBounds, reason)
                .hint(hint)
                .into());
        } else {
            self.record_known_principal(Role::Gateway, name)?;
            self.txn.put(keys::gateway_key(name), name);
        }
        Ok(Response::Done)
    }
}

impl State {
    /// Returns the gateways that have started, and have neither shut down nor been revoked.
    pub fn gateways(&self) -> Result<Vec<NodeName>, StoreError> {
        self.store
            .scan(keys::GATEWAYS_PREFIX, None, MAX_GATEWAYS)?
            .iter()
            .map(|(_, name)| decode(name))
            .collect()
    }
}
