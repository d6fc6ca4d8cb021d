//! How the kernel backs this process's memory.

/// Has memory backed by small pages from now on. Huge pages make what is allocated in bits and pieces by a
/// dozen threads resident two mebibytes at a time: measured, an idle metadata node took 73 MiB with them and
/// 20 without, and a validator under load twice as much with them. Where the kernel refuses, nothing is lost
/// but memory.
pub fn use_small_pages() {
    #[cfg(target_os = "linux")]
    if let Err(error) = rustix::thread::disable_transparent_huge_pages(true) {
        tracing::info!(%error, "cannot disable transparent huge pages");
    }
}
