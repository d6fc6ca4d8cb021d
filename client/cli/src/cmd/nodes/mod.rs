//! Commands that create, check and run node processes on this machine.

pub(crate) mod cluster_init;
pub(crate) mod config_edit;
pub(crate) mod data_disks;
pub(crate) mod devnet;
pub(crate) mod doctor;
pub(crate) mod gateway;
pub(crate) mod join;
pub(crate) mod join_metadata;
pub(crate) mod node_config;
pub(crate) mod replaced;
pub(crate) mod role;
pub(crate) mod serve;
pub(crate) mod show_config;
