//! The replacement of the cluster CA: its stages, its messages, and who has moved. Internal and unstable.
//!
//! The CAs of a cluster are numbered by **generation**. During the **overlap**, both the old and the new CA are
//! trusted. The stage is kept in each process's identity directory, and not in the replicated state, so that a restore
//! cannot bring a distrusted CA back.

use std::collections::BTreeMap;

use bincode::{Decode, Encode};

use crate::identity::Actor;
use crate::join::IssuedCertificate;

/// The codes of the health findings about the CA.
pub const TRUST_CODES: [&str; 2] = ["CA_ENDS", "CA_ROTATION"];
/// How long before its end an operator is warned about the CA.
pub const CA_WARNING_MS: u64 = 365 * 86_400_000;
/// A call with an old certificate may be noticed this much later than the same process's first call with its new one.
const SIGHTING_TOLERANCE_MS: u64 = 5_000;

/// How far a process has followed the cluster's CAs. Later stages compare greater.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct TrustStage {
    /// The generation of the CA under which the process's certificate was issued.
    pub generation: u32,
    /// Whether the overlap has ended, so that the previous CA is no longer trusted.
    pub is_settled: bool,
}

impl TrustStage {
    /// The stage of a cluster whose CA has never been replaced.
    pub const FIRST: Self = Self {
        generation: 1,
        is_settled: true,
    };

    /// Returns the stage that ends this stage's overlap.
    pub fn settled(self) -> Self {
        Self {
            is_settled: true,
            ..self
        }
    }
}

/// A new certificate with everything that verifies it. All certificates are in DER.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct CertificateChain {
    /// The holder's certificate, the issuer's and, during an overlap, the new CA's as signed by the old CA.
    pub chain: Vec<Vec<u8>>,
    /// The CAs to trust, oldest first.
    pub cas: Vec<Vec<u8>>,
}

impl From<IssuedCertificate> for CertificateChain {
    fn from(issued: IssuedCertificate) -> Self {
        Self {
            chain: vec![issued.certificate, issued.issuer],
            cas: vec![issued.ca],
        }
    }
}

/// An operator's request to one metadata node. Each is safe to repeat, and returns a [`TrustReport`].
#[derive(Clone, PartialEq, Eq, Encode, Decode)]
pub enum TrustRequest {
    /// Changes nothing.
    Report,
    /// Begins the overlap with this CA, its issuer and the issuer's key, in PEM.
    Introduce(String),
    /// Ends the overlap with the new CA that has this fingerprint.
    Finish([u8; 32]),
}

impl std::fmt::Debug for TrustRequest {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Report => "Report",
            Self::Introduce(_) => "Introduce",
            Self::Finish(_) => "Finish",
        })
    }
}

/// The last call that a principal made at one stage.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Sighting {
    pub actor: Actor,
    pub stage: TrustStage,
    pub age_ms: u64,
}

/// What one metadata node trusts, and who has called it since it started.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct TrustReport {
    pub stage: TrustStage,
    /// The fingerprint of the newest CA.
    pub ca: [u8; 32],
    /// When the newest CA or its issuer expires.
    pub ends_ms: u64,
    pub sightings: Vec<Sighting>,
}

/// Returns, for each principal, the oldest stage that it still uses. Several machines may share one identity, so a
/// principal has left a stage only if its calls at that stage ended before those at a later stage did.
pub fn stages_in_use<'a>(
    sightings: impl IntoIterator<Item = &'a Sighting>,
) -> BTreeMap<Actor, Sighting> {
    let mut newest_first = Vec::from_iter(sightings);
    newest_first.sort_by_key(|one| (std::cmp::Reverse(one.stage), one.age_ms));

    let mut in_use = BTreeMap::<Actor, Sighting>::new();
    for one in newest_first {
        let is_outdated = in_use
            .get(&one.actor)
            .is_some_and(|later| later.age_ms <= one.age_ms.saturating_add(SIGHTING_TOLERANCE_MS));
        if !is_outdated {
            in_use.insert(one.actor.clone(), one.clone());
        }
    }
    in_use
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{NodeName, Role};

    fn generation_in_use(calls: &[(u32, u64)]) -> u32 {
        let actor = Actor {
            role: Role::Client,
            name: NodeName::new("alice").unwrap(),
        };
        let sightings = Vec::from_iter(calls.iter().map(|&(generation, age_ms)| Sighting {
            actor: actor.clone(),
            stage: TrustStage {
                generation,
                is_settled: generation == 1,
            },
            age_ms,
        }));
        stages_in_use(&sightings)[&actor].stage.generation
    }

    #[test]
    fn principal_has_moved_once_its_old_calls_have_ended() {
        assert_eq!(generation_in_use(&[(1, 60_000)]), 1);
        assert_eq!(generation_in_use(&[(1, 60_000), (2, 59_000)]), 2);
        assert_eq!(generation_in_use(&[(1, 58_000), (2, 59_000)]), 2);
        assert_eq!(generation_in_use(&[(2, 59_000), (1, 1_000)]), 1);
        assert_eq!(generation_in_use(&[(2, 59_000), (1, 9_000), (2, 0)]), 2);
    }
}
