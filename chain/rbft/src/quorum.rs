//! Quorum sizes for any number of replicas (Castro and Liskov 1999, section 2, for N = 3F + 1).

/// The fault threshold and quorum size for a number of replicas.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Quorum {
    replicas: u32,
}

/// There are too few replicas to tolerate a fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("{0} replicas cannot tolerate a fault; at least 4 are needed")]
pub struct QuorumError(pub u32);

impl Quorum {
    /// Creates the thresholds for `replicas` replicas. Fails for fewer than 4.
    pub fn new(replicas: u32) -> Result<Self, QuorumError> {
        if replicas < 4 {
            Err(QuorumError(replicas))
        } else {
            Ok(Self { replicas })
        }
    }

    /// Returns N, the number of replicas.
    pub fn replicas(self) -> u32 {
        self.replicas
    }

    /// Returns F = ⌊(N − 1) ÷ 3⌋, the number of faulty replicas tolerated.
    pub fn faulty(self) -> u32 {
        (self.replicas - 1) / 3
    }

    /// Returns the quorum size Q = ⌈(N + F + 1) ÷ 2⌉, so that any two quorums share a correct replica. This
    /// equals 2F + 1 only when N = 3F + 1.
    pub fn quorum(self) -> u32 {
        (self.replicas + self.faulty() + 1).div_ceil(2)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn quorum_sizes_for_known_replica_counts() {
        let q = |n| Quorum::new(n).map(|q| (q.faulty(), q.quorum()));
        assert_eq!(q(4), Ok((1, 3)));
        assert_eq!(q(7), Ok((2, 5)));
        // 21 is not of the form 3F + 1. Two quorums of 2F + 1 = 13 could overlap in faulty replicas only.
        assert_eq!(q(21), Ok((6, 14)));
        assert_eq!(q(3), Err(QuorumError(3)));
    }

    proptest! {
        #[test]
        fn quorums_intersect_and_need_no_faulty_replica(n in 4u32..10_000) {
            let q = Quorum::new(n).unwrap();
            prop_assert!(2 * q.quorum() - n > q.faulty());
            prop_assert!(q.quorum() <= n - q.faulty());
        }
    }
}
