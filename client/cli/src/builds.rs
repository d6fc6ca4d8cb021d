//! The version and Cargo features of the program, and the error for a command that this build leaves out.

use wmall_runtime::program::Program;

use crate::exit::{EXIT_USAGE, Failure, Outcome};

/// The release, the commit and the name of a smaller build.
pub(crate) const VERSION: &str = concat!(
    env!("CARGO_PKG_VERSION"),
    " (",
    env!("WMALL_BUILD_COMMIT"),
    ")",
    env!("WMALL_BUILD_SUFFIX")
);

pub(crate) const PROGRAM: Program = Program {
    commit: env!("WMALL_BUILD_COMMIT"),
    build: env!("WMALL_BUILD_NAME"),
};

/// A Cargo feature of the program. `business` includes `ledger`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Feature {
    Ledger,
    Business,
}

impl Feature {
    const ALL: [Self; 2] = [Self::Ledger, Self::Business];

    /// Returns the commands and options that need the feature. The lists are not in the areas, because a build needs
    /// them for the areas that it lacks.
    pub(crate) fn commands(self) -> &'static [&'static str] {
        match self {
            Self::Ledger => &["chain", "asset", "validator", "devnet party"],
            Self::Business => &[
                "member",
                "points",
                "reserve",
                "currency",
                "exchange",
                "settlement",
                "equity",
                "market",
                "gov",
                "mall",
                "order",
                "ads",
                "growth",
                "message",
                "data",
                "channel",
                "bridge",
                "contract",
                "evm",
                "private",
                "credential",
                "hidden",
                "explorer",
                "wallet",
                "node payout",
                "node rewards",
                "node attest",
                "health --mailbox",
            ],
        }
    }

    /// Returns the feature that a command needs, if any.
    pub(crate) fn of_command(words: &str) -> Option<Self> {
        let has_command = |feature: &Self| feature.commands().contains(&words);
        Self::ALL.into_iter().find(has_command)
    }

    fn is_built(self) -> bool {
        match self {
            Self::Ledger => cfg!(feature = "ledger"),
            Self::Business => cfg!(feature = "business"),
        }
    }

    /// Fails unless this build has the feature, which `what` needs.
    pub(crate) fn require(self, what: &str) -> Outcome {
        if self.is_built() {
            Ok(())
        } else {
            Err(self.missing(what))
        }
    }

    /// Returns the error of a build that lacks the feature, which `what` needs.
    pub(crate) fn missing(self, what: &str) -> Failure {
        let (name, builds) = match self {
            Self::Ledger => ("ledger", "the default build or the build `ledger`"),
            Self::Business => ("business", "the default build"),
        };

        let reason =
            format!("{what} needs the feature `{name}`, which this build of wmall leaves out");
        Failure::new("not_in_build", reason, EXIT_USAGE).hint(format!(
            "install {builds}; see \"Choose a build\" in docs/guides/install.md"
        ))
    }
}

/// Fails if this build leaves out the command `words`, such as `node rewards`.
pub(crate) fn require_command(words: &str) -> Outcome {
    Feature::of_command(words).map_or(Ok(()), |feature| {
        feature.require(&format!("`wmall {words}`"))
    })
}

/// Returns a sentence for the top-level help that says what this build leaves out, if anything.
pub(crate) fn left_out_notice() -> Option<&'static str> {
    Some(
        match Feature::ALL
            .into_iter()
            .find(|feature| !feature.is_built())?
        {
            Feature::Ledger => {
                "This build has the store alone. The default build adds the ledger's commands."
            }
            Feature::Business => {
                "This build leaves out the merchants' commands. The default build has them."
            }
        },
    )
}
