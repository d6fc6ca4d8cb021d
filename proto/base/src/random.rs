//! Random bytes for IDs, from the operating system.

/// Returns an array of random bytes.
///
/// Aborts the process if the kernel's generator fails, since IDs cannot be generated safely without it.
pub fn bytes<const N: usize>() -> [u8; N] {
    let mut out = [0u8; N];
    if let Err(error) = getrandom::fill(&mut out) {
        tracing::error!(
            name: "the_operating_system_gives_no_random_bytes",
            %error,
            "cannot get random bytes from the operating system"
        );
        std::process::abort();
    }
    out
}
