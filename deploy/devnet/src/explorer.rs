//! Starts a devnet's explorer with the operator as its auditor, and publishes its URL.

use wmall_chain_api::KeyFile;

use crate::error::{DevnetError, at};
use crate::layout::{Layout, NodeKind};
use crate::state::NodeEntry;

pub(crate) const URL_FILE: &str = "explorer.url";

/// Returns the options of `wmall explorer run`, or none for another kind of node.
pub(crate) fn options(layout: &Layout, node: &NodeEntry) -> Vec<String> {
    if node.kind != NodeKind::Explorer {
        return Vec::new();
    }
    let operator = KeyFile::load(&layout.key("operator"));
    let auditor = operator.map(|key| format!("--auditor={}", key.account().address()));
    [format!("--listen={}", node.ops), "--allow-plain-http".into()].into_iter().chain(auditor).collect()
}

pub(crate) fn write_url(layout: &Layout, nodes: &[NodeEntry]) -> Result<(), DevnetError> {
    let Some(explorer) = nodes.iter().find(|node| node.kind == NodeKind::Explorer) else { return Ok(()) };
    let path = layout.root().join(URL_FILE);
    std::fs::write(&path, format!("http://{}\n", explorer.ops)).map_err(at(&path))
}
