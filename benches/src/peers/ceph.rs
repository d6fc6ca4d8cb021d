//! Starts Ceph with one monitor, three OSDs on BlueStore files, and the RADOS gateway. All connections are encrypted.

use std::path::Path;
use std::process::Command;

use anyhow::Result;

use super::https::{ACCESS_KEY, TlsCertificateFiles};
use super::{Processes, free_ports, run_to_end};
use crate::machine;

const CEPH_CLUSTER_ID: &str = "00000000-0000-4000-8000-0000000000ff";
const OSD_COUNT: usize = 3;

fn configuration(
    directory: &Path,
    https: &TlsCertificateFiles,
    monitor: &str,
    s3_port: u16,
) -> String {
    let ip = machine::benchmark_ip_address();
    let [home, certificate, key] = [directory, &https.certificate, &https.key].map(Path::display);

    format!(
        "[global]
fsid = {CEPH_CLUSTER_ID}
mon_host = {monitor}
keyring = {home}/keyring
run_dir = {home}
crash_dir = {home}
log_file = {home}/$name.log
mon_cluster_log_file = {home}/cluster.log
mon_data = {home}/$name
osd_data = {home}/$name
rgw_data = {home}
ms_bind_msgr1 = false
ms_client_mode = secure
ms_cluster_mode = secure
ms_service_mode = secure
osd_crush_chooseleaf_type = 0
osd_pool_default_size = 3
osd_pool_default_pg_num = 16
bluestore_block_size = 8G
rgw_frontends = beast ssl_endpoint={ip}:{s3_port} ssl_certificate={certificate} ssl_private_key={key} tcp_nodelay=1
[osd]
public_addr = {ip}
cluster_addr = {ip}
"
    )
}

/// Returns the processes, and the S3 port.
pub(crate) fn start_cluster(
    directory: &Path,
    https: &TlsCertificateFiles,
) -> Result<(Processes, u16)> {
    let [monitor_port, s3_port] = free_ports()?;
    let monitor = format!("[v2:{}:{monitor_port}]", machine::benchmark_ip_address());
    let file = directory.join("ceph.conf");
    std::fs::write(&file, configuration(directory, https, &monitor, s3_port))?;

    let command = |line: &str| {
        let mut command = Command::new("sh");
        command
            .args(["-c", &format!("exec {line}")])
            .current_dir(directory)
            .env("CEPH_CONF", &file);
        command
    };
    let run = |line: &str| run_to_end(&mut command(line));
    let mut processes = Processes::default();
    let mut start = |line: &str| processes.start(&mut command(line), &directory.join("output.log"));

    run("ceph-authtool --create-keyring keyring")?;
    for name in ["mon.", "client.admin", "osd.0", "osd.1", "osd.2"] {
        run(&format!(
            "ceph-authtool keyring --gen-key -n {name} --cap mon 'allow *' --cap osd 'allow *'"
        ))?;
    }
    run(&format!(
        "monmaptool --create --addv a '{monitor}' --fsid {CEPH_CLUSTER_ID} monmap"
    ))?;
    run("ceph-mon --mkfs -i a --monmap monmap")?;
    start("ceph-mon -f -i a")?;

    for number in 0..OSD_COUNT {
        let uuid = format!("00000000-0000-4000-8000-{:012}", number + 1);
        std::fs::create_dir(directory.join(format!("osd.{number}")))?;
        run(&format!("ceph osd new {uuid}"))?;
        run(&format!("ceph-osd --mkfs -i {number} --osd-uuid {uuid}"))?;
        start(&format!("ceph-osd -f -i {number}"))?;
    }

    run(&format!(
        "radosgw-admin user create --uid bench --display-name bench --access-key {} --secret {}",
        ACCESS_KEY.0, ACCESS_KEY.1
    ))?;
    start("radosgw -f -n client.admin")?;
    Ok((processes, s3_port))
}
