//! Measures the store, the chain and Garage on simulated links of 100 Mbit/s and 60 ms. Needs root.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use tokio::runtime::Runtime;
use wmall_client::{ChainClient, ClientConfig};
use wmall_tests::s3::S3Client;
use wmall_tests::seeded_bytes;
use wmall_tests::sites::{MultiSiteCluster, OFFICE_SITE};
use wmall_tests::wan::{LinkQuality, SITE_NUMBERS, Wan, run_at_site, site_ip};

use crate::peers::garage::{self, Node};
use crate::report::Report;
use crate::setup::Setup;
use crate::size::{runs, sized};

const SMALL_FILE_BYTES: usize = 4096;
/// The packet loss rates to simulate. Each is paired with the download throughput to reach at that
/// loss rate, as a fraction of plain TCP's throughput.
const LOSS_RATES_AND_TARGETS: [(f64, f64); 3] = [(0.0, 0.85), (0.001, 0.8), (0.01, 0.7)];
const SAMPLES: u64 = 7;

fn large_file_bytes() -> usize {
    sized(32 << 20, 2 << 20)
}

fn median_seconds(samples: u64, mut work: impl FnMut(u64)) -> f64 {
    let mut times = Vec::from_iter((0..samples).map(|sample| {
        let started = Instant::now();
        work(sample);
        started.elapsed()
    }));
    times.sort();
    times[times.len() / 2].as_secs_f64()
}

fn mbit_per_second(length: usize, mut transfer: impl FnMut()) -> f64 {
    length as f64 * 8e-6 / median_seconds(runs() as u64, |_| transfer())
}

/// Estimates the round trips that `work` needs, from its median times at two link delays. CPU and
/// disk time cancel out in the difference.
fn estimate_round_trips(wan: &Wan, mut work: impl FnMut(u64)) -> f64 {
    let [far, near] = [120, 60].map(|round_trip_ms| {
        wan.set_link_quality(LinkQuality {
            round_trip_ms,
            ..LinkQuality::BETWEEN_CITIES
        });
        median_seconds(sized(SAMPLES, 1), |sample| work(round_trip_ms + sample))
    });
    (far - near) / 0.060
}

/// Returns the traffic between sites that `work` causes, as a multiple of the large file's size.
/// Counts until the links are quiet again.
fn measure_traffic_amplification(wan: &Wan, work: impl FnOnce()) -> f64 {
    let before = wan.sent_bytes();
    work();
    while kilobytes_per_second(wan, 1) > 200.0 {}
    (wan.sent_bytes() - before) as f64 / large_file_bytes() as f64
}

fn kilobytes_per_second(wan: &Wan, seconds: u64) -> f64 {
    let before = wan.sent_bytes();
    std::thread::sleep(Duration::from_secs(seconds));
    (wan.sent_bytes() - before) as f64 / 1e3 / seconds as f64
}

fn download_with_bbr(content: &[u8]) {
    let listener = run_at_site(1, || TcpListener::bind((site_ip(1), 0))).unwrap();
    rustix::net::sockopt::set_tcp_congestion(&listener, "bbr").expect("the kernel has no BBR");
    std::thread::scope(|scope| {
        scope.spawn(|| listener.accept().unwrap().0.write_all(content).unwrap());
        run_at_site(OFFICE_SITE, || {
            TcpStream::connect(listener.local_addr()?)?.read_to_end(&mut Vec::new())
        })
        .unwrap();
    });
}

/// Returns the round trips of a small PUT, and of the first GET.
fn s3_round_trips(wan: &Wan, site: usize, s3: &S3Client, bucket: &str) -> [f64; 2] {
    run_at_site(site, || {
        [
            estimate_round_trips(wan, |n| {
                drop(s3.put(
                    &format!("/{bucket}/s3-{n}"),
                    &seeded_bytes(n, SMALL_FILE_BYTES),
                ))
            }),
            estimate_round_trips(wan, |n| {
                drop(s3.call(&format!("GET /{bucket}/s3-{n}")).assert_status(200))
            }),
        ]
    })
}

pub(crate) fn run(setup: &Setup, report: &mut Report) -> Result<()> {
    let directory = &setup.directory;
    let sites = MultiSiteCluster::up(LinkQuality::BETWEEN_CITIES);
    sites.start_chain();

    // The clients are not at the leader's site.
    let [_, site, other] = sites.leader_and_followers();
    measure_latency(&sites, site, report)?;

    let content = sites.random_file("large", large_file_bytes());
    let get = |site| drop(sites.run(site, "get files/large -O /dev/null"));
    let mut traffic = |what: &str, wanted: f64, work: &dyn Fn()| {
        report.add_row_with_maximum(
            &format!("traffic of {what}"),
            100.0 * measure_traffic_amplification(&sites.wan, work),
            wanted,
            "% of the file",
        );
    };
    traffic("a put", 220.0, &|| {
        drop(sites.run(site, "put large files/large"))
    });
    traffic("a get beside a copy", 2.0, &|| get(site));
    traffic("a get without a copy", 115.0, &|| get(OFFICE_SITE));

    sites.kill(&format!("data-{other}"));
    sites.random_file("missed", large_file_bytes());
    sites.run(site, "put missed files/missed");
    std::thread::sleep(Duration::from_secs(10));
    traffic("a repair", 115.0, &|| {
        sites.start(&format!("data-{other}"));
        sites.wait_repaired(site);
    });

    for (loss, wanted) in LOSS_RATES_AND_TARGETS {
        sites.wan.set_link_quality(LinkQuality {
            loss,
            ..LinkQuality::BETWEEN_CITIES
        });
        let tcp = mbit_per_second(large_file_bytes(), || download_with_bbr(&content));
        let own = mbit_per_second(large_file_bytes(), || get(OFFICE_SITE));
        let what = format!("get of 32 MiB at {}% loss", 100.0 * loss);
        report.add_comparison_row(
            &what,
            format!("{own:.0} Mbit/s"),
            format!("TCP with BBR: {tcp:.0} Mbit/s"),
            own / tcp,
            wanted,
        );
    }

    sites.wan.set_link_quality(LinkQuality::BETWEEN_CITIES);
    report.add_row_with_maximum(
        "idle traffic of store, gateway and chain",
        kilobytes_per_second(&sites.wan, sized(30, 2)),
        10.0,
        "kB/s",
    );

    drop(sites);
    if let Err(error) = compare_with_garage(directory, &content, report) {
        report.add_row_without_target("Garage", &format!("{error:#}"), "");
    }
    Ok(())
}

