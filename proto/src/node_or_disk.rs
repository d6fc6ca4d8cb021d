//! Selects a node or a disk in operator commands: `data-1`, `data-1/disk-2`.

use std::fmt;
use std::str::FromStr;

use bincode::{Decode, Encode};

use crate::names::{NameError, NodeName};

/// A data node, or one of its disks: `NODE` or `NODE/DISK`.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct NodeOrDisk {
    /// Name of the data node.
    pub node: NodeName,
    /// Name of the disk on that node. `None` selects all of its disks.
    pub disk: Option<NodeName>,
}

impl NodeOrDisk {
    /// Selects a whole node.
    pub fn node(node: NodeName) -> Self {
        Self { node, disk: None }
    }
}

impl fmt::Display for NodeOrDisk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.disk {
            Some(disk) => write!(f, "{}/{disk}", self.node),
            None => self.node.fmt(f),
        }
    }
}

impl FromStr for NodeOrDisk {
    type Err = NameError;
    fn from_str(text: &str) -> Result<Self, NameError> {
        match text.split_once('/') {
            Some((node, disk)) => Ok(Self {
                node: NodeName::new(node)?,
                disk: Some(NodeName::new(disk)?),
            }),
            None => Ok(Self::node(NodeName::new(text)?)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parser_accepts_only_node_or_disk() {
        for text in ["data-1", "data-1/disk-2"] {
            assert_eq!(text.parse::<NodeOrDisk>().unwrap().to_string(), text);
        }
        for text in ["", "/", "data-1/", "/disk", "a/b/c", "Data"] {
            assert!(text.parse::<NodeOrDisk>().is_err(), "{text}");
        }
    }
}
