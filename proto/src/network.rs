//! The links between nodes, and what they imply: which nodes share a site, and which can still form a quorum.

use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

use bincode::{Decode, Encode};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::health::{Finding, Severity};

/// Nodes share a site if the round trip between them is shorter than this.
pub const SAME_SITE: Duration = Duration::from_millis(3);
/// Maximum number of nodes whose links are measured.
pub const MAX_PROBED: usize = 32;
/// Maximum number of links that a finding names.
const MAX_LINKS_PER_FINDING: usize = 6;

/// Measurements of the network path that a connection uses.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct Path {
    /// The shortest round trip in microseconds. It is 0 on loopback.
    pub round_trip_us: u64,
    /// The average of the latest round trips in microseconds.
    pub recent_round_trip_us: u64,
    /// Bytes lost per million bytes sent, over the last few minutes.
    pub loss_ppm: u32,
    /// The largest IP packet that is known to pass, in bytes.
    pub mtu: u16,
}

impl Path {
    /// Returns whether the path connects two sites.
    pub fn is_between_sites(&self) -> bool {
        Duration::from_micros(self.round_trip_us) >= SAME_SITE
    }
}

impl fmt::Display for Path {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let round_trip = self.round_trip_us as f64 / 1e3;
        let loss = f64::from(self.loss_ppm) / 1e4;
        let recent = self.recent_round_trip_us as f64 / 1e3;
        write!(
            f,
            "round trip {round_trip:.1} ms (now {recent:.1}), loss {loss:.1}%, MTU {}",
            self.mtu
        )
    }
}

/// The link from one running node to another.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Link {
    /// The node that connects.
    pub from: String,
    /// The node that it connects to.
    pub to: String,
    /// Measurements of the link, or `None` if the link is broken.
    pub path: Option<Path>,
}

/// The links between the store's nodes, or between a chain's validators.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct NetworkStatus {
    /// The measured links.
    pub links: Vec<Link>,
    /// The nodes of each site whose loss would stop the service.
    pub critical_sites: Vec<BTreeSet<String>>,
}

/// The health checks of one service's network. A failure is a warning.
pub struct NetworkChecks {
    /// The two finding codes: first for a broken link, then for a site whose loss would stop the
    /// service.
    pub codes: [&'static str; 2],
    service: &'static str,
    placement_advice: &'static str,
}

/// The checks of the links between metadata nodes and data nodes.
pub const STORE_NETWORK: NetworkChecks = NetworkChecks {
    codes: ["LINK_BROKEN", "SITE_CRITICAL"],
    service: "the store",
    placement_advice: "use at least three sites, with one zone each and fewer than half of the metadata nodes in any",
};
/// The checks of the links between validators.
pub const CHAIN_NETWORK: NetworkChecks = NetworkChecks {
    codes: ["VALIDATOR_LINK_BROKEN", "CHAIN_SITE_CRITICAL"],
    service: "the chain",
    placement_advice: "use at least four sites, with fewer than a third of the validators in any",
};

impl NetworkStatus {
    /// Creates the status from the measured `links`. Groups the nodes into sites, and calls
    /// `is_critical` to learn whether losing a site would stop the service. If there is only one
    /// site, it is not reported as critical.
    pub fn new(links: Vec<Link>, is_critical: impl Fn(&BTreeSet<String>) -> bool) -> Self {
        let mut status = Self {
            links,
            critical_sites: Vec::new(),
        };
        if status
            .between_sites()
            .iter()
            .any(|link| link.path.is_some())
        {
            status.critical_sites = status
                .group_nodes_by_site()
                .into_iter()
                .filter(is_critical)
                .collect();
        }
        status
    }

    /// Groups the nodes into sites: the connected components of the links whose round trip is below
    /// `SAME_SITE`.
    fn group_nodes_by_site(&self) -> Vec<BTreeSet<String>> {
        let mut sites: Vec<BTreeSet<String>> = Vec::new();
        let mut merge = |nodes: &[&String]| {
            let overlapping =
                sites.extract_if(.., |site| nodes.iter().any(|node| site.contains(*node)));
            let site = overlapping
                .flatten()
                .chain(nodes.iter().copied().cloned())
                .collect();
            sites.push(site);
        };

        for Link { from, to, path } in &self.links {
            match path {
                Some(path) if path.is_between_sites() => {
                    [from, to].iter().for_each(|node| merge(&[node]))
                }
                Some(_) => merge(&[from, to]),
                None => {}
            }
        }

        sites.sort();
        sites
    }

    /// Returns the broken links, and the first link from each site to each other site.
    pub fn between_sites(&self) -> Vec<&Link> {
        let sites = self.group_nodes_by_site();
        let mut seen = BTreeSet::new();
        let is_shown = |link: &&Link| {
            let [from, to] = [&link.from, &link.to]
                .map(|node| sites.iter().position(|site| site.contains(node)));
            link.path.is_none() || from != to && seen.insert((from, to))
        };
        self.links.iter().filter(is_shown).collect()
    }

