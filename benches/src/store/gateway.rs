//! `BENCH=gateway` compares the gateway with MinIO for `rs:4+2`, and with Ceph for `3x`. All stores have the same client,
//! encryption on every connection, and fsync.
//!
//! `WMALL_RUNS=n` sets the number of rounds, and `WMALL_STORES` selects a subset of
//! `rs:4+2,MinIO,3x,Ceph`.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Instant;

use anyhow::{Context, Result};
use wmall_devnet::{Devnet, NodeKind, UpOptions};
use wmall_proto::Scheme;
use wmall_proto::pool::BucketRules;

use crate::machine;
use crate::memory;
use crate::peers::chart::{self, Bar};
use crate::peers::https::{ACCESS_KEY, TlsCertificateFiles};
use crate::peers::{Processes, ceph, minio, retry_until_ok, s3};
use crate::processor::cpu_seconds_of;
use crate::report::{Report, bytes_to_mib, median};
use crate::setup::Setup;
use crate::size::{runs, sized};
use crate::store::limits::MachineLimits;
use crate::store::small::{self, CLIENT_COUNT};

const GATEWAY_NAME: &str = "gateway-1";

fn large_file_bytes() -> u64 {
    sized(512 << 20, 24 << 20)
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Workload {
    LargePut,
    LargeGet,
    UnalignedPut,
    ConcurrentPut,
    ConcurrentGet,
    SmallPut,
    SmallGet,
}

impl Workload {
    const ALL: [Self; 7] = [
        Self::LargePut,
        Self::LargeGet,
        Self::UnalignedPut,
        Self::ConcurrentPut,
        Self::ConcurrentGet,
        Self::SmallPut,
        Self::SmallGet,
    ];

    fn name(self) -> &'static str {
        match self {
            Self::LargePut => "put 512 MiB in parts of 8 MiB",
            Self::LargeGet => "cold get of 512 MiB",
            Self::UnalignedPut => "put 512 MiB in parts of 5 MiB",
            Self::ConcurrentPut => "put 512 MiB, 32 clients",
            Self::ConcurrentGet => "cold get of 512 MiB, 32 clients",
            Self::SmallPut => "put 16 KiB, 32 clients",
            Self::SmallGet => "cold get of 16 KiB, 32 clients",
        }
    }

    async fn run(self, clients: &s3::Clients) -> Result<()> {
        match self {
            Self::LargePut => {
                s3::put_in_parts(&clients[0], "aligned", large_file_bytes(), 8 << 20).await
            }
            Self::LargeGet => s3::get_whole(&clients[0], "aligned", large_file_bytes()).await,
            Self::UnalignedPut => {
                s3::put_in_parts(&clients[0], "unaligned", large_file_bytes(), 5 << 20).await
            }
            Self::ConcurrentPut | Self::ConcurrentGet => {
                let bytes = large_file_bytes() / clients.len() as u64;
                let transfers = clients.iter().enumerate().map(async |(number, client)| {
                    let name = format!("concurrent-{number}");
                    match self {
                        Self::ConcurrentPut => {
                            s3::put_in_parts(client, &name, bytes, 8 << 20).await
                        }
                        _ => s3::get_whole(client, &name, bytes).await,
                    }
                });
                futures_util::future::try_join_all(transfers)
                    .await
                    .map(drop)
            }
            Self::SmallPut => small::time_calls(
                clients,
                "file",
                small::file_count(),
                small::file_count(),
                s3::put,
            )
            .await
            .map(drop),
            Self::SmallGet => small::time_calls(
                clients,
                "file",
                small::file_count(),
                small::file_count(),
                s3::get,
            )
            .await
            .map(drop),
        }
    }

    fn bytes_and_rate(self, cost: WorkloadCost) -> (u64, String) {
        match self {
            Self::SmallPut | Self::SmallGet => (
                (small::file_count() * small::FILE_BYTES) as u64,
                format!("{:.0}/s", small::file_count() as f64 / cost.seconds),
            ),
            _ => (
                large_file_bytes(),
                format!(
                    "{:.0} MiB/s",
                    bytes_to_mib(large_file_bytes()) / cost.seconds
                ),
            ),
        }
    }

    fn chart_bar(self, store: &str, cost: WorkloadCost) -> Bar {
        let (_, rate) = self.bytes_and_rate(cost);
        Bar {
            label: format!("{store}: {rate}"),
            rate: 1.0 / cost.seconds,
        }
    }

    fn describe(self, cost: WorkloadCost) -> String {
        let (bytes, rate) = self.bytes_and_rate(cost);
        format!(
            "{rate}, {:.1} CPU s, {:.1} bytes written per byte",
            cost.cpu_seconds,
            cost.written_bytes / bytes as f64
        )
    }
}

