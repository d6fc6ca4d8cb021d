//! Computes redundancy grades from the number of a chunk's pieces that are live and the number that may come
//! back.

use wmall_proto::Scheme;
use wmall_proto::chunk::PieceState;
use wmall_proto::grade::{Grade, GradeCounts};

/// The known state of one piece.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PieceFact {
    /// Whether the piece is live, suspect (it may come back) or known to be missing.
    pub state: PieceState,
}

/// The piece states of a placement group's chunks. Most chunks share the states of the replica set; those
/// with repair tickets are exceptions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupFacts {
    /// Redundancy scheme of the pool.
    pub scheme: Scheme,
    /// Whether the replica set satisfies the zone rule.
    pub rule_kept: bool,
    /// Piece state of each slot, for chunks without a repair ticket.
    pub row: Vec<PieceFact>,
    /// Total number of chunks in the placement group.
    pub chunks: u64,
    /// For each chunk with repair tickets, the slots whose pieces are missing.
    pub ticketed: Vec<Vec<u8>>,
}

/// Returns the redundancy grade of a chunk with the given pieces.
pub fn grade(scheme: Scheme, rule_kept: bool, pieces: &[PieceFact]) -> Grade {
    let count = |state| pieces.iter().filter(|p| p.state == state).count();
    let live = count(PieceState::Live);
    let suspect = count(PieceState::Suspect);
    let needed = scheme.needed();
    let width = scheme.width();

    if live < needed {
        return if live + suspect >= needed {
            Grade::Unavailable
        } else {
            Grade::Lost
        };
    }

    match live - needed {
        // A scheme without redundancy asks for no more pieces, and no repair could add any.
        0 if width == needed => Grade::Stable,
        0 => Grade::Danger,
        margin if margin == width - needed && rule_kept => Grade::Stable,
        _ => Grade::Warning,
    }
}

/// Returns how many more pieces a chunk can lose and remain readable, or `None` if it is already unreadable.
pub fn margin(scheme: Scheme, pieces: &[PieceFact]) -> Option<usize> {
    let live = pieces
        .iter()
        .filter(|p| p.state == PieceState::Live)
        .count();
    live.checked_sub(scheme.needed())
}

impl GroupFacts {
    /// Calls `take` with piece states and the number of chunks that have them: once for all chunks without
    /// repair tickets, and once for each chunk with tickets.
    pub fn each(&self, mut take: impl FnMut(&[PieceFact], u64)) {
        take(
            &self.row,
            self.chunks.saturating_sub(self.ticketed.len() as u64),
        );

        for slots in &self.ticketed {
            let mut pieces = self.row.clone();
            for &slot in slots {
                if let Some(piece) = pieces.get_mut(usize::from(slot)) {
                    piece.state = PieceState::Missing;
                }
            }
            take(&pieces, 1);
        }
    }
}

/// Counts the chunks in each redundancy grade across the given placement groups.
pub fn tally(groups: impl IntoIterator<Item = GroupFacts>) -> GradeCounts {
    let mut counts = GradeCounts::default();
    for group in groups {
        group.each(|pieces, chunks| {
            counts.add(grade(group.scheme, group.rule_kept, pieces), chunks)
        });
    }
    counts
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_piece_states(states: &str) -> Vec<PieceFact> {
        let state = |c| match c {
            'L' => PieceState::Live,
            's' => PieceState::Suspect,
            _ => PieceState::Missing,
        };
        states
            .chars()
            .map(|c| PieceFact { state: state(c) })
            .collect()
    }

    #[test]
    fn margin_counts_survivable_losses() {
        let margin =
            |scheme: &str, states| margin(scheme.parse().unwrap(), &parse_piece_states(states));
        assert_eq!(
            ["LLL", "LLs", "Lmm", "ssm"].map(|s| margin("3x", s)),
            [Some(2), Some(1), Some(0), None]
        );
        assert_eq!(
            ["LLLLLL", "LLLLmm", "LLLmmm"].map(|s| margin("rs:4+2", s)),
            [Some(2), Some(0), None]
        );
    }

    #[test]
    fn grades_follow_piece_states() {
        use Grade::*;
        let table = [
            ("3x", "LLL", Stable),
            ("3x", "LLs", Warning),
            ("3x", "LLm", Warning),
            ("3x", "Lsm", Danger),
            ("3x", "ssm", Unavailable),
            ("3x", "mmm", Lost),
            ("2x", "Lm", Danger),
            ("1x", "L", Stable),
            ("1x", "s", Unavailable),
            ("1x", "m", Lost),
            ("rs:4+2", "LLLLLL", Stable),
            ("rs:4+2", "LLLLLm", Warning),
            ("rs:4+2", "LLLLms", Danger),
            ("rs:4+2", "LLLmsm", Unavailable),
            ("rs:4+2", "LLLmmm", Lost),
        ];

        for (scheme, states, expected) in table {
            let scheme: Scheme = scheme.parse().unwrap();
            assert_eq!(
                grade(scheme, true, &parse_piece_states(states)),
                expected,
                "{scheme} {states}"
            );
        }

        assert_eq!(
            grade("3x".parse().unwrap(), false, &parse_piece_states("LLL")),
            Warning,
            "zone rule broken"
        );
    }

    #[test]
    fn tally_grades_ticketed_chunks_separately() {
        let group = GroupFacts {
            scheme: "3x".parse().unwrap(),
            rule_kept: true,
            row: parse_piece_states("LLs"),
            chunks: 10,
            ticketed: vec![vec![0], vec![0, 1], vec![2]],
        };

        let counts = tally([group]);
        assert_eq!(
            (counts.warning, counts.danger, counts.unavailable),
            (8, 1, 1)
        );
        assert_eq!(counts.total(), 10);
        assert_eq!(counts.worst(), Grade::Unavailable);
    }
}
