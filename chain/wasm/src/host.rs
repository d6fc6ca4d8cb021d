//! The interface between a contract and the ledger. Requests and responses are UTF-8, with NUL between their fields.

/// A function that a contract imports from the module `host`. docs/business/design/contracts.md has the fields of each.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the manual has a table of them")]
pub enum Function {
    Response,
    Input,
    Output,
    Fail,
    Caller,
    Owner,
    Address,
    Time,
    Funds,
    Balance,
    Get,
    Set,
    Pay,
    Award,
    Emit,
}

impl Function {
    pub(crate) fn from_name(name: &str) -> Option<Self> {
        Some(match name {
            "response" => Self::Response,
            "input" => Self::Input,
            "output" => Self::Output,
            "fail" => Self::Fail,
            "caller" => Self::Caller,
            "owner" => Self::Owner,
            "address" => Self::Address,
            "time" => Self::Time,
            "funds" => Self::Funds,
            "balance" => Self::Balance,
            "get" => Self::Get,
            "set" => Self::Set,
            "pay" => Self::Pay,
            "award" => Self::Award,
            "emit" => Self::Emit,

            _ => return None,
        })
    }

    /// Whether the function neither reads nor changes the ledger.
    pub fn is_pure(self) -> bool {
        matches!(
            self,
            Self::Response | Self::Input | Self::Output | Self::Fail
        )
    }
}

/// The call has ended early: by a trap, at a limit, or at the host's request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Stop;

/// The interface through which a running contract accesses the ledger and pays for its computation.
pub trait Host {
    /// Deducts `work`, in the ledger's unit of computation, from the call's budget. Returns the
    /// remaining budget.
    ///
    /// # Errors
    ///
    /// Returns [`Stop`] once the limit is exceeded.
    fn charge(&mut self, work: u64) -> Result<u64, Stop>;

    /// Executes a host function for the contract, and returns the response. It is never called with
    /// [`Function::Response`]. `fields` are the arguments, and contain no control characters.
    ///
    /// # Errors
    ///
    /// Returns [`Stop`] to end the call.
    fn call(&mut self, function: Function, fields: &[&str]) -> Result<String, Stop>;
}
