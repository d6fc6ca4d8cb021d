//! Gives the cluster of `wmall serve` its pool and its access key.

use std::path::Path;
use std::time::Duration;

use wmall_client_store::Client;
use wmall_proto::identity::{Access, Scope, User};
use wmall_proto::status::{ClusterStatus, NodeState};
use wmall_proto::{NodeName, PoolName, Scheme};

use crate::cmd::files;
use crate::exit::Failure;

const POLL_INTERVAL: Duration = Duration::from_millis(100);
const ENDPOINT_VARIABLE: &str = "AWS_ENDPOINT_URL=";
/// 256 placement groups leave room for the nodes that may join.
const PLACEMENT_GROUP_BITS: u8 = 8;

/// Waits for a leader and a data node. A cluster that has grown may have to wait for other machines.
pub(super) async fn wait_until_up(store: &Client) {
    let is_up = |status: ClusterStatus| {
        let mut nodes = status.nodes.iter();
        status.feature_level > 0
            && nodes.any(|node| node.state == NodeState::Up && node.silent_ms.is_some())
    };
    while !store.status().await.is_ok_and(is_up) {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

pub(super) async fn create_pool(store: &Client) -> Result<(), Failure> {
    if store.status().await?.pools.is_empty() {
        let name = PoolName::new("1x").map_err(Failure::usage)?;
        let scheme = Scheme::Replicated { copies: 1 };
        store
            .create_pool(name, scheme, PLACEMENT_GROUP_BITS)
            .await?;
    }
    Ok(())
}

/// Writes the variables that S3 clients read, and returns them. Keeps the key of an existing file.
pub(super) async fn write_env_file(
    store: &Client,
    file: &Path,
    endpoint: &str,
) -> Result<String, Failure> {
    let old = match file.exists() {
        true => String::from_utf8_lossy(&files::read(file)?).into_owned(),
        false => create_key(store).await?,
    };

    let others = old
        .lines()
        .filter(|one| !one.starts_with(ENDPOINT_VARIABLE));
    let others = String::from_iter(others.flat_map(|one| [one, "\n"]));
    let text = format!("{ENDPOINT_VARIABLE}{endpoint}\n{others}");
    if text != old {
        files::write_secret(file, text.as_bytes())?;
    }
    Ok(text)
}

/// Creates the user `s3`, who may use every bucket, and returns the variables with its key.
async fn create_key(store: &Client) -> Result<String, Failure> {
    let name = NodeName::new("s3").map_err(Failure::usage)?;
    let scope = Scope {
        bucket: None,
        access: Access::Admin,
    };
    let user = User {
        name: name.clone(),
        scopes: vec![scope],
    };
    store.set_scopes(user).await?;

    let (id, secret) = store.create_key(name, Vec::new(), None).await?;
    Ok(format!(
        "AWS_REGION=us-east-1\nAWS_ACCESS_KEY_ID={id}\nAWS_SECRET_ACCESS_KEY={}\n",
        secret.expose()
    ))
}
