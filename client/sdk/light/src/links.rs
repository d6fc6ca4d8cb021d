//! Checks the chain's health from the links between its validators. A validator commits a block
//! only with a quorum's votes, which it must receive directly.

use std::collections::BTreeSet;

use wmall_chain_base::{Hex, LinkView, StatusView};
use wmall_proto::network::{Link, NetworkStatus};

/// How long two validators may take to connect after one of them has started.
const CONNECT_GRACE_MS: u64 = 10_000;

/// The state of the network connections between validators, as each validator of the newest epoch
/// reports it.
#[derive(Debug, Clone, Default)]
pub struct ChainLinks(Vec<(StatusView, Vec<LinkView>)>);

impl ChainLinks {
    pub(crate) fn new(reports: impl IntoIterator<Item = (StatusView, Vec<LinkView>)>) -> Self {
        let mut reports = Vec::from_iter(reports);
        let epoch = reports.iter().map(|(status, _)| status.epoch).max();
        reports.retain(|(status, _)| status.seat.is_some() && Some(status.epoch) == epoch);
        Self(reports)
    }

    fn validator_status_and_links(&self, key: Hex) -> Option<&(StatusView, Vec<LinkView>)> {
        self.0.iter().find(|(status, _)| status.key == key)
    }

    /// Returns a validator's name, with its key if the name is unknown or ambiguous.
    fn display_name(&self, key: Hex) -> String {
        let name = self
            .validator_status_and_links(key)
            .map_or("validator", |(status, _)| &status.name);
        let is_shared = self
            .0
            .iter()
            .any(|(other, _)| other.name == name && other.key != key);

        if is_shared || self.validator_status_and_links(key).is_none() {
            format!("{name} {:.16}", key.to_string())
        } else {
            name.into()
        }
    }

    /// Builds a `NetworkStatus` from the connections between validators for which `keep` returns
    /// true. A site is marked as critical if losing its validators would leave too few for a
    /// quorum.
    fn network_status_with_links(
        &self,
        keep: impl Fn(&StatusView, &LinkView) -> bool,
    ) -> NetworkStatus {
        let all = self
            .0
            .iter()
            .flat_map(|(status, links)| links.iter().map(move |link| (status, link)));
        let links = all
            .filter(|(status, link)| keep(status, link))
            .map(|(status, link)| Link {
                from: self.display_name(status.key),
                to: self.display_name(link.key),
                path: link.path,
            });

        let spare = self
            .0
            .first()
            .map_or(0, |(status, _)| status.validators - status.quorum());
        NetworkStatus::new(links.collect(), |site| site.len() as u64 > spare)
    }

    /// Returns the links between validators, and the sites whose loss would leave no quorum. A
    /// missing connection counts as a broken link only if both validators are running and have had
    /// time to connect.
    pub fn status(&self) -> NetworkStatus {
        let is_settled = |link: &LinkView| link.age_ms >= CONNECT_GRACE_MS;
        self.network_status_with_links(|from, link| {
            let mut reverse = self
                .validator_status_and_links(link.key)
                .into_iter()
                .flat_map(|(_, links)| links);
            // The fault that breaks a link may also keep this client from reaching the validator at
            // its far end. That validator still counts as running if another site is connected to
            // it.
            let is_hidden = self.validator_status_and_links(link.key).is_none()
                && self.0.iter().flat_map(|(_, links)| links).any(|other| {
                    other.key == link.key && other.path.is_some_and(|path| path.is_between_sites())
                });

            // A validator proves its key in each handshake, so without the key it cannot connect.
            let far_end = self.validator_status_and_links(link.key);
            let mut ends = [from].into_iter().chain(far_end.map(|(status, _)| status));
            let have_keys = ends.all(|status| status.state != "keyless");

            link.path.is_some()
                || have_keys
                    && is_settled(link)
                    && (is_hidden || reverse.any(|back| back.key == from.key && is_settled(back)))
        })
    }

    /// Explains why broken links would halt the chain if the named validators stopped. Returns
    /// `None` if the stop would not cause such a halt.
    pub fn harm_of_stop(&self, names: &[&str]) -> Option<String> {
        let quorum = self.0.first()?.0.quorum() as usize;
        let reached = self
            .0
            .iter()
            .flat_map(|(_, links)| links)
            .filter(|link| link.path.is_some());
        let running = Vec::from_iter(
            reached
                .map(|link| link.key)
                .chain(self.0.iter().map(|(status, _)| status.key)),
        );

        let network = self.network_status_with_links(|_, link| running.contains(&link.key));
        let broken = network.describe_broken()?;

        let has_quorum_without = |names: &[&str]| {
            let votes = |s: &StatusView| {
                !(s.abstains() || s.is_behind() || names.contains(&s.name.as_str()))
            };
            let voters = running.iter().filter(|key| {
                self.validator_status_and_links(**key)
                    .is_none_or(|(status, _)| votes(status))
            });
            !network
                .core(
                    BTreeSet::from_iter(voters.map(|key| self.display_name(*key))),
                    quorum,
                )
                .is_empty()
        };

        (has_quorum_without(&[]) && !has_quorum_without(names)).then(|| {
            format!(
                "the remaining validators could not form a quorum of {quorum}: there is {broken}"
            )
        })
    }
}
