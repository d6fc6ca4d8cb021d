//! `wmall devnet demo`: starts a cluster, uploads files, kills a node, then downloads and verifies the files.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use tokio::fs::File;
use wmall_client_store::{Client, PutOptions, Source};
use wmall_proto::rpc::Ack;
use wmall_proto::status::NodeState;
use wmall_proto::{BucketName, FileId, ObjectName};

use crate::blocks;
use crate::cluster::Devnet;
pub use crate::demo_output::Say;
use crate::error::{DevnetError, io_error_at};
use crate::layout::NodeKind;
#[cfg(feature = "ledger")]
use crate::ledger::{demo_chain, demo_points};
use crate::plan::UpOptions;

/// Seed and size in bytes of the sample files that are generated if the user supplies none.
const SAMPLE_FILES: [(u64, u64); 5] = [
    (1, 80),
    (2, 215_000),
    (3, 1_250_000),
    (4, 9_000_000),
    (5, 24_000_000),
];

const FETCH_TIMEOUT: Duration = Duration::from_secs(300);

struct UploadedFile {
    path: PathBuf,
    id: FileId,
}

/// Runs the demo in `folder`. If that directory was empty or absent before the demo, it is deleted
/// afterwards. If the cluster fails to start, the directory is kept for its logs.
pub async fn run(
    folder: &Path,
    binary: &Path,
    files: &[PathBuf],
    say: Say<'_>,
) -> Result<(), DevnetError> {
    let started = Instant::now();
    let is_own = wmall_setup::require_paths_unused([folder.into()]).is_ok();
    fs::create_dir_all(folder).map_err(io_error_at(folder))?;
    let files = if files.is_empty() {
        generate_sample_files(folder)?
    } else {
        files.to_vec()
    };

    let validators = if cfg!(feature = "ledger") {
        ", 4 validators"
    } else {
        ""
    };
    say(&format!(
        "1. Starting a local cluster: 3 metadata nodes, 5 data nodes{validators} and a gateway, each in its own process."
    ));
    let options = UpOptions {
        gateways: 1,
        detach: false,
        ..UpOptions::default()
    };
    #[cfg(feature = "ledger")]
    let up = demo_chain::start_cluster(folder, binary, options).await;
    #[cfg(not(feature = "ledger"))]
    let up = Devnet::up(folder, binary, &options).await;
    let mut devnet = up.inspect_err(|_| {
        say(&format!(
            "   The cluster failed to start. Its logs are under {}.",
            folder.display()
        ))
    })?;

    let outcome = run_steps(&mut devnet, folder, binary, &files, say).await;
    let outcome = match outcome.and(devnet.down()) {
        Ok(()) => crate::demo_repair::run(&folder.join("repair"), binary, say).await,
        failed => failed,
    };

    if is_own {
        let _ = fs::remove_dir_all(folder);
    }
    outcome?;

    say(&format!(
        "Demo finished in {:.1} s. All nodes are stopped and the demo's data is deleted.",
        started.elapsed().as_secs_f64()
    ));
    say(&format!(
        "To open the dashboard of a cluster of your own, run:\n   {0} devnet up --dir /tmp/net --detach\n   \
         {0} --config /tmp/net/client.toml dashboard",
        binary.display()
    ));
    Ok(())
}

fn generate_sample_files(directory: &Path) -> Result<Vec<PathBuf>, DevnetError> {
    let mut paths = Vec::new();
    for (seed, size) in SAMPLE_FILES {
        let path = directory.join(format!("generated-{seed}.blk"));
        let file = fs::File::create(&path).map_err(io_error_at(&path))?;
        let mut out = std::io::BufWriter::new(file);
        blocks::write_file(&mut out, seed, size).map_err(io_error_at(&path))?;
        std::io::Write::flush(&mut out).map_err(io_error_at(&path))?;
        paths.push(path);
    }
    Ok(paths)
}

