//! The names, paths and client settings of a devnet's chains. Every build has them, so that it can remove any devnet.

use std::net::SocketAddr;

use wmall_chain_base::{ChainAccess, ChainConfig, GenesisDirectory, Hex};
use wmall_proto::NodeName;

use crate::layout::{Layout, NodeKind, NodePlan};
use crate::settings::Settings;

/// Removes the files of the channels that these nodes run. Channels that the user created are kept.
pub(crate) fn remove_channels<'a>(layout: &Layout, nodes: impl Iterator<Item = &'a NodeName>) {
    for name in nodes.filter_map(|node| node.as_str().strip_suffix("-validator-1")) {
        let genesis = layout
            .root()
            .join(DevnetChain(Some(name.into())).genesis_path());
        remove_caches(&genesis);
        let _ = std::fs::remove_dir_all(genesis);
        let _ = std::fs::remove_file(layout.channel(name));
    }
    let _ = std::fs::remove_dir(layout.root().join("channels"));
}

/// Removes the cache files that the command-line client keeps next to a chain's configuration and
/// genesis.
pub(crate) fn remove_caches(genesis: &std::path::Path) {
    let Ok(loaded) = GenesisDirectory::new(genesis).load() else {
        return;
    };
    let id = Hex::from(loaded.id().0).to_string();
    for kind in ["verified-epochs", "council-lane"] {
        let _ = std::fs::remove_file(genesis.with_file_name(format!("{kind}-{id:.16}")));
    }
}

/// The main chain, or a channel with its name.
pub(crate) struct DevnetChain(pub(crate) Option<String>);

impl DevnetChain {
    pub(crate) fn all(settings: &Settings) -> impl Iterator<Item = Self> + use<> {
        (0..=settings.channels)
            .map(|number| Self((number > 0).then(|| format!("channel-{number}"))))
    }

    /// Returns the prefix of the names of this chain's validators.
    pub(crate) fn validator_name_prefix(&self) -> String {
        self.0
            .as_ref()
            .map_or("validator".into(), |name| format!("{name}-validator"))
    }

    pub(crate) fn has_validator(&self, node: &NodeName) -> bool {
        self.0
            .as_ref()
            .map_or(!node.as_str().starts_with("channel-"), |_| {
                node.as_str().starts_with(&self.validator_name_prefix())
            })
    }

    /// Returns the path of this chain's genesis, relative to the devnet's root.
    pub(crate) fn genesis_path(&self) -> String {
        self.0
            .as_ref()
            .map_or("genesis".into(), |name| format!("channels/{name}-genesis"))
    }

    /// Returns the path of this chain's client configuration.
    pub(crate) fn client_config_path(&self, layout: &Layout) -> std::path::PathBuf {
        self.0
            .as_ref()
            .map_or(layout.client(), |name| layout.channel(name))
    }

    /// Returns this chain's validators among `nodes`, each with its RPC address.
    pub(crate) fn validators<'a>(
        &self,
        nodes: &'a [NodePlan],
    ) -> impl Iterator<Item = (&'a NodePlan, SocketAddr)> {
        nodes.iter().filter_map(|node| match node.kind {
            NodeKind::Validator { rpc } if self.has_validator(&node.name) => Some((node, rpc)),
            _ => None,
        })
    }

    /// Builds a client's `[chain]` section, or returns `None` if the chain has no validators.
    /// `root` is the path from the configuration file to the devnet, and `token` is `operator` or
    /// `auditor`.
    pub(crate) fn client_chain_config(
        &self,
        layout: &Layout,
        nodes: &[NodePlan],
        root: &str,
        token: &str,
    ) -> Option<ChainConfig> {
        let validators: Vec<_> = self.validators(nodes).map(|(_, rpc)| rpc.into()).collect();
        let access = layout.is_production().then(|| ChainAccess {
            authorities: format!("{root}rpc/rpc.pem").into(),
            token: format!("{root}rpc/{token}.token").into(),
        });
        (!validators.is_empty()).then(|| ChainConfig {
            validators,
            genesis: format!("{root}{}", self.genesis_path()).into(),
            access,
        })
    }
}

/// Returns the `[chain]` section of a dashboard or an explorer.
pub(crate) fn chain_config(layout: &Layout, nodes: &[NodePlan]) -> Option<ChainConfig> {
    DevnetChain(None).client_chain_config(layout, nodes, "../../", "auditor")
}
