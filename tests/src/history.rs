//! Checks whether the history of one object name is linearizable, using the search of Wing and Gong (1993)
//! with the memoization of Lowe (2017). It looks for an order that respects real time, in which every
//! operation returns what a register would.
//!
//! An operation without a response may have taken effect at any time after it began, or never.

use std::collections::{HashMap, VecDeque};

/// A request on an object name. Values are never reused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RegisterRequest {
    /// Sets the value unconditionally.
    Put(u64),
    /// Sets the value only if the name does not exist.
    PutIfAbsent(u64),
    /// A compare-and-swap, with the fields `(expected, new)`. Writes `new` only if the current
    /// value is `expected`.
    PutIfMatch(u64, u64),
    /// Removes the name.
    Remove,
    /// Reads the current value.
    Get,
}

/// The response to a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RegisterResponse {
    /// The write succeeded.
    Done,
    /// The condition did not hold, or there was nothing to remove.
    Refused,
    /// The value read, or `None` if the name does not exist.
    Value(Option<u64>),
    /// No response was received.
    Unknown,
}

/// An operation on one name, with its start and end times.
#[derive(Debug, Clone, Copy)]
pub struct Operation {
    /// The request.
    pub request: RegisterRequest,
    /// The response.
    pub response: RegisterResponse,
    /// Time of the request, on a clock that all clients share.
    pub from: u64,
    /// Time of the response.
    pub to: u64,
}

/// Applies a request to a model register. Returns the response and the new value.
fn apply_to_register(
    state: Option<u64>,
    request: RegisterRequest,
) -> (RegisterResponse, Option<u64>) {
    match request {
        RegisterRequest::Put(value) => (RegisterResponse::Done, Some(value)),
        RegisterRequest::PutIfAbsent(value) if state.is_none() => {
            (RegisterResponse::Done, Some(value))
        }
        RegisterRequest::PutIfMatch(old, new) if state == Some(old) => {
            (RegisterResponse::Done, Some(new))
        }
        RegisterRequest::Remove if state.is_some() => (RegisterResponse::Done, None),
        RegisterRequest::PutIfAbsent(_)
        | RegisterRequest::PutIfMatch(..)
        | RegisterRequest::Remove => (RegisterResponse::Refused, state),
        RegisterRequest::Get => (RegisterResponse::Value(state), state),
    }
}

/// A set of indexes into a list of operations.
#[derive(Clone, PartialEq, Eq, Hash)]
struct IndexSet(Vec<u64>);

impl IndexSet {
    fn empty(capacity: usize) -> Self {
        Self(vec![0; capacity.div_ceil(64)])
    }

    fn contains(&self, index: usize) -> bool {
        self.0[index / 64] >> (index % 64) & 1 == 1
    }

    fn with(&self, index: usize) -> Self {
        let mut set = self.clone();
        set.0[index / 64] |= 1 << (index % 64);
        set
    }

    fn is_subset(&self, other: &Self) -> bool {
        self.0.iter().zip(&other.0).all(|(a, b)| a & !b == 0)
    }
}

/// Returns the operations that are not ordered yet and began by `limit`. `operations` is sorted by start time.
fn candidates<'a>(
    operations: &'a [Operation],
    ordered: &'a IndexSet,
    limit: u64,
) -> impl Iterator<Item = (usize, &'a Operation)> {
    operations
        .iter()
        .enumerate()
        .take_while(move |(_, operation)| operation.from <= limit)
        .filter(|(index, _)| !ordered.contains(*index))
}

