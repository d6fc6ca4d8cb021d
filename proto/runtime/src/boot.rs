//! Identifies the machine's current boot. A database written during an earlier boot may have lost any of the
//! pages that the kernel had not written back, so it is rebuilt.

/// Returns the kernel's boot ID, or an empty string if there is none. Without a boot ID, no existing database
/// is trusted.
pub fn boot_id() -> String {
    std::fs::read_to_string("/proc/sys/kernel/random/boot_id")
        .map(|id| id.trim().to_string())
        .unwrap_or_default()
}
