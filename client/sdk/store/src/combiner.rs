//! Combines concurrent calls of one kind into batches.
//!
//! While few calls are in flight, each call runs at once by itself. Otherwise it joins a queue, which is sent as
//! one batch when it is full, or when a call or batch in flight has finished and all [expected](Combiner::expect)
//! calls have joined. No call waits longer than [`MAX_QUEUE_WAIT`].

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use futures_util::future::BoxFuture;
use tokio::runtime::Handle;
use tokio::sync::oneshot;

/// Number of single calls that may be in flight before further calls are combined.
const MAX_UNBATCHED_CALLS: usize = 3;
/// Longest time that a call waits in the queue, so that a stuck call does not hold up others.
const MAX_QUEUE_WAIT: Duration = Duration::from_millis(30);

/// Sends a batch and replies to its callers. A caller that gets no reply makes a single call instead.
pub(crate) type BatchSender<I, O> =
    Box<dyn FnOnce(Vec<(I, WaitingCaller<O>)>) -> BoxFuture<'static, ()> + Send>;

/// What a caller has to do after [`Combiner::join`].
pub(crate) enum JoinOutcome<O> {
    /// The call ran in a batch, and this is its result.
    Done(O),
    /// The caller must make the call by itself. Keep this value alive until the call has finished,
    /// so that the call counts as in flight.
    Single {
        _in_flight: Option<Box<dyn Send + Sync>>,
    },
}

/// A call that waits for its result from a batch.
pub(crate) struct WaitingCaller<O>(oneshot::Sender<JoinOutcome<O>>);

impl<O> WaitingCaller<O> {
    pub(crate) fn reply(self, result: O) {
        let _ = self.0.send(JoinOutcome::Done(result));
    }
}

/// The queue and the calls in flight, for one kind of call.
pub(crate) struct Combiner<I, O> {
    /// Maximum number of items and bytes in a batch.
    limits: (usize, usize),
    runtime: Handle,
    state: Mutex<CombinerState<I, O>>,
}

struct CombinerState<I, O> {
    /// Number of calls in flight, singly or in batches.
    in_flight: usize,
    queue: Vec<(I, WaitingCaller<O>)>,
    /// Set while the queue is not empty.
    sender: Option<BatchSender<I, O>>,
    bytes: usize,
    /// Number of times that the queue was flushed. A timer compares it to detect that the calls it
    /// was started for have already been sent.
    flushes: u64,
    /// How many more calls are expected to join the queue, and the time at which the queue stops
    /// waiting for them.
    expected: (usize, Instant),
}

impl<I, O> CombinerState<I, O> {
    fn expected_call_count(&self) -> usize {
        if Instant::now() < self.expected.1 {
            self.expected.0
        } else {
            0
        }
    }
}

/// Marks a number of calls as in flight, until it is dropped.
struct InFlightGuard<I: Send + 'static, O: Send + 'static>(Arc<Combiner<I, O>>, usize);

impl<I: Send + 'static, O: Send + 'static> Drop for InFlightGuard<I, O> {
    fn drop(&mut self) {
        let mut state = self.0.state();
        state.in_flight -= self.1;
        if state.expected_call_count() == 0 {
            self.0.flush(state);
        } else if !state.queue.is_empty() {
            self.0.flush_at(state.flushes, state.expected.1);
        }
    }
}

impl<I: Send + 'static, O: Send + 'static> Combiner<I, O> {
    /// Must be called within a Tokio runtime.
    pub(crate) fn new(limits: (usize, usize)) -> Arc<Self> {
        let state = CombinerState {
            in_flight: 0,
            queue: Vec::new(),
            sender: None,
            bytes: 0,
            flushes: 0,
            expected: (0, Instant::now()),
        };
        Arc::new(Self {
            limits,
            runtime: Handle::current(),
            state: Mutex::new(state),
        })
    }