/// The wall time of a workload, with the servers' CPU time and written bytes as counted by the
/// kernel.
#[derive(Clone, Copy)]
struct WorkloadCost {
    seconds: f64,
    cpu_seconds: f64,
    written_bytes: f64,
}

/// Returns the CPU seconds and the written bytes of these processes so far.
pub(super) fn cpu_seconds_and_written_bytes(servers: &[u32]) -> Result<[f64; 2]> {
    servers
        .iter()
        .try_fold([0.0; 2], |[cpu_seconds, written], pid| {
            let process = Path::new("/proc").join(pid.to_string());
            let [user, system] = cpu_seconds_of(&process).context("a server has exited")?;
            let io = std::fs::read_to_string(process.join("io"))?;
            let bytes = io
                .lines()
                .find_map(|line| line.strip_prefix("write_bytes: "))
                .context("the kernel does not count I/O")?;
            Ok([cpu_seconds + user + system, written + bytes.parse::<f64>()?])
        })
}

/// Returns the bytes that all data nodes have sent and received over each transport.
async fn quic_and_tcp_bytes(devnet: Option<&Devnet>) -> Result<[f64; 2]> {
    let mut totals = [0.0; 2];
    for node in devnet.iter().flat_map(|devnet| devnet.nodes()) {
        let metrics = machine::fetch_metrics(node.entry.ops).await?;
        for (total, transport) in totals.iter_mut().zip(["quic", "tcp"]) {
            let name = format!("wmall_transport_bytes_total{{transport=\"{transport}\"}} ");
            let bytes = metrics.lines().find_map(|line| line.strip_prefix(&name));
            *total += bytes.map_or(Ok(0.0), str::parse)?;
        }
    }
    Ok(totals)
}

/// The results of one store, from all rounds.
#[derive(Default)]
struct StoreResults {
    costs: BTreeMap<Workload, Vec<WorkloadCost>>,
    peak_memory: u64,
    /// The share of the data nodes' bytes that went over QUIC during each concurrent workload.
    quic_shares: Vec<f64>,
}

impl StoreResults {
    async fn measure(
        &mut self,
        clients: &s3::Clients,
        servers: &[u32],
        devnet: Option<&Devnet>,
    ) -> Result<()> {
        retry_until_ok(|| {
            small::time_calls(
                clients,
                "warm",
                4 * CLIENT_COUNT,
                small::file_count(),
                s3::put,
            )
        })
        .await?;
        s3::put_in_parts(&clients[0], "warm", large_file_bytes() / 8, 8 << 20).await?;

        for work in Workload::ALL {
            machine::empty_page_cache()?;
            let transferred_before = quic_and_tcp_bytes(devnet).await?;
            let before = cpu_seconds_and_written_bytes(servers)?;
            let started = Instant::now();
            work.run(clients).await?;
            let seconds = started.elapsed().as_secs_f64();
            let after = cpu_seconds_and_written_bytes(servers)?;

            if devnet.is_some() && matches!(work, Workload::ConcurrentPut | Workload::ConcurrentGet)
            {
                let transferred = quic_and_tcp_bytes(devnet).await?;
                let [quic, tcp] = [0, 1].map(|n| transferred[n] - transferred_before[n]);
                self.quic_shares.push(quic / (quic + tcp));
            }

            let cost = WorkloadCost {
                seconds,
                cpu_seconds: after[0] - before[0],
                written_bytes: after[1] - before[1],
            };
            eprintln!("  {}: {}", work.name(), work.describe(cost));
            self.costs.entry(work).or_default().push(cost);
        }

        for pid in servers {
            self.peak_memory = self.peak_memory.max(memory::peak_resident_bytes(*pid)?);
        }
        Ok(())
    }

