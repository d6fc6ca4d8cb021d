//! An application written against `11ddd0a`. It must keep working unchanged.

use std::path::Path;
use std::time::Duration;

use wmall_chain_api::KeyFile;
use wmall_chain_runtime::records::Record;
use wmall_client::{ChainClient, Client, ClientConfig, PutOptions, Source};

pub async fn run(config: &Path) {
    let config = ClientConfig::load(config).unwrap();
    let client = Client::connect(&config).await.unwrap();
    let source = Source::Object("coded".parse().unwrap(), "from-the-sdk".parse().unwrap());
    let Source::Object(bucket, name) = source.clone() else { unreachable!() };
    let options = PutOptions { object: Some((bucket, name)), ..PutOptions::default() };
    client.put(&mut &b"second release"[..], &options).await.unwrap();
    let mut bytes = Vec::new();
    client.get(&source, Some(7..14)).await.unwrap().copy_to(&mut bytes, None).await.unwrap();
    assert_eq!(bytes, b"release");
    client.close().await;

    let chain = ChainClient::new(config.chain.as_ref().unwrap(), Duration::from_secs(120)).unwrap();
    let record = Record { topic: "sdk".into(), data: bytes };
    let done = chain.act(&KeyFile::generate().unwrap(), record.body()).await.unwrap();
    assert_eq!(done.receipt.code, 0);
    assert_eq!(
        chain.block(Some(done.header.sequence.0)).await.unwrap().transactions,
        [done.receipt.id.into()]
    );
}
