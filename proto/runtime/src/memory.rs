//! Controls the page size that the kernel uses for this process's memory.

/// Disables transparent huge pages for this process.
///
/// With huge pages, small allocations scattered over many threads become resident 2 MiB at a time. In
/// measurements, an idle metadata node used 73 MiB with them and 20 MiB without, and a loaded validator used
/// twice as much with them. If the kernel rejects the call, the only cost is higher memory use.
pub fn use_small_pages() {
    #[cfg(target_os = "linux")]
    if let Err(error) = rustix::thread::disable_transparent_huge_pages(true) {
        tracing::info!(
            name: "the_kernel_goes_on_with_huge_pages",
            %error,
            "cannot disable transparent huge pages"
        );
    }
}
