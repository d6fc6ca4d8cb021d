//! Keeps connections to validators open between calls. A new connection costs three round trips.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use jsonrpsee_ws_client::WsClient;
use wmall_chain_base::StatusView;
use wmall_proto::Address;

/// Maximum number of connections that are kept for each validator.
const MAX_CONNECTIONS_PER_VALIDATOR: usize = 4;
const MAX_IDLE_TIME: Duration = Duration::from_secs(120);

/// A connection to a validator. It has one user at a time, and returns to its pool when it is dropped.
pub type Connection = Arc<WsClient>;

/// A connection, with the last status that arrived on it.
#[derive(Clone)]
pub(crate) struct PooledConnection {
    pub(crate) validator: Address,
    pub(crate) connection: Connection,
    pub(crate) status: StatusView,
    pub(crate) checked_at: Instant,
}

#[derive(Default)]
pub(crate) struct ConnectionPool(Mutex<Vec<PooledConnection>>);

impl ConnectionPool {
    fn lock(&self) -> MutexGuard<'_, Vec<PooledConnection>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the most recently checked connection to `validator` that is not in use.
    pub(crate) fn find_idle(&self, validator: &Address) -> Option<PooledConnection> {
        let mut all = self.lock();
        all.retain(|one| one.connection.is_connected() && one.checked_at.elapsed() < MAX_IDLE_TIME);
        all.iter()
            .rfind(|one| one.validator == *validator && Arc::strong_count(&one.connection) == 1)
            .cloned()
    }

    pub(crate) fn add(&self, new: PooledConnection) {
        let mut all = self.lock();
        if all
            .iter()
            .filter(|one| one.validator == new.validator)
            .count()
            < MAX_CONNECTIONS_PER_VALIDATOR
        {
            all.push(new);
        }
    }

    pub(crate) fn remove(&self, connection: &Connection) {
        self.lock()
            .retain(|one| !Arc::ptr_eq(&one.connection, connection));
    }
}
