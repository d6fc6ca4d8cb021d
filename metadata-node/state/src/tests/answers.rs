//! Tests that no request takes effect twice, whatever is retried or evicted from the response cache.

use std::collections::BTreeMap;

use proptest::prelude::*;
use wmall_proto::Role;
use wmall_proto::clock::{ANSWERS_KEPT_MS, REQUEST_SKEW_MS};
use wmall_proto::identity::Actor;

use super::*;

/// Builds an operator action that adds one audit record each time it takes effect.
fn operator_action(request: RequestId) -> Envelope {
    let by = Some(Actor {
        role: Role::Admin,
        name: NodeName::new("ops").unwrap(),
    });
    Envelope {
        request: Some(request),
        by,
        command: Command::Note { act: "x".into() },
    }
}

/// Requests younger than this many milliseconds never expire, however full the cache is.
const MIN_CACHE_AGE_MS: u64 = 15_000;

fn now_ms(m: &Machine) -> u64 {
    m.index + m.ahead_ms
}

fn reload_with_cache_limit(m: &Machine, max_bytes: usize) -> Machine {
    let state = State::open(Box::new(MemoryStore::default())).unwrap();
    state
        .load(m.database_contents().into_iter().map(Ok))
        .unwrap();
    assert_eq!(
        state.read().answers.cached_request_ids(),
        m.state.read().answers.cached_request_ids()
    );

    state
        .write()
        .answers
        .set_size_and_age_limits(max_bytes, MIN_CACHE_AGE_MS);
    Machine {
        state,
        index: m.index,
        ahead_ms: m.ahead_ms,
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(300))]
    #[test]
    fn any_history_applies_a_request_at_most_once(
        steps in proptest::collection::vec((0u8..8, 0usize..40, 0u64..200_000), 1..120),
    ) {
        // Limit the response cache to about ten responses.
        const MAX_BYTES: usize = 1100;
        let mut m = Machine::new();
        m.ahead_ms = 1_000_000;
        m.state.write().answers.set_size_and_age_limits(MAX_BYTES, MIN_CACHE_AGE_MS);

        let mut all: Vec<RequestId> = Vec::new();
        let mut done: BTreeMap<RequestId, bool> = BTreeMap::new();
        for (what, which, ms) in steps {
            let requests: Vec<RequestId> = match what {
                // A new request from a slightly skewed clock.
                0..=3 => {
                    let born_ms = (now_ms(&m) + REQUEST_SKEW_MS / 2).saturating_sub(ms % REQUEST_SKEW_MS);
                    let request = RequestId::new(born_ms, [all.len() as u8; 10]);
                    all.push(request);
                    if what == 3 { vec![request, request] } else { vec![request] }
                }
                4 | 5 if !all.is_empty() => vec![all[which % all.len()]],
                6 => {
                    m.ahead_ms += ms;
                    continue;
                }
                _ => {
                    m = reload_with_cache_limit(&m, MAX_BYTES);
                    continue;
                }
            };

            let acts = m.state.counters().1.acts;
            let answers = m.apply(requests.iter().copied().map(operator_action).collect());
            let mut effects = 0;
            for (request, answer) in requests.iter().zip(answers) {
                match answer {
                    Ok(Response::Done) if done.insert(*request, true).is_none() => effects += 1,
                    Ok(Response::Done) => {}
                    Err(error) => {
                        prop_assert!([ErrorCode::RequestExpired, ErrorCode::Busy].contains(&error.code));
                    }
                    other => panic!("{other:?}"),
                }
            }

            prop_assert_eq!(m.state.counters().1.acts, acts + effects);
            prop_assert!(m.state.read().answers.cached_request_ids().len() <= 13, "bound and reserve");
        }
    }
}

#[test]
fn cached_responses_and_their_pages_expire() {
    let mut m = Machine::new();
    m.ahead_ms = 1_000_000;
    let pages = |m: &Machine| {
        m.database_contents()
            .keys()
            .filter(|key| key.starts_with(keys::CACHED_RESPONSES_PREFIX))
            .count()
    };

    let first = RequestId::new(now_ms(&m), [1; 10]);
    let second = RequestId::new(now_ms(&m) + 50, [2; 10]);
    m.apply(vec![operator_action(first), operator_action(second)]);
    let acts = m.state.counters().1.acts;

    m.ahead_ms += ANSWERS_KEPT_MS - 10;
    assert_eq!(
        m.apply(vec![operator_action(first)]),
        [Ok(Response::Done)],
        "the last moment of its answer"
    );
    assert_eq!(m.state.counters().1.acts, acts);

    m.ahead_ms += 20;
    let late = m.apply(vec![operator_action(first)]).remove(0).unwrap_err();
    assert!(
        late.code == ErrorCode::RequestExpired && !late.hint.is_empty(),
        "{late:?}"
    );
    assert_eq!(
        m.apply(vec![operator_action(second)]),
        [Ok(Response::Done)],
        "the other one of its entry"
    );
    assert_eq!((m.state.counters().1.acts, pages(&m)), (acts, 1));

    m.ahead_ms += 100;
    m.run(Command::Tick).unwrap();
    assert_eq!(pages(&m), 0);
    m.assert_same_after_reload();
}