    async fn measure_peer(
        &mut self,
        (processes, port): (Processes, u16),
        https: &TlsCertificateFiles,
    ) -> Result<()> {
        https.create_bucket(port).await?;
        let servers = Vec::from_iter(processes.0.iter().map(std::process::Child::id));
        self.measure(&https.clients(port, ACCESS_KEY)?, &servers, None)
            .await
    }

    async fn measure_wmall_store(
        &mut self,
        mut devnet: Devnet,
        https: &TlsCertificateFiles,
    ) -> Result<()> {
        let config = devnet
            .layout()
            .config(&GATEWAY_NAME.parse()?, &NodeKind::Gateway);
        let tls = format!(
            "\n[tls]\ncertificate = {:?}\nkey = {:?}\n",
            https.certificate, https.key
        );
        std::fs::write(&config, std::fs::read_to_string(&config)? + &tls)?;
        devnet.stop(GATEWAY_NAME)?;
        devnet.start(GATEWAY_NAME, false).await?;

        let (port, id, secret) = new_key(&devnet).await?;
        let servers = Vec::from_iter(devnet.nodes().iter().map(|node| node.entry.pid));
        let measured = self
            .measure(
                &https.clients(port, (&id, &secret))?,
                &servers,
                Some(&devnet),
            )
            .await;
        devnet.down()?;
        measured
    }

    fn median(&self, work: Workload) -> WorkloadCost {
        let of =
            |field: fn(&WorkloadCost) -> f64| median(self.costs[&work].iter().map(field).collect());
        WorkloadCost {
            seconds: of(|cost| cost.seconds),
            cpu_seconds: of(|cost| cost.cpu_seconds),
            written_bytes: of(|cost| cost.written_bytes),
        }
    }
}

/// Starts a cluster with a bucket and a gateway.
pub(super) async fn start_cluster_with_gateway(
    directory: &Path,
    binary: &Path,
    scheme: Scheme,
) -> Result<Devnet> {
    let options = UpOptions {
        data: scheme.width() as u32,
        schemes: vec![scheme],
        gateways: 1,
        ip: machine::benchmark_ip_address(),
        detach: false,
        ..UpOptions::default()
    };
    let devnet = Devnet::up(directory, binary, &options).await?;

    devnet
        .connect()
        .await?
        .create_bucket(s3::BUCKET.parse()?, None, BucketRules::default())
        .await?;
    Ok(devnet)
}

/// Returns the gateway's port, and the id and the secret of a new access key.
pub(super) async fn new_key(devnet: &Devnet) -> Result<(u16, String, String)> {
    let (id, secret) = devnet
        .connect()
        .await?
        .create_key("s3".parse()?, Vec::new(), None)
        .await?;
    let gateway = devnet
        .nodes()
        .into_iter()
        .find(|node| node.entry.name.as_str() == GATEWAY_NAME)
        .context("no gateway")?;
    Ok((
        gateway.entry.address.port(),
        id.to_string(),
        secret.expose(),
    ))
}

pub(crate) fn run(setup: &Setup, report: &mut Report) -> Result<()> {
    setup
        .runtime
        .block_on(compare(&setup.directory, &setup.binary, report))
}