async fn run_steps(
    devnet: &mut Devnet,
    folder: &Path,
    binary: &Path,
    files: &[PathBuf],
    say: Say<'_>,
) -> Result<(), DevnetError> {
    let store = devnet.connect().await?;
    say(&format!("   {}", store.status().await?.summary));

    say("2. Uploading files. Each is split into chunks, and every chunk is stored on three nodes:");
    let bucket = BucketName::new("blocks").map_err(|e| DevnetError::Plan(e.to_string()))?;
    store
        .create_bucket(
            bucket.clone(),
            None,
            wmall_proto::pool::BucketRules::default(),
        )
        .await?;

    let mut stored = Vec::new();
    for path in files {
        stored.push(upload_file(&store, &bucket, path, say).await?);
    }

    say(
        "3. Listing the nodes that hold each chunk, and its redundancy grade (up to 3 chunks per file):",
    );
    show_placement(&store, &stored, say).await?;

    let victim = pick_node_to_kill(&store, &stored).await?;
    say(&format!(
        "4. Killing {victim} with SIGKILL to simulate a crash."
    ));
    devnet.kill(&victim)?;

    say("5. Downloading every file while that node is down, and comparing it with the original:");
    for file in &stored {
        download_and_compare(&store, file, say).await?;
    }

    say(
        "6. Verifying a Merkle proof that a chunk belongs to a file, using only the file's content ID \
         (CID):",
    );
    show_chunk_proof(&store, &stored, say).await?;

    say("7. Making the bucket public, and fetching a block by its URL, as geth or curl would:");
    store.set_public(bucket.clone(), true).await?;
    let mut nodes = devnet.nodes().into_iter().map(|node| node.entry);
    let gateway = nodes.find(|node| node.kind == NodeKind::Gateway);
    let gateway = gateway.ok_or_else(|| DevnetError::Plan("the demo has no gateway".into()))?;
    let gateway_url = format!("http://{}", gateway.address);
    fetch_through_gateway(&gateway_url, &bucket, &stored, say).await?;

    say(
        "   A directory is published under one CID. Its second snapshot moves only what has changed:",
    );
    crate::demo_snapshots::run(binary, folder, &bucket, &gateway_url, say).await?;

    say("8. Waiting for the cluster to detect the crashed node:");
    let deadline = Instant::now() + Duration::from_secs(15);
    let status = loop {
        let status = store.status().await?;
        if status.nodes.iter().any(|n| n.state != NodeState::Up) || Instant::now() >= deadline {
            break status;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    };
    say(&format!("   {}", status.summary));
    store.close().await;

    #[cfg(feature = "ledger")]
    {
        demo_chain::run_steps(devnet, files, say).await?;
        demo_points::run_steps(devnet.layout(), say).await?;
    }
    Ok(())
}

async fn upload_file(
    store: &Client,
    bucket: &BucketName,
    path: &Path,
    say: Say<'_>,
) -> Result<UploadedFile, DevnetError> {
    let name = path
        .file_name()
        .map_or_else(|| "file".into(), |n| n.to_string_lossy().into_owned());
    let object = ObjectName::new(name.clone()).map_err(|e| DevnetError::Plan(e.to_string()))?;
    let options = PutOptions {
        ack: Ack::All,
        object: Some((bucket.clone(), object)),
        ..PutOptions::default()
    };

    let started = Instant::now();
    let mut file = File::open(path).await.map_err(io_error_at(path))?;
    let summary = store.put(&mut file, &options).await?;

    say(&format!(
        "   {name}: {} bytes in {} chunk(s), uploaded in {:.0} ms\n     content ID: {}",
        summary.size,
        summary.chunks,
        started.elapsed().as_secs_f64() * 1e3,
        summary.id
    ));
    Ok(UploadedFile {
        path: path.to_path_buf(),
        id: summary.id,
    })
}

async fn show_placement(
    store: &Client,
    stored: &[UploadedFile],
    say: Say<'_>,
) -> Result<(), DevnetError> {
    for file in stored {
        let (manifest, _) = store.manifest(&Source::File(file.id)).await?;
        for (number, chunk) in manifest.chunks().iter().enumerate().take(3) {
            for view in store.chunk(*chunk).await? {
                let nodes: Vec<&str> = view.pieces.iter().map(|p| p.node.as_str()).collect();
                let name = file.path.file_name().unwrap_or_default().to_string_lossy();
                say(&format!(
                    "   {name} chunk {number}: {} (grade: {})",
                    nodes.join(", "),
                    view.grade.as_str()
                ));
            }
        }
    }
    Ok(())
}

/// Picks the node to kill: the first holder of the first chunk of the last file that has chunks.
async fn pick_node_to_kill(store: &Client, stored: &[UploadedFile]) -> Result<String, DevnetError> {
    for file in stored.iter().rev() {
        let (manifest, _) = store.manifest(&Source::File(file.id)).await?;
        for chunk in manifest.chunks().iter().take(1) {
            if let Some(piece) = store
                .chunk(*chunk)
                .await?
                .iter()
                .find_map(|v| v.pieces.first())
            {
                return Ok(piece.node.to_string());
            }
        }
    }
    Ok("data-1".into())
}

async fn download_and_compare(
    store: &Client,
    file: &UploadedFile,
    say: Say<'_>,
) -> Result<(), DevnetError> {
    let started = Instant::now();
    let mut download = store.get(&Source::File(file.id), None).await?;
    let mut hasher = blake3::Hasher::new();
    let mut length = 0;
    while let Some(part) = download.next().await? {
        hasher.update(&part);
        length += part.len();
    }

    let original = fs::read(&file.path).map_err(io_error_at(&file.path))?;
    if hasher.finalize() != blake3::hash(&original) {
        return Err(DevnetError::Node(format!(
            "the download of {} differs from the original",
            file.path.display()
        )));
    }

    let name = file.path.file_name().unwrap_or_default().to_string_lossy();
    let ms = started.elapsed().as_secs_f64() * 1e3;
    say(&format!(
        "   {name}: {length} bytes, identical to the original ({ms:.0} ms)"
    ));
    Ok(())
}

async fn show_chunk_proof(
    store: &Client,
    stored: &[UploadedFile],
    say: Say<'_>,
) -> Result<(), DevnetError> {
    let Some(file) = stored.last() else {
        return Ok(());
    };
    let (manifest, _) = store.manifest(&Source::File(file.id)).await?;
    let number = manifest.chunks().len().saturating_sub(1);
    let Some(proof) = manifest.prove(number) else {
        return Ok(());
    };

    proof
        .verify(file.id)
        .map_err(|e| DevnetError::Node(e.to_string()))?;
    say(&format!(
        "   verified: chunk {number} (of {}, counted from 0) belongs to file {}",
        proof.count(),
        file.id
    ));
    Ok(())
}

/// Downloads the first file from the gateway over anonymous HTTP.
async fn fetch_through_gateway(
    gateway_url: &str,
    bucket: &BucketName,
    stored: &[UploadedFile],
    say: Say<'_>,
) -> Result<(), DevnetError> {
    let Some(file) = stored.first() else {
        return Ok(());
    };

    let name = file.path.file_name().unwrap_or_default().to_string_lossy();
    let url = format!(
        "{gateway_url}/{bucket}/{}",
        wmall_gateway::encode_path(&name)
    );
    say(&format!("   GET {url}"));

    let hash = hash_download(&url).await;
    let hash = hash.map_err(|error| {
        DevnetError::Node(format!("cannot fetch {name} from the gateway: {error}"))
    })?;
    if hash != blake3::hash(&fs::read(&file.path).map_err(io_error_at(&file.path))?) {
        return Err(DevnetError::Node(format!(
            "the gateway's copy of {name} differs from the original"
        )));
    }

    say("   identical to the original; the gateway verified every byte against the content ID");
    Ok(())
}

async fn hash_download(url: &str) -> reqwest::Result<blake3::Hash> {
    let client = reqwest::Client::builder()
        .no_proxy()
        .tls_certs_only([])
        .timeout(FETCH_TIMEOUT)
        .build()?;
    let mut response = client.get(url).send().await?.error_for_status()?;

    let mut hasher = blake3::Hasher::new();
    while let Some(part) = response.chunk().await? {
        hasher.update(&part);
    }
    Ok(hasher.finalize())
}
