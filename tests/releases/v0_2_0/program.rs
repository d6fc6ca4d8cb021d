//! An application written against `929e7272`. It must keep working unchanged.
//!
//! `program DEVNET NAME` runs after `program.sh` with the same name, which has created its buckets and its order.

use std::path::Path;
use std::time::Duration;

use wmall_chain_api::{AddressSecret, KeyFile, Stage};
use wmall_chain_runtime::payments::{Act, Note};
use wmall_client::{ChainClient, Client, ClientConfig, PutOptions, SealedAddress, Source, chain_health};
use wmall_ledger::AssetId;

pub async fn run(devnet: &Path, name: &str) {
    let config = ClientConfig::load(&devnet.join("client.toml")).unwrap();
    let client = Client::connect(&config).await.unwrap();
    for bucket in [name.to_string(), format!("{name}-sealed")] {
        let object = (bucket.parse().unwrap(), "from-the-sdk".parse().unwrap());
        let options = PutOptions { object: Some(object), ..PutOptions::default() };
        client.put(&mut &b"third release"[..], &options).await.unwrap();
        let (bucket, object) = options.object.unwrap();
        assert_eq!(client.read(&Source::Object(bucket, object), 100).await.unwrap(), b"third release");
    }

    let chain = ChainClient::new(config.chain.as_ref().unwrap(), Duration::from_secs(120)).unwrap();
    assert!(chain_health(&chain.statuses().await).iter().all(|finding| finding.code != "VALIDATOR_OUTDATED"));
    let operator = KeyFile::load(&devnet.join("accounts/operator.key")).unwrap();
    let payee = KeyFile::generate().unwrap().account();
    let note = Note { memo: "茶".into(), reference: format!("rust-{name}") };
    let payment = Act::Transfer { asset: AssetId(0), to: payee, units: 9, note };
    chain.execute(&operator, payment.body(), Stage::Final).await.unwrap();
    let (changes, _) = chain.statement(&operator.account(), AssetId(0)).await.unwrap();
    assert!(changes.iter().any(|change| change.before == change.balance + 25));

    let merchant = KeyFile::load(&devnet.join("accounts/merchant-1.key")).unwrap();
    let secret = AddressSecret::of(&merchant);
    let order = chain.mall_order(1).await.unwrap().order;
    assert_eq!(client.address(&order, &secret).await.unwrap().unwrap(), "1 High Street");
    assert!(Client::address(&client, &Box::new(order), &secret).await.unwrap().is_some());
    let shop = chain.shop(&merchant.account()).await.unwrap();
    let address = SealedAddress::new(&shop, payee, "长安街 1 号").unwrap();
    client.put_address(&address).await.unwrap();
    let deleting = tokio::spawn(async move { client.delete_address(&payee, address.delivery()).await });
    assert!(deleting.await.unwrap().unwrap());
}

#[tokio::main]
async fn main() {
    let arguments = Vec::from_iter(std::env::args());
    run(Path::new(&arguments[1]), &arguments[2]).await;
}