    fn state(&self) -> MutexGuard<'_, CombinerState<I, O>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Tells the queue that about `calls` more calls will arrive within the duration `within`, so
    /// that it waits for them. One large batch costs much less than several small ones. Has no
    /// effect if at most `MAX_UNBATCHED_CALLS` calls are expected in total.
    pub(crate) fn expect_more_calls(&self, calls: usize, within: Duration) {
        let mut state = self.state();
        if calls + state.expected_call_count() > MAX_UNBATCHED_CALLS {
            state.expected = (
                calls + state.expected_call_count(),
                Instant::now() + within.min(MAX_QUEUE_WAIT),
            );
        }
    }

    /// Queues a call of `bytes` bytes for a batch, or tells the caller to run it alone. The batch is sent by the
    /// `sender` of its first call.
    pub(crate) fn join<S: FnOnce() -> BatchSender<I, O>>(
        self: &Arc<Self>,
        item: I,
        bytes: usize,
        sender: S,
    ) -> impl Future<Output = JoinOutcome<O>> + use<I, O, S> {
        let (caller, result) = oneshot::channel();
        let mut state = self.state();
        while !state.queue.is_empty() && state.bytes + bytes > self.limits.1 {
            self.flush(state);
            state = self.state();
        }

        state.expected.0 = state.expected_call_count().saturating_sub(1);
        if state.queue.is_empty() && state.in_flight < MAX_UNBATCHED_CALLS && state.expected.0 == 0
        {
            self.run_alone(state, WaitingCaller(caller));
        } else {
            state.sender.get_or_insert_with(sender);
            state.queue.push((item, WaitingCaller(caller)));
            state.bytes += bytes;
            self.schedule_flush(state);
        }

        async {
            result
                .await
                .unwrap_or(JoinOutcome::Single { _in_flight: None })
        }
    }

    fn mark_in_flight(
        self: &Arc<Self>,
        mut state: MutexGuard<'_, CombinerState<I, O>>,
        calls: usize,
    ) -> InFlightGuard<I, O> {
        state.in_flight += calls;
        InFlightGuard(self.clone(), calls)
    }

    fn run_alone(
        self: &Arc<Self>,
        state: MutexGuard<'_, CombinerState<I, O>>,
        caller: WaitingCaller<O>,
    ) {
        let _ = caller.0.send(JoinOutcome::Single {
            _in_flight: Some(Box::new(self.mark_in_flight(state, 1))),
        });
    }

    /// Flushes the queue if it is full, or if no calls are in flight or expected. Otherwise the first queued call
    /// starts a timer.
    fn schedule_flush(self: &Arc<Self>, state: MutexGuard<'_, CombinerState<I, O>>) {
        if state.queue.len() >= self.limits.0 || state.in_flight + state.expected.0 == 0 {
            self.flush(state);
        } else if state.queue.len() == 1 {
            let deadline = if state.in_flight == 0 {
                state.expected.1
            } else {
                Instant::now() + MAX_QUEUE_WAIT
            };
            self.flush_at(state.flushes, deadline);
        }
    }

    /// Starts a timer that flushes the queue at `deadline`. `flushes` is the current flush count; any other flush
    /// changes the count, which cancels the timer.
    fn flush_at(self: &Arc<Self>, flushes: u64, deadline: Instant) {
        let combiner = self.clone();
        self.runtime.spawn(async move {
            tokio::time::sleep_until(deadline.into()).await;
            let state = combiner.state();
            if state.flushes == flushes {
                combiner.flush(state);
            }
        });
    }

