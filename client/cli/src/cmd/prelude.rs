//! Imports that nearly every ledger command needs.

pub(crate) use std::path::{Path, PathBuf};
pub(crate) use std::time::Duration;

pub(crate) use clap::{Args, Subcommand, ValueEnum};
pub(crate) use schemars::JsonSchema;
pub(crate) use serde::Serialize;
pub(crate) use serde_json::json;
pub(crate) use wmall_chain_api::{Hex, KeyFile};
pub(crate) use wmall_client::ChainClient;
pub(crate) use wmall_ledger::json::Decimal;
pub(crate) use wmall_ledger::{AccountId, AssetId, Body};
pub(crate) use wmall_runtime::clock::now_ms;

pub(crate) use crate::cmd::context::Context;
pub(crate) use crate::cmd::files::{read, replace_file_atomically};
pub(crate) use crate::cmd::parse::{parse_duration, parse_enum_variant};
pub(crate) use crate::cmd::render::{format_fields, variant_name};
pub(crate) use crate::exit::{Failure, Outcome};
pub(crate) use crate::output::{
    PagedListing, format_table, format_timestamp, line, sanitize_for_terminal,
};
