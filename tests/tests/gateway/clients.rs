//! Runs real S3 and HTTP clients through a load balancer, while a data node and one of two gateways are killed.

use std::net::{SocketAddr, TcpListener};
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use futures_util::TryStreamExt;
use object_store::{ObjectStore, ObjectStoreExt, PutMode, WriteMultipart};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::Semaphore;
use wmall_tests::s3::gateway_env_vars;
use wmall_tests::{Cluster, repository_root, seeded_bytes, wait_until};

use super::{MIB, WAIT_TIMEOUT, cluster_with_gateways};

/// The clients that `tests/s3/clients.sh` runs.
const CLIENT_NAMES: [&str; 6] = ["aws", "boto3", "rclone", "restic", "curl", "aria2"];

/// Number of bytes after which a connection stalls, so that killing the gateway interrupts
/// transfers.
const STALL_AFTER_BYTES: usize = 2 * MIB;

/// A TCP load balancer that stalls each connection after `STALL_AFTER_BYTES` bytes, until `gate` is
/// closed.
#[derive(Clone)]
struct StallingLoadBalancer {
    gateways: [String; 2],
    /// Number of connections that have reached the stall.
    stalled: Arc<AtomicU64>,
    /// Closed after the gateway is killed, which releases the stalled connections.
    gate: Arc<Semaphore>,
}

impl StallingLoadBalancer {
    /// Listens on loopback, and sends each connection to the first gateway that accepts it.
    fn start(&self) -> SocketAddr {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let balancer = self.clone();
        let address = listener.local_addr().unwrap();
        listener.set_nonblocking(true).unwrap();

        tokio::spawn(async move {
            let listener = tokio::net::TcpListener::from_std(listener).unwrap();
            while let Ok((client, _)) = listener.accept().await {
                tokio::spawn(balancer.clone().forward(client));
            }
        });
        address
    }

    async fn forward(self, mut client: TcpStream) -> std::io::Result<()> {
        let mut server = match TcpStream::connect(&self.gateways[0]).await {
            Err(_) => TcpStream::connect(&self.gateways[1]).await?,
            Ok(server) => server,
        };

        let mut up = vec![0; 1 << 16];
        let mut down = vec![0; 1 << 16];
        let mut moved = 0;
        while moved < STALL_AFTER_BYTES {
            let count = tokio::select! {
                read = client.read(&mut up) => server.write_all(&up[..*read.as_ref().unwrap_or(&0)]).await.and(read)?,
                read = server.read(&mut down) => client.write_all(&down[..*read.as_ref().unwrap_or(&0)]).await.and(read)?,
            };
            if count == 0 {
                return Ok(());
            }
            moved += count;
        }

        self.stalled.fetch_add(1, Relaxed);
        let _ = self.gate.acquire().await;
        tokio::io::copy_bidirectional(&mut client, &mut server)
            .await
            .map(drop)
    }
}

fn run_client(cluster: &Cluster, client: &str, endpoint: SocketAddr) {
    let home = cluster.path(client);
    let tools = repository_root().join("target/tools/s3");
    std::fs::create_dir(&home).unwrap();

    let mut script = Command::new("timeout");
    script
        .arg("200")
        .arg(repository_root().join("tests/s3/clients.sh"))
        .args([client, &cluster.path("in")]);
    // Keep the user's own configuration, proxies and credentials out of the test.
    script.env_clear().env(
        "PATH",
        format!("{}/bin:{}", tools.display(), std::env::var("PATH").unwrap()),
    );
    script
        .envs(gateway_env_vars(cluster))
        .env("AWS_ENDPOINT_URL", format!("http://{endpoint}"));
    script
        .env("AWS_EC2_METADATA_DISABLED", "true")
        .env("HOME", &home)
        .current_dir(&home);

    let output = script.output().unwrap();
    assert!(
        output.status.success(),
        "{client}: {}",
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat())
    );
}

