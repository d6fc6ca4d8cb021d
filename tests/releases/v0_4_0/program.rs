//! An application written against `20841479`. It must keep working unchanged.
//!
//! `program DEVNET NAME` runs after `program.sh` with the same name, which has mirrored a bucket and listed currencies.

use std::path::Path;
use std::time::Duration;

use wmall_chain_api::KeyFile;
use wmall_client::{ChainClient, Client, ClientConfig};
use wmall_devnet::{Layout, NodeKind, NodePlan, Settings, write_cluster};
use wmall_mirror::{Mirror, MirrorOptions, Side};

pub async fn run(devnet: &Path, name: &str) {
    let layout = Layout::new(devnet);
    let config = ClientConfig::load(&layout.client()).unwrap();
    let client = Client::connect(&config).await.unwrap();
    let bucket = |suffix: &str| format!("{name}-{suffix}").parse().unwrap();

    let source = Side::cluster(client.clone(), bucket("old"), "").await.unwrap();
    let copy = Side::cluster(client, bucket("copy"), "").await.unwrap();
    let mut options = MirrorOptions::default();
    options.repair = true;
    assert_eq!(Mirror::new(source, copy, options).unwrap().pass().await.unwrap().copied, 0);

    let chain = ChainClient::new(config.chain.as_ref().unwrap(), Duration::from_secs(120)).unwrap();
    assert_eq!(chain.point_currency().await.unwrap().unwrap().code, "CNY");
    assert_eq!(chain.foreign_currency("sgd").await.unwrap().currency.symbol, "S$");
    let shop = KeyFile::load(&layout.key("merchant-1")).unwrap();
    let open = chain.positions(&shop.account()).await.unwrap();
    assert!(!open.is_frozen && open.positions.iter().any(|position| position.units > 0));

    let node = NodePlan {
        name: "meta".parse().unwrap(),
        kind: NodeKind::MetadataNode { id: 1, join: "meta:8400".parse().unwrap(), dashboard: None },
        address: "meta:7400".parse().unwrap(),
        ops: None,
    };
    let written = write_cluster(&devnet.with_file_name(name), &[node], &Settings::default()).unwrap();
    assert_eq!(ClientConfig::load(&written.client()).unwrap().metadata.len(), 1);
}

#[tokio::main]
async fn main() {
    let arguments = Vec::from_iter(std::env::args());
    run(Path::new(&arguments[1]), &arguments[2]).await;
}
