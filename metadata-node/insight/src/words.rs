//! Formats numbers, times and lists for display.

pub use wmall_pages::show_time as at;
use wmall_proto::DiskId;
use wmall_proto::capacity::CapacityReport;
use wmall_proto::event::EventKind;

use crate::language::word;
use crate::tr;

/// Formats a byte count in the largest binary unit that gives a value of at least 1.
pub fn bytes(bytes: u64) -> String {
    const UNITS: [&str; 6] = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];
    let mut value = bytes as f64;
    let mut unit = 0;
    while value >= 1024.0 && unit + 1 < UNITS.len() {
        value /= 1024.0;
        unit += 1;
    }

    if unit == 0 {
        format!("{bytes} B")
    } else {
        format!("{value:.1} {}", UNITS[unit])
    }
}

/// Formats a growth in bytes per day.
pub fn format_daily_growth(per_day: Option<i64>) -> String {
    let signed = |rate: i64| {
        format!(
            "{}{}",
            if rate < 0 { "-" } else { "" },
            bytes(rate.unsigned_abs())
        )
    };
    per_day.map_or("-".into(), signed)
}

/// Formats a ratio given in millionths, as `0.70`.
pub fn format_ratio(ppm: u64) -> String {
    match ppm {
        CapacityReport::NO_ROOM_PPM.. => tr!("too few nodes"),
        _ => format!("{:.2}", ppm as f64 / 1e6),
    }
}

/// Formats a duration with a single unit.
pub fn span(ms: u64) -> String {
    let english = wmall_proto::health::span(ms);
    Vec::from_iter(english.split(' ').map(word)).join(" ")
}

/// Formats a Unix time in milliseconds as a UTC date, without the time of day.
pub fn format_date(ms: u64) -> String {
    at(ms).chars().take(10).collect()
}

/// Lists the first few names, and counts the others.
pub fn format_name_list(names: &[String]) -> String {
    const MAX_NAMES_SHOWN: usize = 6;
    match names.split_at_checked(MAX_NAMES_SHOWN) {
        Some((first, rest @ [_, ..])) => tr!("{} and {} more", first.join(", "), rest.len()),
        _ => names.join(", "),
    }
}

/// Describes an event. If `name_of` knows its disk, that name replaces the disk's id.
pub fn describe_event(kind: &EventKind, name_of: impl Fn(DiskId) -> Option<String>) -> String {
    let text = kind.to_string();
    let (EventKind::DiskDown { disk }
    | EventKind::DiskBack { disk }
    | EventKind::DiskCopied { disk }
    | EventKind::DiskUnvouched { disk, .. }
    | EventKind::DiskQuarantined { disk, .. }
    | EventKind::MovesArrived { disk, .. }
    | EventKind::PiecesBad { disk, .. }) = kind
    else {
        return text;
    };

    name_of(*disk)
        .map(|name| text.replacen(&disk.to_string(), &name, 1))
        .unwrap_or(text)
}
