//! The limits of a module, and the reasons to reject one.

/// Maximum size of a module in bytes.
pub const MAX_CODE: usize = 48 << 10;
/// Maximum memory, in pages of 64 KiB.
pub(crate) const MAX_MEMORY_PAGES: u64 = 64;
/// Maximum number of locals in a function, including its parameters.
pub(crate) const MAX_LOCALS: u64 = 128;
/// Maximum total size of the active stack frames. A frame's size is its number of locals, plus its
/// deepest operand stack, plus [`FRAME_OVERHEAD`].
pub(crate) const MAX_STACK_SLOTS: u32 = 16 << 10;
pub(crate) const FRAME_OVERHEAD: u32 = 16;
/// Number of metered steps that cost one unit of work, the ledger's measure of computation. A
/// simple instruction takes one step.
pub(crate) const STEPS_PER_WORK_UNIT: u64 = 8;
/// Steps charged for each new page of memory.
pub(crate) const STEPS_PER_MEMORY_PAGE: u64 = 16 << 10;

/// Why a module cannot be deployed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
#[allow(missing_docs)] // The error messages document the variants.
pub enum InvalidCode {
    #[error("the file is not a WebAssembly module")]
    NotWasm,
    #[error("{0}")]
    Malformed(String),
    #[error("the module has more than {max} {what}")]
    TooMany { what: &'static str, max: u64 },
    #[error(
        "the module imports {0:?}, which is not a host function with the type (i32, i32) -> i32"
    )]
    Import(String),
    #[error(
        "the method {0:?} needs a name of 1 to 32 letters, digits or underscores, and no parameters or result"
    )]
    Method(String),
    #[error("the module must define one memory")]
    NoMemory,
    #[error("contracts cannot use {0}")]
    Unsupported(&'static str),
}

impl From<wasmparser::BinaryReaderError> for InvalidCode {
    fn from(error: wasmparser::BinaryReaderError) -> Self {
        Self::Malformed(error.to_string())
    }
}

pub(crate) fn check_count_limit(
    count: impl TryInto<u64>,
    max: u64,
    what: &'static str,
) -> Result<(), InvalidCode> {
    if count.try_into().is_ok_and(|count| count <= max) {
        Ok(())
    } else {
        Err(InvalidCode::TooMany { what, max })
    }
}

/// Whether `name` is a valid method name: 1 to 32 ASCII letters, digits or underscores.
pub fn is_method(name: &str) -> bool {
    (1..=32).contains(&name.len())
        && name
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
}