    /// Counts the members of `nodes` that have no broken link with `node`, including `node` itself.
    pub fn linked(&self, node: &str, nodes: &BTreeSet<String>) -> usize {
        let broken = self.broken_pairs();
        nodes
            .iter()
            .filter(|other| !broken.contains(&sorted_pair(node, other)))
            .count()
    }

    /// Returns the largest subset of `nodes` in which every node can reach at least `quorum` nodes
    /// of the subset, counting itself. A consensus protocol in which all voters exchange messages
    /// cannot make progress if this subset is empty.
    pub fn core(&self, mut nodes: BTreeSet<String>, quorum: usize) -> BTreeSet<String> {
        while let Some(cut_off) = nodes
            .iter()
            .find(|node| self.linked(node, &nodes) < quorum)
            .cloned()
        {
            nodes.remove(&cut_off);
        }
        nodes
    }

    /// Returns the pairs of nodes whose link is broken in at least one direction.
    fn broken_pairs(&self) -> BTreeSet<(&str, &str)> {
        self.links
            .iter()
            .filter(|link| link.path.is_none())
            .map(|link| sorted_pair(&link.from, &link.to))
            .collect()
    }

    /// Names the broken links, if there are any.
    pub fn describe_broken(&self) -> Option<String> {
        let broken = self.broken_pairs();
        let mut named = Vec::from_iter(
            broken
                .iter()
                .take(MAX_LINKS_PER_FINDING)
                .map(|(a, b)| format!("{a} and {b}")),
        );
        if broken.len() > MAX_LINKS_PER_FINDING {
            named.push(format!(
                "{} more pairs",
                broken.len() - MAX_LINKS_PER_FINDING
            ));
        }
        (!named.is_empty()).then(|| format!("no connection between {}", named.join("; ")))
    }

    /// Returns a finding for each check that fails.
    pub fn findings(&self, checks: &NetworkChecks) -> Vec<Finding> {
        let sites = self
            .critical_sites
            .iter()
            .map(|site| Vec::from_iter(site.iter().cloned()).join(", "));
        let critical = Some(Vec::from_iter(sites).join(", or that of "))
            .filter(|sites| !sites.is_empty())
            .map(|sites| format!("losing the site of {sites} would stop {}", checks.service));

        let routing = "these nodes are running; check the routes and firewalls between them, for UDP in both directions";
        let failures = [
            (self.describe_broken(), routing),
            (critical, checks.placement_advice),
        ];
        std::iter::zip(checks.codes, failures)
            .filter_map(|(code, (what, advice))| {
                Some(Finding {
                    code,
                    severity: Severity::Warning,
                    what: what?,
                    advice,
                    muted: false,
                })
            })
            .collect()
    }
}

fn sorted_pair<'a>(a: &'a str, b: &'a str) -> (&'a str, &'a str) {
    (a.min(b), a.max(b))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Builds a network with a link from each of the space-separated `nodes` to every other, where
    /// the links in `broken` do not work. Nodes whose names start with the same letter share a
    /// site.
    fn network_with_broken_links(nodes: &str, broken: &[(&str, &str)]) -> NetworkStatus {
        let pairs = nodes
            .split(' ')
            .flat_map(|from| nodes.split(' ').map(move |to| (from, to)));
        let links = pairs.filter(|(from, to)| from != to).map(|(from, to)| {
            let round_trip_us = if from[..1] == to[..1] { 200 } else { 60_000 };
            let path = (!broken.contains(&(from, to))).then_some(Path {
                round_trip_us,
                recent_round_trip_us: 0,
                loss_ppm: 0,
                mtu: 1500,
            });
            Link {
                from: from.into(),
                to: to.into(),
                path,
            }
        });

        NetworkStatus::new(links.collect(), |site| site.len() > 1)
    }

    fn node_name_set(nodes: &str) -> BTreeSet<String> {
        nodes.split_whitespace().map(Into::into).collect()
    }

    #[test]
    fn critical_sites_require_multiple_sites() {
        assert_eq!(
            network_with_broken_links("a1 a2 a3", &[]).findings(&STORE_NETWORK),
            []
        );
        assert_eq!(
            network_with_broken_links("a1 b1 c1", &[]).findings(&STORE_NETWORK),
            []
        );

        let lopsided = network_with_broken_links("a1 b1 a2", &[]);
        assert_eq!(
            lopsided.findings(&STORE_NETWORK)[0].what,
            "losing the site of a1, a2 would stop the store"
        );
        assert_eq!(lopsided.between_sites().len(), 2);
    }

    #[test]
    fn one_way_link_failure_shrinks_core() {
        let network = network_with_broken_links("a b c d", &[("b", "a")]);
        assert_eq!(
            network.findings(&CHAIN_NETWORK)[0].what,
            "no connection between a and b"
        );

        assert_eq!(
            network.core(node_name_set("a b c d"), 3),
            node_name_set("a b c d")
        );
        assert_eq!(
            network.core(node_name_set("b c d"), 3),
            node_name_set("b c d")
        );
        assert_eq!(network.core(node_name_set("a b c"), 3), node_name_set(""));
    }
}
