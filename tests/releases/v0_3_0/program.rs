//! An application written against `90a1761a`. It must keep working unchanged.
//!
//! `program DEVNET NAME` runs after `program.sh` with the same name, which has created its buckets and a stamp card.

use std::path::Path;
use std::time::Duration;

use wmall_chain_api::KeyFile;
use wmall_client::{ChainClient, Client, ClientConfig};
use wmall_mail::{Mailbox, ServiceUrl, Thread};
use wmall_mirror::{Mirror, MirrorOptions, Side};
use wmall_proto::lifecycle::Action;

pub async fn run(devnet: &Path, name: &str) {
    let config = ClientConfig::load(&devnet.join("client.toml")).unwrap();
    let client = Client::connect(&config).await.unwrap();
    let bucket = |suffix: &str| format!("{name}-{suffix}").parse().unwrap();
    let rules = client.lifecycle(bucket("old")).await.unwrap();
    assert_eq!(rules[0].action, Action::Expire);

    let source = Side::cluster(client.clone(), bucket("old"), "").await.unwrap();
    let copy = Side::cluster(client, bucket("rust"), "").await.unwrap();
    let mirror = Mirror::new(source, copy, MirrorOptions::default()).unwrap();
    assert_eq!(mirror.pass().await.unwrap().copied, 1);
    assert_eq!(mirror.pass().await.unwrap().unchanged, 1);

    let chain = ChainClient::new(config.chain.as_ref().unwrap(), Duration::from_secs(120)).unwrap();
    let shop = KeyFile::load(&devnet.join("accounts/merchant-1.key")).unwrap();
    assert_eq!(chain.contract(1).await.unwrap().owner, shop.account());

    let sender = KeyFile::load(&devnet.join("accounts/merchant-2.key")).unwrap();
    chain.planner(&sender).run(Mailbox::registration(&sender)).await.unwrap();
    let url = std::fs::read_to_string(devnet.join("explorer.url")).unwrap();
    let service: ServiceUrl = url.trim().parse().unwrap();
    let mailbox = Mailbox::new(&service, &chain, &sender);
    let envelope = mailbox.seal(Thread::With(shop.account()), name).await.unwrap();
    mailbox.send(&envelope).await.unwrap();
    let inbox = Mailbox::new(&service, &chain, &shop).read(None, None).await.unwrap();
    assert_eq!(inbox.letters[0].text.as_deref(), Some(name));
}

#[tokio::main]
async fn main() {
    let arguments = Vec::from_iter(std::env::args());
    run(Path::new(&arguments[1]), &arguments[2]).await;
}