async fn run_object_store(
    cluster: &Cluster,
    endpoint: SocketAddr,
    content: &[u8],
) -> object_store::Result<()> {
    let env = gateway_env_vars(cluster);
    let store = object_store::aws::AmazonS3Builder::new()
        .with_endpoint(format!("http://{endpoint}"))
        .with_client_options(
            object_store::ClientOptions::new()
                .with_allow_http(true)
                .with_timeout(3 * WAIT_TIMEOUT),
        )
        .with_region(&env["AWS_REGION"])
        .with_access_key_id(&env["AWS_ACCESS_KEY_ID"])
        .with_secret_access_key(&env["AWS_SECRET_ACCESS_KEY"])
        .with_bucket_name("blocks")
        .build()?;

    let name = "object_store/large".into();
    let copy = "object_store/copy".into();
    let mut upload = WriteMultipart::new(store.put_multipart(&name).await?);
    upload.write(content);
    upload.finish().await?;
    store.rename(&name, &copy).await?;
    assert!(store.get(&copy).await?.bytes().await? == content);

    let created = store
        .put_opts(&name, "1".into(), PutMode::Create.into())
        .await?;
    let again = store
        .put_opts(&name, "2".into(), PutMode::Create.into())
        .await;
    assert!(
        matches!(again, Err(object_store::Error::AlreadyExists { .. })),
        "{again:?}"
    );
    store
        .put_opts(&name, "3".into(), PutMode::Update(created.into()).into())
        .await?;

    let listed: Vec<_> = store
        .list_with_offset(Some(&"object_store".into()), &copy)
        .try_collect()
        .await?;
    assert_eq!(
        listed
            .into_iter()
            .map(|object| object.location)
            .collect::<Vec<_>>(),
        [name]
    );
    Ok(())
}

#[test]
#[ignore = "test-all: needs aws-cli, boto3, rclone, restic, curl and aria2"]
fn stock_clients_survive_gateway_and_node_loss() {
    let (cluster, s3) = cluster_with_gateways(&["--metadata", "1", "--data", "4"]);
    let content = seeded_bytes(1, 21 * MIB);
    std::fs::create_dir_all(Path::new(&cluster.path("in")).join("sub dir")).unwrap();
    cluster.write("in/large", &content);
    cluster.write("in/empty", b"");
    cluster.write("in/sub dir/ü+%&.txt", b"small");
    s3.put("/blocks/large", &content);
    cluster.run(&["bucket", "set", "blocks", "--public"]);

    let runtime = tokio::runtime::Runtime::new().unwrap();
    let _entered = runtime.enter();
    let gate = Arc::new(Semaphore::new(0));
    let gateways = ["gateway-1", "gateway-2"].map(|name| cluster.address(name));
    let balancers: [_; CLIENT_NAMES.len() + 1] = std::array::from_fn(|_| StallingLoadBalancer {
        gateways: gateways.clone(),
        stalled: Arc::default(),
        gate: gate.clone(),
    });
    let cluster = &cluster;
    let endpoints = balancers.each_ref().map(StallingLoadBalancer::start);

    std::thread::scope(|scope| {
        let run = |(client, endpoint)| scope.spawn(move || run_client(cluster, client, endpoint));
        let mut clients: Vec<_> = CLIENT_NAMES.into_iter().zip(endpoints).map(run).collect();
        clients.push(scope.spawn(|| {
            runtime
                .block_on(run_object_store(
                    cluster,
                    endpoints[CLIENT_NAMES.len()],
                    &content,
                ))
                .unwrap()
        }));

        wait_until(
            "every client is in the middle of a transfer",
            WAIT_TIMEOUT,
            || {
                clients.iter().zip(&balancers).all(|(client, balancer)| {
                    client.is_finished() || balancer.stalled.load(Relaxed) > 0
                })
            },
        );
        cluster.control_node("kill", "gateway-1", &[]);
        cluster.control_node("kill", "data-1", &[]);
        gate.close();
    });

    assert!(
        balancers
            .iter()
            .all(|balancer| balancer.stalled.load(Relaxed) > 0)
    );
}

#[test]
#[ignore = "test-all: needs boto3"]
fn every_s3_operation_works_or_is_rejected_without_effect() {
    let (cluster, s3) = super::small_cluster();
    run_client(&cluster, "every-operation", s3.address.parse().unwrap());
}

#[test]
#[ignore = "test-all: needs aws-cli 2, s3cmd, boto3, nginx, the JavaScript SDK and Chromium"]
fn stock_clients_work_with_their_default_settings() {
    let (cluster, s3) = super::small_cluster();
    std::fs::create_dir(cluster.path("in")).unwrap();
    cluster.write("in/large", &seeded_bytes(1, 21 * MIB));
    cluster.write("in/门店 1.txt", b"small");
    for client in ["aws2", "s3cmd", "mc", "presigned", "nginx", "javascript"] {
        run_client(&cluster, client, s3.address.parse().unwrap());
    }
}
