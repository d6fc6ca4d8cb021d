//! Learns the validators' RPC addresses from the chain, so that a new or moved validator needs no change to a client.
//!
//! One validator's word is enough, because an address is adopted only after the node there has proven the expected key.

use std::collections::BTreeMap;
use std::sync::{MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::future::join_all;
use futures_util::stream::{FuturesUnordered, StreamExt};
use wmall_chain_base::PeerView;
use wmall_proto::Address;
use wmall_rbft::PublicKey;

use crate::addresses::{AddressBook, rpc_address};
use crate::dial::QUICK_CALL_TIMEOUT;
use crate::network::Network;
use crate::rpc::LightApiClient;
use crate::tcp::DIAL_TIMEOUT;
use crate::tls::NodeTls;

const REFRESH_INTERVAL: Duration = Duration::from_secs(600);

/// Returns the key of the node at an address.
async fn identify(tls: &NodeTls, address: Address) -> Option<(PublicKey, Address)> {
    let handshake = tokio::time::timeout(DIAL_TIMEOUT, tls.handshake(&address)).await;
    Some((handshake.ok()?.ok()?.1?, address))
}

impl Network {
    pub(crate) fn address_book(&self) -> MutexGuard<'_, AddressBook> {
        self.address_book
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the configured RPC addresses, and those that have been learnt from the chain. Internal and unstable.
    #[doc(hidden)]
    pub fn addresses(&self) -> Vec<Address> {
        self.address_book().addresses()
    }

    /// Like [`Self::addresses`], after learning them again if that is due. Internal and unstable.
    #[doc(hidden)]
    pub async fn current_addresses(&self) -> Vec<Address> {
        self.addresses_within(REFRESH_INTERVAL).await
    }

    pub(crate) async fn addresses_within(&self, max_age: Duration) -> Vec<Address> {
        let epoch = self.epochs().current();
        let due = self.address_book().start_refresh(epoch, max_age);
        if let Some((known, tls)) = due.zip(self.dialer.tls()) {
            Box::pin(self.learn_addresses(known, tls)).await;
        }
        self.addresses()
    }

    /// Returns the peers of the first validator that responds. A client that lists only followers learns nothing, because
    /// it may be unable to reach the validators.
    async fn ask_a_validator_for_peers(&self) -> Option<Vec<PeerView>> {
        let ask = async |address: Address| {
            let (client, status) = self.dial_witness(&address, QUICK_CALL_TIMEOUT).await.ok()?;
            status.seat.filter(|_| !status.is_behind())?;
            tokio::time::timeout(QUICK_CALL_TIMEOUT, client.peers())
                .await
                .ok()?
                .ok()
        };
        let responses = FuturesUnordered::from_iter(self.addresses().into_iter().map(ask));
        responses.filter_map(std::future::ready).next().await
    }

    async fn learn_addresses(&self, mut known: BTreeMap<PublicKey, Address>, tls: &NodeTls) {
        let Some(peers) = self.ask_a_validator_for_peers().await else {
            return;
        };
        let validators = tls.validators();
        let configured = self.address_book().configured.clone();

        let offered = |key: &PublicKey| {
            let peer = peers
                .iter()
                .find(|peer| peer.key.0 == *key && peer.responds)?;
            let address = rpc_address(peer.address.as_ref()?, peer.rpc_port)?;
            let is_settled =
                |current: &Address| *current == address || configured.contains(current);
            (!known.get(key).is_some_and(is_settled)).then_some(address)
        };
        let mut candidates = Vec::from_iter(validators.iter().filter_map(offered));
        if !candidates.is_empty() {
            // A configured address may be another name of the same node. It comes last, and so replaces the offered one.
            candidates.extend(configured);
        }

        let identified =
            join_all(candidates.into_iter().map(|address| identify(tls, address))).await;
        known.extend(identified.into_iter().flatten());
        known.retain(|key, _| validators.contains(key));

        let epoch = self.epochs().current();
        self.address_book().set_learnt(epoch, known);
    }
}
