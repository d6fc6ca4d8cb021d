//! Tests of an operator's work on nodes, disks and capacity.

mod attached_disks;
mod capacity;
mod drain;
mod metadata_nodes;
mod nodes_and_disks;