    /// Sends the queued calls, except those whose callers have given up.
    fn flush(self: &Arc<Self>, mut state: MutexGuard<'_, CombinerState<I, O>>) {
        let Some(send) = state.sender.take() else {
            return;
        };

        let mut queue = std::mem::take(&mut state.queue);
        queue.retain(|(_, caller)| !caller.0.is_closed());
        state.bytes = 0;
        state.flushes += 1;

        if queue.len() > 1 {
            let in_flight = self.mark_in_flight(state, queue.len());
            self.runtime.spawn(async move {
                send(queue).await;
                drop(in_flight);
            });
        } else if let Some((_, caller)) = queue.pop() {
            self.run_alone(state, caller);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use futures_util::future::join_all;

    use super::*;

    /// A test fixture whose batches return twice each input number. The input 13 gets no reply, to
    /// test a call that a batch leaves unanswered.
    struct DoublingBatchFixture {
        combiner: Arc<Combiner<u32, u32>>,
        batches: Arc<Mutex<Vec<Vec<u32>>>>,
    }

    impl DoublingBatchFixture {
        fn new() -> Self {
            Self {
                combiner: Combiner::new((8, 100)),
                batches: Arc::default(),
            }
        }

        fn call(&self, n: u32, bytes: usize) -> BoxFuture<'static, JoinOutcome<u32>> {
            let batches = self.batches.clone();
            let sender: BatchSender<u32, u32> = Box::new(move |calls| {
                batches
                    .lock()
                    .unwrap()
                    .push(calls.iter().map(|(n, _)| *n).collect());
                calls
                    .into_iter()
                    .filter(|(n, _)| *n != 13)
                    .for_each(|(n, caller)| caller.reply(2 * n));
                Box::pin(async {})
            });
            Box::pin(self.combiner.join(n, bytes, || sender))
        }

        /// Starts `MAX_UNBATCHED_CALLS` calls and keeps them in flight, so that further calls are
        /// queued for a batch.
        fn start_max_unbatched_calls(&self) -> Vec<JoinOutcome<u32>> {
            (0..MAX_UNBATCHED_CALLS)
                .map(|_| self.call(0, 1).now_or_never().expect("no wait"))
                .collect()
        }
    }

    #[tokio::test]
    async fn lone_call_never_waits() {
        let doubler = DoublingBatchFixture::new();
        for _ in 0..10 {
            assert!(matches!(
                doubler.call(1, 1).now_or_never(),
                Some(JoinOutcome::Single { .. })
            ));
        }
        assert!(doubler.batches.lock().unwrap().is_empty());
    }

    #[tokio::test]
    async fn queued_calls_get_own_results_in_bounded_batches() {
        for (bytes, largest) in [(1, 8), (30, 3)] {
            let doubler = DoublingBatchFixture::new();
            let _stuck = doubler.start_max_unbatched_calls();

            for (n, result) in (0..).zip(join_all((0..30).map(|n| doubler.call(n, bytes))).await) {
                match result {
                    JoinOutcome::Done(double) => assert_eq!(double, 2 * n),
                    JoinOutcome::Single { .. } => assert_eq!(n, 13),
                }
            }

            assert_eq!(
                doubler.batches.lock().unwrap().iter().map(Vec::len).max(),
                Some(largest)
            );
        }
    }

    #[tokio::test]
    async fn batch_waits_for_expected_calls_until_deadline() {
        for arriving in [6, 2] {
            let doubler = DoublingBatchFixture::new();
            doubler.combiner.state().expected = (6, Instant::now() + Duration::from_secs(1));

            join_all((0..arriving).map(|n| doubler.call(n, 1))).await;
            assert_eq!(
                *doubler.batches.lock().unwrap(),
                [Vec::from_iter(0..arriving)]
            );

            assert!(matches!(
                doubler.call(1, 1).now_or_never(),
                Some(JoinOutcome::Single { .. })
            ));
        }
    }

    #[tokio::test]
    async fn cancelled_call_is_not_sent() {
        let doubler = DoublingBatchFixture::new();
        let singles = doubler.start_max_unbatched_calls();
        let mut calls: Vec<_> = (1..=3).map(|n| doubler.call(n, 1)).collect();

        drop((calls.remove(1), singles));
        join_all(calls).await;

        assert_eq!(*doubler.batches.lock().unwrap(), [[1, 3]]);
        assert_eq!(doubler.combiner.state().in_flight, 0);
    }
}
