//! The sizes of workloads. With `WMALL_TINY=1`, each benchmark runs all its steps in about a minute, and its figures
//! mean nothing.

/// Returns the size that gives a figure, or the one that only shows that the benchmark works.
pub(crate) fn sized<T>(full: T, tiny: T) -> T {
    if std::env::var_os("WMALL_TINY").is_some_and(|value| value == "1") {
        tiny
    } else {
        full
    }
}

/// Returns the number of runs of each measurement. The median is reported.
pub(crate) fn runs() -> usize {
    env_or("WMALL_RUNS", sized(3, 1)) as usize
}

/// Returns the number in environment variable `name`, or the given default if the variable is unset
/// or invalid.
pub(crate) fn env_or(name: &str, default: u64) -> u64 {
    std::env::var(name)
        .ok()
        .and_then(|n| n.parse().ok())
        .unwrap_or(default)
}