/// One writer fills the cache with future-dated requests. Other callers get `Busy`, but their first attempts
/// are never rejected as expired.
#[test]
fn full_cache_does_not_expire_other_requests() {
    let mut m = Machine::new();
    m.ahead_ms = 1_000_000;
    m.state
        .write()
        .answers
        .set_size_and_age_limits(1100, MIN_CACHE_AGE_MS);
    let note = |request| {
        let command = Command::Note { act: "x".into() };
        Envelope {
            request: Some(request),
            by: None,
            command,
        }
    };

    let mut told = Vec::new();
    for n in 0..30 {
        let request = RequestId::new(now_ms(&m) + REQUEST_SKEW_MS, [n; 10]);
        told.push(ok_or_error_code(m.apply(vec![note(request)]).remove(0)));
    }

    let accepted = told.iter().take_while(|told| **told == Ok(())).count();
    assert!((5..20).contains(&accepted), "{told:?}");
    assert!(
        told[accepted..]
            .iter()
            .all(|told| *told == Err(ErrorCode::Busy)),
        "{told:?}"
    );

    let other = RequestId::new(now_ms(&m), [99; 10]);
    assert_eq!(
        ok_or_error_code(m.apply(vec![note(other)]).remove(0)),
        Err(ErrorCode::Busy),
        "and not too old"
    );

    let operator = RequestId::new(now_ms(&m), [98; 10]);
    assert_eq!(
        m.apply(vec![operator_action(operator)]),
        [Ok(Response::Done)],
        "operators have a reserve"
    );
    m.assert_same_after_reload();

    m.ahead_ms += MIN_CACHE_AGE_MS - 1000;
    assert_eq!(
        ok_or_error_code(m.apply(vec![note(other)]).remove(0)),
        Err(ErrorCode::Busy),
        "they are of late still"
    );

    // Once the future-dated requests are old enough to evict, the cache has space again.
    m.ahead_ms += REQUEST_SKEW_MS + 2000;
    let late = RequestId::new(now_ms(&m), [97; 10]);
    assert_eq!(m.apply(vec![note(late)]), [Ok(Response::Done)]);
}

#[test]
fn future_dated_request_has_to_wait() {
    let mut m = Machine::new();
    m.ahead_ms = 1_000_000;
    m.run(Command::Tick).unwrap();

    let request = RequestId::new(now_ms(&m) + REQUEST_SKEW_MS + 100, [1; 10]);
    assert_eq!(
        ok_or_error_code(m.apply(vec![operator_action(request)]).remove(0)),
        Err(ErrorCode::Busy)
    );

    m.ahead_ms += 200;
    assert_eq!(
        m.apply(vec![operator_action(request)]),
        [Ok(Response::Done)],
        "the refusal was not kept"
    );
}

#[test]
fn sustained_load_is_admitted_after_the_cache_has_filled() {
    let rejections_at = |level: u32| {
        let mut m = Machine::new();
        m.state.write().counters.feature_level = level;
        (m.state.write().answers).set_size_and_age_limits(100_000, MIN_CACHE_AGE_MS);

        let mut rejections = 0;
        for _ in 0..40 {
            m.ahead_ms += 3000;
            let note = |n: u8| Envelope {
                by: None,
                ..operator_action(RequestId::new(now_ms(&m) - u64::from(n), [n; 10]))
            };
            let answers = m.apply((0..100).map(note).collect());
            rejections += answers.iter().filter(|answer| answer.is_err()).count();
        }
        rejections
    };

    let level = wmall_proto::release::CACHE_HEADROOM_LEVEL;
    assert_eq!(rejections_at(level), 0);
    assert!(rejections_at(level - 1) > 0, "older members must agree");
}

/// Members that run different releases may word their errors differently, but must still evict and
/// reject the same requests.
#[test]
fn cache_decisions_ignore_error_wording() {
    let decisions = |words: usize, level| {
        let mut cache = crate::answers::ResponseCache::default();
        cache.set_size_and_age_limits(5000, 0);
        let error = RpcError::new(ErrorCode::NotFound, "word ".repeat(words));
        let encoded = wmall_proto::codec::encode(&Err::<Response, _>(error));
        let decide = |n| {
            cache.insert(n, RequestId::new(n, [0; 10]), &encoded);
            (
                cache.check_within_budget(false, level).is_ok(),
                cache.eviction_cutoff(1000, level),
            )
        };
        (1..50).map(decide).collect::<Vec<_>>()
    };

    let level = wmall_proto::release::FIXED_ERROR_COST;
    assert_eq!(decisions(3, level), decisions(30, level));
    assert_ne!(
        decisions(3, level - 1),
        decisions(30, level - 1),
        "older members count the actual length"
    );
}
