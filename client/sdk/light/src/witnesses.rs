//! Confirms negative responses. "Not found" and "rejected" have no proof, so they need F + 1 validators.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt};
use wmall_chain_base::StatusView;
use wmall_proto::Address;

use crate::dial::QUICK_CALL_TIMEOUT;
use crate::error::ChainError;
use crate::network::Network;
use crate::pool::Connection;

/// The validators that have answered one request with "not found" or "rejected". Such an answer has
/// no proof, so it is believed only once F + 1 validators have given it.
pub struct Witnesses<'a> {
    network: &'a Network,
    /// The key and the epoch that each address has reported. An address or a key counts only once.
    reports: BTreeMap<String, ([u8; 32], u64)>,
}

impl Witnesses<'_> {
    /// Records that this node gave the response that is being confirmed. Ignores a node that is not
    /// in the validator set, lags behind, or was already counted.
    pub fn add(&mut self, address: &Address, status: &StatusView) {
        let is_new = !self.reports.values().any(|(key, _)| *key == status.key.0);
        if is_new && status.seat.is_some() && !status.is_behind() {
            self.reports
                .insert(address.to_string(), (status.key.0, status.epoch));
        }
    }

    /// Returns how many validators have given the response, and how many are needed to trust it:
    /// one more than may be faulty (F + 1). Validators that are behind the newest verified epoch
    /// are not counted.
    fn count_and_threshold(&self) -> (usize, usize) {
        let epochs = self.network.epochs();
        let size = epochs
            .validators()
            .map_or(self.network.genesis.validators.len(), <[_]>::len);
        let count = self
            .reports
            .values()
            .filter(|(_, epoch)| *epoch >= epochs.current())
            .count();
        (count, size.saturating_sub(1) / 3 + 1)
    }

    /// Returns whether there are F + 1 witnesses, so that at least one of them is correct.
    pub fn suffice(&self) -> bool {
        let (count, needed) = self.count_and_threshold();
        count >= needed
    }

    /// Returns `negative` if enough validators agree, and an "unconfirmed" error that quotes it otherwise.
    pub fn confirm(&self, negative: ChainError) -> ChainError {
        let (count, needed) = self.count_and_threshold();
        if count >= needed {
            negative
        } else {
            ChainError::unconfirmed(&negative, count, needed)
        }
    }
}

impl Network {
    /// Creates an empty set of witnesses for one negative response.
    pub fn witnesses(&self) -> Witnesses<'_> {
        Witnesses {
            network: self,
            reports: BTreeMap::new(),
        }
    }

    /// Connects to a validator and verifies the epochs up to the validator's epoch, so that F is
    /// computed from the current validator set.
    pub async fn dial_witness(
        &self,
        validator: &Address,
        limit: Duration,
    ) -> Result<(Connection, StatusView), ChainError> {
        let (client, status) = self
            .dialer
            .dial_with_recent_status(validator, limit)
            .await?;

        if status.epoch > self.epochs().current() {
            // Ignore a failure: if the validator cannot prove its newer epoch, the client keeps
            // using the newest epoch that it has verified.
            let _ = tokio::time::timeout(QUICK_CALL_TIMEOUT, self.light_at(&client, status.epoch))
                .await;
        }
        Ok((client, status))
    }

    /// Sends a request to all validators, and returns the response on which F + 1 of them agree.
    ///
    /// Internal and unstable.
    #[doc(hidden)]
    pub async fn request_agreed_response<
        T: PartialEq,
        F: Future<Output = Result<T, ChainError>>,
    >(
        &self,
        what: &str,
        request: impl Fn(Connection) -> F,
    ) -> Result<T, ChainError> {
        let request = &request;
        let addresses = self.current_addresses().await;
        let mut responses =
            FuturesUnordered::from_iter(addresses.iter().map(|validator| async move {
                let (client, status) = self.dial_witness(validator, QUICK_CALL_TIMEOUT).await?;
                Ok::<_, ChainError>((validator, status, request(client).await?))
            }));

        let mut groups = Vec::<(T, Witnesses<'_>)>::new();
        let mut error = ChainError::Unreachable("no validator is configured".into());
        while let Some(response) = responses.next().await {
            let (address, status, found) = match response {
                Ok(response) => response,
                Err(why) => {
                    error = why;
                    continue;
                }
            };

            let known = groups.iter().position(|(other, _)| *other == found);
            let (found, mut witnesses) =
                known.map_or_else(|| (found, self.witnesses()), |at| groups.swap_remove(at));
            witnesses.add(address, &status);
            if witnesses.suffice() {
                return Ok(found);
            }
            groups.push((found, witnesses));
        }

        let best = groups
            .iter()
            .map(|(_, witnesses)| witnesses)
            .max_by_key(|witnesses| witnesses.count_and_threshold());
        Err(best.map_or(error, |witnesses| {
            witnesses.confirm(ChainError::NotFound(what.into()))
        }))
    }

    /// Sends a request over `first`. If that fails, sends it to all validators and returns the first success.
    pub async fn inquire<T, F: Future<Output = Result<T, ChainError>>>(
        &self,
        first: Connection,
        request: impl Fn(Connection) -> F,
    ) -> Result<T, ChainError> {
        let mut error = match request(first).await {
            Ok(found) => return Ok(found),
            Err(error) => error,
        };

        let mut witnesses = self.witnesses();
        let addresses = self.addresses();
        let mut responses = FuturesUnordered::new();
        for validator in &addresses {
            let request = &request;
            responses.push(async move {
                let (client, status) = self
                    .dial_witness(validator, QUICK_CALL_TIMEOUT)
                    .await
                    .ok()?;
                Some((validator, status, request(client).await))
            });
        }

        // Count "not found" and "refused" responses separately, because each needs F + 1 validators
        // of its own.
        let mut rejecting = self.witnesses();
        let mut missing = None;
        let mut rejection = None;
        while let Some(response) = responses.next().await {
            match response {
                Some((_, _, Ok(found))) => return Ok(found),
                Some((address, status, Err(why @ ChainError::NotFound(_)))) => {
                    witnesses.add(address, &status);
                    missing = Some(why);
                }
                Some((address, status, Err(why @ ChainError::Refused(_)))) => {
                    rejecting.add(address, &status);
                    rejection = Some(why);
                }
                Some((_, _, Err(why @ ChainError::NotProven(_)))) => error = why,
                Some(_) | None => {}
            }
        }

        // Report a confirmed negative response first, then an invalid proof, then an unconfirmed
        // response.
        Err(match (missing, rejection, error) {
            (Some(why), _, _) if witnesses.suffice() => why,
            (_, Some(why), _) if rejecting.suffice() => why,
            (_, _, why @ ChainError::NotProven(_)) => why,
            (Some(why), _, _) | (_, _, why @ ChainError::NotFound(_)) => witnesses.confirm(why),
            (_, Some(why), _) | (_, _, why @ ChainError::Refused(_)) => rejecting.confirm(why),
            (None, None, why) => why,
        })
    }
}