fn measure_latency(sites: &MultiSiteCluster, site: usize, report: &mut Report) -> Result<()> {
    let wan = &sites.wan;
    let [s3_put, s3_get] = s3_round_trips(wan, site, &sites.start_gateway(site), "files");
    let put = estimate_round_trips(wan, |n| {
        sites.random_file("small", SMALL_FILE_BYTES);
        sites.run(site, &format!("put small files/{n}"));
    });
    let get = estimate_round_trips(wan, |n| {
        drop(sites.run(site, &format!("get files/{n} -O /dev/null")))
    });

    // The payer is not at the site of its account's home validator.
    let payer = sites.load_account_key("payer");
    let away = (usize::from(payer.account().0[0]) + 1) % SITE_NUMBERS.len() + 1;
    let by_cli = estimate_round_trips(wan, |_| _ = sites.pay(away));

    let config = ClientConfig::load(&sites.path("net/client.toml"))?
        .chain
        .context("no chain")?;
    let chain = ChainClient::new(&config, Duration::from_secs(60))?;
    let transfer = wmall_chain_runtime::assets::Act::Transfer {
        asset: wmall_ledger::AssetId(0),
        outputs: vec![(sites.load_account_key("payee").account(), 1)],
    }
    .body();
    let by_sdk = run_at_site(away, || {
        let runtime = Runtime::new().unwrap();
        estimate_round_trips(wan, |_| {
            assert_eq!(
                runtime
                    .block_on(chain.act(&payer, transfer.clone()))
                    .unwrap()
                    .receipt
                    .code,
                0
            )
        })
    });

    for (what, figure, wanted) in [
        ("S3 GET", s3_get, 2.0),
        ("S3 PUT", s3_put, 4.0),
        ("`wmall put`", put, 7.0),
        ("`wmall get`", get, 7.0),
        ("transfer to final, command line", by_cli, 12.0),
        ("transfer to final, SDK", by_sdk, 7.0),
    ] {
        report.add_row_with_maximum(what, figure, wanted, "round trips");
    }
    Ok(())
}

/// Measures Garage with a storage node at each of three sites, and a gateway node at the office.
/// Garage uses the host's TCP settings.
fn compare_with_garage(directory: &Path, content: &[u8], report: &mut Report) -> Result<()> {
    let program =
        crate::peers::find_program("garage").context("not installed; run `make peers`")?;
    let wan = Wan::up(LinkQuality::BETWEEN_CITIES);
    let nodes = SITE_NUMBERS.map(|site| Node {
        site,
        rpc: format!("{}:3901", site_ip(site)),
        s3: 3900,
    });
    let (_processes, key) = Runtime::new()?.block_on(garage::start(&program, directory, &nodes))?;
    // Give Garage time to measure its latencies, so that it prefers nearby nodes.
    std::thread::sleep(Duration::from_secs(20));

    let s3 = S3Client {
        address: "127.0.0.1:3900".into(),
        key: Some(key),
        region: "garage",
    };
    let tcp = run_at_site(1, || {
        std::fs::read_to_string("/proc/sys/net/ipv4/tcp_congestion_control")
    })?;
    let name = format!(
        "Garage {} over {}",
        garage::installed_version(&program)?,
        tcp.trim()
    );
    let mut add = |what: &str, figure: f64, unit: &str| {
        report.add_row_without_target(
            &format!("{name}: {what}"),
            &format!("{figure:.1} {unit}"),
            "",
        )
    };

    add("idle traffic", kilobytes_per_second(&wan, 20), "kB/s");
    let [put, get] = s3_round_trips(&wan, 2, &s3, "bench");
    add("S3 GET", get, "round trips");
    add("S3 PUT", put, "round trips");

    let get = |site, name: &str| {
        drop(run_at_site(site, || {
            s3.call(&format!("GET /bench/{name}")).assert_status(200)
        }))
    };
    let put = |name: &str, content: &[u8]| {
        drop(run_at_site(2, || {
            s3.put(&format!("/bench/{name}"), content)
        }))
    };
    add(
        "traffic of a put",
        100.0 * measure_traffic_amplification(&wan, || put("large", content)),
        "% of the file",
    );
    add(
        "traffic of a get beside a copy",
        100.0 * measure_traffic_amplification(&wan, || get(2, "large")),
        "% of the file",
    );
    add(
        "traffic of a get without a copy",
        100.0 * measure_traffic_amplification(&wan, || get(OFFICE_SITE, "large")),
        "% of the file",
    );

    for (loss, _) in LOSS_RATES_AND_TARGETS {
        wan.set_link_quality(LinkQuality {
            loss,
            ..LinkQuality::BETWEEN_CITIES
        });
        let seconds = median_seconds(1, |_| get(OFFICE_SITE, "large"));
        add(
            &format!("get of 32 MiB at {}% loss", 100.0 * loss),
            large_file_bytes() as f64 * 8e-6 / seconds,
            "Mbit/s",
        );
    }
    Ok(())
}
