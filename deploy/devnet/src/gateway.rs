//! Gives a devnet's users an access key for its gateways, in a file that a shell can source.

use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;

use wmall_client_store::Client;
use wmall_proto::NodeName;
use wmall_proto::identity::{Access, Scope, User};

use crate::error::{DevnetError, io_error_at};
use crate::layout::{Layout, NodeKind};
use crate::state::NodeEntry;

pub(crate) const ENV_FILE: &str = "gateway.env";

/// Creates the user `s3` with all scopes, and writes its key and the first gateway's endpoint to [`ENV_FILE`].
pub(crate) async fn write_env(
    store: &Client,
    layout: &Layout,
    nodes: &[NodeEntry],
) -> Result<(), DevnetError> {
    let Some(gateway) = nodes.iter().find(|node| node.kind == NodeKind::Gateway) else {
        return Ok(());
    };

    let name = NodeName::new("s3").map_err(|e| DevnetError::Plan(e.to_string()))?;
    store
        .set_scopes(User {
            name: name.clone(),
            scopes: vec![Scope {
                bucket: None,
                access: Access::Admin,
            }],
        })
        .await?;
    let (id, secret) = store.create_key(name, Vec::new(), None).await?;

    let text = format!(
        "AWS_ENDPOINT_URL=http://{}\nAWS_REGION=us-east-1\nAWS_ACCESS_KEY_ID={id}\nAWS_SECRET_ACCESS_KEY={}\n",
        gateway.address,
        secret.expose()
    );
    let path = layout.root().join(ENV_FILE);
    let file = std::fs::File::options()
        .write(true)
        .create(true)
        .truncate(true)
        .mode(0o600)
        .open(&path);
    file.and_then(|mut file| file.write_all(text.as_bytes()))
        .map_err(io_error_at(&path))
}
