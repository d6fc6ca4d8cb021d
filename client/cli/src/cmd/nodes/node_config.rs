//! Loads node configurations, and reports the result of `check-config`.

use std::error::Error;
use std::path::Path;
use std::sync::mpsc;
use std::time::Duration;

use crate::exit::Failure;
use crate::output::line;

/// Loads a metadata node's configuration. Rejects a data directory in the obsolete format 1 before
/// anything opens it.
pub(crate) fn load_metadata_node_config(
    file: &Path,
) -> Result<wmall_metadata_node::Config, Failure> {
    let config = wmall_metadata_node::Config::load(file)?;
    reject_format_1_metadata(&config.raw.data_dir)?;
    Ok(config)
}

/// Loads a data node's configuration. Rejects a disk in the obsolete format 1 before anything opens
/// it. Does not wait for a disk that hangs.
pub(crate) fn load_data_node_config(file: &Path) -> Result<wmall_data_node::Config, Failure> {
    const DISK_TIMEOUT: Duration = Duration::from_secs(5);

    let config = wmall_data_node::Config::load(file)?;
    let (sender, obsolete) = mpsc::channel();
    for disk in &config.raw.disks {
        let path = disk.path.clone();
        let sender = sender.clone();
        std::thread::spawn(move || wmall_data_node::is_format_1(&path).then(|| sender.send(path)));
    }
    drop(sender);

    match obsolete.recv_timeout(DISK_TIMEOUT) {
        Ok(path) => Err(Failure::obsolete_data_format(&path)),
        Err(_) => Ok(config),
    }
}

pub(crate) fn reject_format_1_metadata(data_dir: &Path) -> Result<(), Failure> {
    if wmall_metadata_node::is_format_1(data_dir) {
        Err(Failure::obsolete_data_format(data_dir))
    } else {
        Ok(())
    }
}

pub(crate) fn reject_format_1_disk(disk: &Path) -> Result<(), Failure> {
    if wmall_data_node::is_format_1(disk) {
        Err(Failure::obsolete_data_format(disk))
    } else {
        Ok(())
    }
}

/// Prints the result of `check-config`. `checked` is `Err` if the configuration is invalid,
/// `Ok(false)` if it is valid but the node still needs `init`, and `Ok(true)` otherwise.
pub(crate) fn report_config_check(
    file: &Path,
    role: &str,
    checked: Result<bool, Box<dyn Error>>,
) -> Result<(), Failure> {
    if !checked.map_err(|why| Failure::bad_config(file, &*why))? {
        eprintln!(
            "note: run `wmall --config {} {role} init` before the first start",
            file.display()
        );
    }
    line("the configuration is good")
}
