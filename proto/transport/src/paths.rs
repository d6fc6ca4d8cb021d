//! Measures the paths to other nodes, so that callers can prefer near nodes and allow for distant ones.

use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::Instant;
use wmall_proto::network::{MAX_PROBED, Path};
use wmall_proto::rpc::MetadataRequest;
use wmall_proto::{Address, ErrorCode, NodeName, Role};

use crate::endpoint::Endpoint;
use crate::measure::{ROUND_TRIP_TOLERANCE, path_of, retransmission_allowance};
use crate::target::Target;
use crate::tls::{TCP_AND_SHARDS_PROTOCOL_VERSION, negotiated_version};

/// How long a caller waits for any of several nodes to connect.
const FIND_NEAREST_TIMEOUT: Duration = Duration::from_millis(1500);
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// Converts round-trip times to sort keys. Times close to the shortest all become zero, so that
/// those nodes rank equally. An unknown time becomes `Duration::MAX`.
fn distance_sort_keys(distances: &[Option<Duration>]) -> Vec<Duration> {
    let nearest = distances
        .iter()
        .flatten()
        .min()
        .copied()
        .unwrap_or_default();
    let rank = |distance| {
        if distance <= nearest + nearest / 2 + ROUND_TRIP_TOLERANCE {
            Duration::ZERO
        } else {
            distance
        }
    };

    distances
        .iter()
        .map(|distance| distance.map_or(Duration::MAX, rank))
        .collect()
}

impl Endpoint {
    /// Sorts items by the round-trip time to their nodes, with unconnected nodes last. Equally near
    /// items keep their order. Unconnected nodes are first dialled in parallel.
    pub async fn nearest_first<T>(&self, items: Vec<T>, target: fn(&T) -> &Target) -> Vec<T> {
        let targets = Vec::from_iter(items.iter().map(target));
        if targets
            .iter()
            .any(|target| self.pool.min_round_trip_to(target).is_none())
        {
            let _ = tokio::time::timeout(
                FIND_NEAREST_TIMEOUT,
                Box::pin(self.dial_to_find_nearest(targets.clone())),
            )
            .await;
        }

        let mut ranked = Vec::from_iter(std::iter::zip(self.remoteness(targets), items));
        ranked.sort_by_key(|(remoteness, _)| *remoteness);
        ranked.into_iter().map(|(_, item)| item).collect()
    }

    /// Dials the targets that are not connected, in parallel. Returns once it is clear which are nearest, or that none
    /// responds.
    async fn dial_to_find_nearest(&self, targets: Vec<&Target>) {
        let distances = Vec::from_iter(
            targets
                .into_iter()
                .map(|target| (target, self.pool.min_round_trip_to(target))),
        );
        let nearest = distances.iter().filter_map(|(_, distance)| *distance).min();

        let mut deadline = Instant::now();
        let mut dials = JoinSet::new();
        for (target, _) in distances
            .into_iter()
            .filter(|(_, distance)| distance.is_none())
        {
            // Once a dial has taken longer than a round trip to the nearest connected node, its
            // target cannot be nearer.
            let started = self.pool.dial_in_background(target);
            let cutoff = nearest.map(|nearest| started + nearest + ROUND_TRIP_TOLERANCE);
            if cutoff.is_none_or(|cutoff| cutoff > Instant::now()) {
                deadline = deadline.max(cutoff.unwrap_or(deadline));
                let pool = self.pool.clone();
                let target = target.clone();
                dials.spawn(async move { pool.get(&target).await.is_ok() });
            }
        }

        if nearest.is_none() {
            while let Some(Ok(false)) = dials.join_next().await {}
            deadline = Instant::now() + ROUND_TRIP_TOLERANCE;
        }

        if !dials.is_empty() {
            let _ = tokio::time::timeout_at(deadline, async {
                while dials.join_next().await.is_some() {}
            })
            .await;
        }
    }

    /// Returns a sort key for each target: zero for the nearest ones, and the maximum for those without a connection.
    pub fn remoteness<'a>(&self, targets: impl IntoIterator<Item = &'a Target>) -> Vec<Duration> {
        distance_sort_keys(&Vec::from_iter(
            targets
                .into_iter()
                .map(|target| self.pool.min_round_trip_to(target)),
        ))
    }

    /// Returns the time to add to a timeout for the most distant target. It is zero within a site.
    pub fn allowance<'a>(&self, targets: impl IntoIterator<Item = &'a Target>) -> Duration {
        let remote = targets
            .into_iter()
            .filter(|target| !target.address.is_loopback());
        remote
            .filter_map(|target| {
                Some(retransmission_allowance(
                    &self.pool.existing_connection(target)?,
                ))
            })
            .max()
            .unwrap_or_default()
    }

    /// Returns whether all these data nodes are connected with a protocol version that supports two
    /// features: shards sent directly by a gateway, and batched puts to erasure-coded pools.
    /// Unconnected nodes are dialled in the background. Internal and unstable.
    #[doc(hidden)]
    pub fn all_accept_shards_and_coded_batches<'a>(
        &self,
        targets: impl IntoIterator<Item = &'a Target>,
    ) -> bool {
        let mut have_all = true;
        for target in targets {
            let connection = self.pool.existing_connection(target);
            if connection.is_none() {
                self.pool.dial_in_background(target);
            }
            have_all &= connection.is_some_and(|connection| {
                negotiated_version(&connection) >= TCP_AND_SHARDS_PROTOCOL_VERSION
            });
        }

        have_all
    }

    /// Dials a target unless it is connected. Internal and unstable.
    #[doc(hidden)]
    pub async fn preconnect(&self, target: &Target) {
        // Ignore a failure here. The next call to the target will report it.
        let _ = self.pool.get(target).await;
    }

    /// Calls up to [`MAX_PROBED`] nodes in parallel, and returns the path to each that responds.
    pub async fn probe(&self, nodes: Vec<(Role, NodeName, Address)>) -> Vec<Option<Path>> {
        let mut probes = JoinSet::new();
        for (index, (role, node, address)) in nodes.into_iter().take(MAX_PROBED).enumerate() {
            let this = self.clone();
            probes.spawn(async move {
                let target = Target {
                    role,
                    node,
                    address,
                };
                let request = MetadataRequest::GetTopology { known: u64::MAX }.into();
                let response = this.call(&target, &request, PROBE_TIMEOUT).await;
                let is_silent = response.is_err_and(|error| error.code == ErrorCode::Timeout);
                (
                    index,
                    this.pool
                        .existing_connection(&target)
                        .filter(|_| !is_silent)
                        .as_ref()
                        .map(path_of),
                )
            });
        }

        let mut paths = probes.join_all().await;
        paths.sort_by_key(|(index, _)| *index);
        paths.into_iter().map(|(_, path)| path).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn similar_distances_rank_equally_and_unknown_ones_last() {
        let ms = Duration::from_millis;
        assert_eq!(
            distance_sort_keys(&[Some(ms(60)), Some(ms(1)), None, Some(ms(4))]),
            [ms(60), ms(0), Duration::MAX, ms(0)]
        );
        assert_eq!(
            distance_sort_keys(&[Some(ms(60)), Some(ms(75)), Some(ms(200))]),
            [ms(0), ms(0), ms(200)]
        );
    }
}
