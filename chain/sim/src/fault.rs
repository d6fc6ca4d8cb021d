//! Identifies each fault in a run: every message loss, crash, Byzantine action and client request. A run can
//! be repeated with only a subset of them, which is how failures are shrunk.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// A kind of injected fault or load.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum FaultKind {
    /// A message is lost on a link.
    Loss,
    /// A message is delivered twice.
    Repeat,
    /// A validator crashes, or a network partition starts or heals.
    Break,
    /// A validator is isolated just after it prepared a proposal.
    Cut,
    /// An adversary deviates from the protocol.
    Lie,
    /// The archive stalls for a while.
    Hold,
    /// A client submits requests.
    Request,
}

impl FaultKind {
    const ALL: [(Self, &'static str); 7] = [
        (Self::Loss, "loss"),
        (Self::Repeat, "repeat"),
        (Self::Break, "break"),
        (Self::Cut, "cut"),
        (Self::Lie, "lie"),
        (Self::Hold, "hold"),
        (Self::Request, "request"),
    ];
}

/// One fault in a run: the n-th of its kind at a given link or node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Fault {
    /// The kind of fault.
    pub kind: FaultKind,
    /// The link or node affected, or 0 for a kind that has no location.
    pub place: u32,
    /// Zero-based count among the faults of this kind and place.
    pub number: u32,
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let word = FaultKind::ALL
            .iter()
            .find(|(kind, _)| *kind == self.kind)
            .map_or("", |(_, word)| word);
        write!(f, "{word}.{}.{}", self.place, self.number)
    }
}

impl Fault {
    /// Formats faults as a comma-separated list, as `WMALL_ONLY` takes them.
    pub fn format_list<'a>(faults: impl IntoIterator<Item = &'a Self>) -> String {
        faults
            .into_iter()
            .map(Self::to_string)
            .collect::<Vec<_>>()
            .join(",")
    }

    /// Parses a comma-separated list of faults, skipping invalid entries.
    pub fn parse_list(list: &str) -> BTreeSet<Self> {
        list.split(',').filter_map(Self::parse).collect()
    }

    /// Parses a fault from its `Display` form.
    fn parse(text: &str) -> Option<Self> {
        let mut parts = text.split('.');
        let word = parts.next()?;
        let (kind, _) = FaultKind::ALL.into_iter().find(|(_, w)| *w == word)?;
        Some(Self {
            kind,
            place: parts.next()?.parse().ok()?,
            number: parts.next()?.parse().ok()?,
        })
    }
}

/// Decides which faults of a run are injected, and optionally records them.
#[derive(Debug, Clone, Default)]
pub struct FaultSelector {
    /// If set, only these faults are injected.
    only: Option<BTreeSet<Fault>>,
    counts: BTreeMap<(FaultKind, u32), u32>,
    /// The faults injected so far, if recording is on.
    injected: Option<Vec<Fault>>,
}

impl FaultSelector {
    /// Injects every fault that the seed generates.
    pub fn inject_all() -> Self {
        Self::default()
    }

    /// Injects every fault, and records them.
    pub fn inject_and_record_all() -> Self {
        Self {
            injected: Some(Vec::new()),
            ..Self::default()
        }
    }

    /// Injects only these faults, and records them.
    pub fn inject_only(these: BTreeSet<Fault>) -> Self {
        Self {
            only: Some(these),
            ..Self::inject_and_record_all()
        }
    }

    /// Counts a fault that the seed generated at `place`, and returns whether to inject it.
    pub fn should_inject(&mut self, kind: FaultKind, place: usize) -> bool {
        let place = place as u32;
        let count = self.counts.entry((kind, place)).or_default();
        let fault = Fault {
            kind,
            place,
            number: *count,
        };
        *count += 1;

        let happens = self.only.as_ref().is_none_or(|only| only.contains(&fault));
        if happens && let Some(struck) = &mut self.injected {
            struck.push(fault);
        }
        happens
    }

    /// Returns the recorded faults.
    pub fn into_injected(self) -> Vec<Fault> {
        self.injected.unwrap_or_default()
    }
}
