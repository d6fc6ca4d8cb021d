//! Calls that report and measure the network paths between nodes, and from this client.

use wmall_proto::NodeName;
use wmall_proto::network::{NetworkStatus, Path};
use wmall_proto::rpc::{MetadataRequest, Response};

use crate::error::ClientError;
use crate::store::{Client, unexpected_response};

/// Number of probes per metadata node. Repeating the probe gives MTU discovery time to finish.
const PROBES_PER_NODE: usize = 40;

impl Client {
    /// Returns whether this client is connected to a metadata node at another site.
    pub fn is_wide_area(&self) -> bool {
        self.inner.is_wide_area()
    }

    /// Returns the leader's last measurement of the links between nodes. Needs feature level 7.
    ///
    /// # Errors
    ///
    /// Only the [common errors](Client#errors).
    pub async fn network(&self) -> Result<NetworkStatus, ClientError> {
        match self.inner.call_leader(MetadataRequest::Network).await? {
            Response::Network(network) => Ok(network),
            _ => Err(unexpected_response().into()),
        }
    }

    /// Measures the network path from this client to each metadata node. A path is `None` if its
    /// node does not respond.
    pub async fn paths(&self) -> Vec<(NodeName, Option<Path>)> {
        let members = self.inner.members.targets();
        let measure = |member: wmall_transport::Target| async move {
            let nodes = vec![(member.role, member.node.clone(), member.address)];
            let mut path = None;
            for _ in 0..PROBES_PER_NODE {
                let Some(Some(measured)) = self.inner.endpoint.probe(nodes.clone()).await.pop()
                else {
                    break;
                };
                path = Some(measured);
            }
            (member.node, path)
        };

        futures_util::future::join_all(members.into_iter().map(measure)).await
    }
}
