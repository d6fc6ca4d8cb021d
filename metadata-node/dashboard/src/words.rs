//! Formats numbers and times for display.

pub(crate) use wmall_pages::show_time as at;
use wmall_proto::capacity::CapacityReport;
pub(crate) use wmall_proto::health::span;

/// Formats a byte count in the largest binary unit that gives a value of at least 1.
pub(crate) fn bytes(bytes: u64) -> String {
    const UNITS: [&str; 6] = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];
    let mut value = bytes as f64;
    let mut unit = 0;
    while value >= 1024.0 && unit + 1 < UNITS.len() {
        (value, unit) = (value / 1024.0, unit + 1);
    }
    if unit == 0 {
        format!("{bytes} B")
    } else {
        format!("{value:.1} {}", UNITS[unit])
    }
}

/// Formats a count with its noun: `1 file`, `2 files`.
pub(crate) fn count(number: u64, what: &str) -> String {
    if number == 1 {
        format!("1 {what}")
    } else {
        format!("{number} {what}s")
    }
}

/// Formats a ratio given in millionths, as `0.70`.
pub(crate) fn ratio(ppm: u64) -> String {
    if ppm >= CapacityReport::NO_ROOM_PPM {
        "no usable capacity".into()
    } else {
        format!("{:.2}", ppm as f64 / 1e6)
    }
}
