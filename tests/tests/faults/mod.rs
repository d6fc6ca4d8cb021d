//! Tests that acknowledged data survives crashes, faulty hardware and lying nodes.

mod byzantine_data_nodes;
mod cluster_crashes;
mod disks;
mod node_crashes;
mod power_loss;
mod stale_directories;
mod wrong_clocks;