async fn compare(directory: &Path, binary: &Path, report: &mut Report) -> Result<()> {
    let https = TlsCertificateFiles::create(&directory.join("tls"))?;
    let stores = std::env::var("WMALL_STORES").unwrap_or("rs:4+2,MinIO,3x,Ceph".into());

    // The stores take turns, so that a change in the machine's speed affects all of them.
    let mut all: BTreeMap<&str, StoreResults> = BTreeMap::new();
    for store in (0..runs()).flat_map(|_| stores.split(',')) {
        eprintln!("{store}");
        let home = tempfile::tempdir_in(directory.canonicalize()?)?;
        let results = all.entry(store).or_default();
        match store {
            "MinIO" => {
                results
                    .measure_peer(minio::start_cluster(home.path(), &https)?, &https)
                    .await?
            }
            "Ceph" => {
                results
                    .measure_peer(ceph::start_cluster(home.path(), &https)?, &https)
                    .await?
            }
            scheme => {
                results
                    .measure_wmall_store(
                        start_cluster_with_gateway(
                            &home.path().join("net"),
                            binary,
                            scheme.parse()?,
                        )
                        .await?,
                        &https,
                    )
                    .await?
            }
        }
    }

    let pairs = [
        (
            "rs:4+2",
            "MinIO",
            [
                Some(1.15),
                Some(1.2),
                Some(1.05),
                None,
                None,
                Some(4.0),
                Some(4.0),
            ],
        ),
        (
            "3x",
            "Ceph",
            [Some(1.5), Some(1.3), None, None, None, None, None],
        ),
    ];
    let limits = MachineLimits::measure(directory)?;
    let mut rows = Vec::new();
    for (scheme, peer, targets) in pairs {
        let Some(own) = all.get(scheme) else { continue };
        for (work, target) in Workload::ALL.into_iter().zip(targets) {
            let Some(theirs) = all.get(peer).map(|results| results.median(work)) else {
                continue;
            };
            let ours = own.median(work);
            rows.push((
                work.name(),
                [
                    work.chart_bar(&format!("Wmall {scheme}"), ours),
                    work.chart_bar(peer, theirs),
                ],
            ));

            let what = format!("{scheme}: {}", work.name());
            let reference = format!("{peer}: {}", work.describe(theirs));
            match target {
                Some(target) => report.add_comparison_row(
                    &what,
                    work.describe(ours),
                    reference,
                    theirs.seconds / ours.seconds,
                    target,
                ),
                None => report.add_row_without_target(&what, &work.describe(ours), &reference),
            }
        }

        for (work, limit) in [
            (Workload::LargePut, limits.put_rate(scheme.parse()?)),
            (Workload::LargeGet, limits.get_rate()),
        ] {
            let share = large_file_bytes() as f64 / own.median(work).seconds / limit;
            report.add_row_without_target(
                &format!("{scheme}: the machine's limit for {}", work.name()),
                &format!("{:.0} MiB/s", bytes_to_mib(limit as u64)),
                &format!("{share:.2} of it reached"),
            );
        }
        report.add_row_with_maximum(
            &format!("{scheme}: bytes over QUIC with 32 clients"),
            100.0 * own.quic_shares.iter().copied().fold(0.0, f64::max),
            1.0,
            "%",
        );

        let ratio =
            own.median(Workload::LargePut).seconds / own.median(Workload::UnalignedPut).seconds;
        report.add_comparison_row(
            scheme,
            "parts of 5 MiB".into(),
            "of 8 MiB".into(),
            ratio,
            0.9,
        );
        report.add_row_with_maximum(
            &format!("{scheme}: peak memory of a process, with the gateway's cache"),
            bytes_to_mib(own.peak_memory),
            768.0,
            "MiB",
        );
    }

    std::fs::write(binary.with_file_name("peers.svg"), chart::draw(&rows)?)?;
    Ok(())
}
