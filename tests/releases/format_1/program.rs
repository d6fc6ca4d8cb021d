//! An application written against `2de30fd`. It must keep working unchanged.

use std::io::Cursor;
use std::path::Path;

use wmall_client::{ClientConfig, PutOptions, Source, Store};
use wmall_proto::job::Operation;
use wmall_proto::pool::BucketRules;
use wmall_proto::rpc::Condition;
use wmall_proto::{BucketName, ObjectName};

pub async fn run(config: &Path) {
    let mut config = ClientConfig::load(config).unwrap();
    config.timeout_ms = 60_000;
    let store = Store::connect(&config).await.unwrap();
    let (bucket, name): (BucketName, ObjectName) = ("first".parse().unwrap(), "object".parse().unwrap());
    store.create_bucket(bucket.clone(), Some(&"3x".parse().unwrap()), BucketRules::default()).await.unwrap();

    let options = PutOptions { object: Some((bucket.clone(), name.clone())), ..PutOptions::default() };
    assert_eq!(store.put_again(&mut Cursor::new(b"first release"), &options).await.unwrap().size, 13);
    let mut bytes = Vec::new();
    let download = store.get(&Source::Object(bucket.clone(), name.clone()), None).await.unwrap();
    download.copy_to(&mut bytes, None).await.unwrap();
    assert_eq!(bytes, b"first release");

    store.remove(bucket.clone(), name, Condition::None, false).await.unwrap();
    assert_eq!(store.purge_trash(bucket.clone()).await.unwrap(), 1);
    assert!(store.trash(bucket.clone(), String::new(), None, 10).await.unwrap().0.is_empty());
    store.remove_bucket(bucket).await.unwrap();
    store.rehearse(Operation::Mute { code: "NODES_DOWN".into(), for_ms: Some(1000) }).await.unwrap();
    store.close().await;
}