/// Returns whether some order of the operations explains every response. The name initially does not exist.
pub fn is_linearizable(operations: &[Operation]) -> bool {
    let mut sorted = operations.to_vec();
    sorted.sort_by_key(|operation| operation.from);
    let (unanswered, answered): (Vec<_>, Vec<_>) = sorted
        .into_iter()
        .partition(|operation| operation.response == RegisterResponse::Unknown);

    // Each entry has the answered operations ordered so far, the register's value, and the unanswered
    // operations that have taken effect. Entries with fewer unanswered operations come first.
    let start = IndexSet::empty(answered.len());
    let mut queue = VecDeque::from([(start, None, IndexSet::empty(unanswered.len()))]);
    let mut visited: HashMap<_, Vec<IndexSet>> = HashMap::new();

    while let Some((ordered, value, applied)) = queue.pop_front() {
        // An entry that got here with a subset of these unanswered operations has all the choices of this
        // one. Without this pruning, each unanswered write would double the search.
        let earlier = visited.entry((ordered.clone(), value)).or_default();
        if earlier.iter().any(|set| set.is_subset(&applied)) {
            continue;
        }
        earlier.push(applied.clone());

        // The next operation must have begun before any of the remaining ones ended.
        let remaining = candidates(&answered, &ordered, u64::MAX);
        let Some(limit) = remaining.map(|(_, operation)| operation.to).min() else {
            return true;
        };

        for (index, operation) in candidates(&answered, &ordered, limit) {
            let (response, next) = apply_to_register(value, operation.request);
            if response == operation.response {
                queue.push_front((ordered.with(index), next, applied.clone()));
            }
        }

        for (index, operation) in candidates(&unanswered, &applied, limit) {
            let (_, next) = apply_to_register(value, operation.request);
            if next != value {
                queue.push_back((ordered.clone(), next, applied.with(index)));
            }
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    fn timed_operation(
        request: RegisterRequest,
        response: RegisterResponse,
        from: u64,
        to: u64,
    ) -> Operation {
        Operation {
            request,
            response,
            from,
            to,
        }
    }

    #[test]
    fn only_register_histories_are_linearizable() {
        use RegisterRequest::{Get, Put, PutIfAbsent, PutIfMatch, Remove};
        use RegisterResponse::{Done, Refused, Unknown, Value};

        let put = timed_operation(Put(1), Done, 0, 10);

        // A read concurrent with a write may see either value; a later read must see the write.
        assert!(is_linearizable(&[
            put,
            timed_operation(Get, Value(None), 5, 6),
            timed_operation(Get, Value(Some(1)), 7, 8)
        ]));
        assert!(!is_linearizable(&[
            put,
            timed_operation(Get, Value(Some(1)), 5, 6),
            timed_operation(Get, Value(None), 7, 8)
        ]));
        assert!(
            !is_linearizable(&[put, timed_operation(Get, Value(None), 11, 12)]),
            "a stale read"
        );

        // Two conditional creates cannot both succeed.
        let absent = |v, from| timed_operation(PutIfAbsent(v), Done, from, from + 10);
        assert!(!is_linearizable(&[absent(1, 0), absent(2, 5)]));
        assert!(is_linearizable(&[
            absent(1, 0),
            timed_operation(PutIfAbsent(2), Refused, 5, 9)
        ]));

        // A lost update.
        let swap = |new, from| timed_operation(PutIfMatch(1, new), Done, from, from + 10);
        assert!(!is_linearizable(&[put, swap(2, 20), swap(3, 25)]));

        // An unacknowledged write may appear late or never, but cannot appear and then disappear.
        let lost = timed_operation(Put(2), Unknown, 12, 13);
        let read = |v, from| timed_operation(Get, Value(Some(v)), from, from + 1);
        assert!(is_linearizable(&[put, lost, read(1, 50), read(2, 90)]));
        assert!(is_linearizable(&[put, lost, read(1, 50), read(1, 90)]));
        assert!(!is_linearizable(&[
            put,
            lost,
            read(1, 50),
            read(2, 90),
            read(1, 95)
        ]));

        // An acknowledged removal is permanent, and a second removal finds nothing.
        assert!(!is_linearizable(&[
            put,
            timed_operation(Remove, Done, 20, 21),
            read(1, 30)
        ]));
        assert!(!is_linearizable(&[
            put,
            timed_operation(Remove, Done, 20, 21),
            timed_operation(Remove, Done, 30, 31)
        ]));
        assert!(is_linearizable(&[
            put,
            timed_operation(Remove, Done, 20, 21),
            timed_operation(Remove, Refused, 30, 31)
        ]));
    }

    #[test]
    fn many_unanswered_writes_are_decided() {
        use RegisterRequest::{Get, Put, Remove};
        use RegisterResponse::{Done, Unknown, Value};

        let lost = (0..16).flat_map(|value| [Put(value), Remove]);
        let mut operations = Vec::from_iter(lost.map(|lost| timed_operation(lost, Unknown, 0, 1)));
        let answered = [
            (Put(100), Done),
            (Get, Value(Some(7))),
            (Put(101), Done),
            (Get, Value(None)),
            (Get, Value(Some(8))),
        ];
        for (at, (request, response)) in (1..).zip(answered) {
            operations.push(timed_operation(request, response, at * 10, at * 10 + 1));
        }
        assert!(is_linearizable(&operations));

        // A write takes effect at most once.
        operations.push(timed_operation(Get, Value(Some(7)), 90, 91));
        assert!(!is_linearizable(&operations));
    }

    #[test]
    fn long_histories_are_decided() {
        // Sequential operations on a register, with overlapping time intervals.
        let mut state = None;
        let mut operations = Vec::new();
        for i in 0..400u64 {
            let request = match i % 5 {
                0 | 3 => RegisterRequest::Put(i),
                1 => RegisterRequest::Get,
                2 => RegisterRequest::PutIfAbsent(i),
                _ => RegisterRequest::Remove,
            };
            let (response, next) = apply_to_register(state, request);
            state = next;
            operations.push(timed_operation(
                request,
                response,
                (i * 10).saturating_sub(25),
                i * 10 + 5,
            ));
        }

        assert!(is_linearizable(&operations));

        operations[301].response = RegisterResponse::Value(Some(5));
        assert!(!is_linearizable(&operations));
    }
}
