//! `wmall pool`: manages storage pools.

use clap::Subcommand;
use wmall_insight::exposure::Exposure;
use wmall_proto::{PoolName, Scheme};

use crate::cmd::cluster::health::print_exposures;
use crate::cmd::context::Context;
use crate::cmd::parse::parse_pg_count_log2;
use crate::exit::Failure;
use crate::output::format_table;

#[derive(Debug, Subcommand)]
pub(crate) enum PoolCommand {
    /// Create a pool.
    Create {
        /// Name of the new pool.
        name: PoolName,
        /// Redundancy scheme: replicas, such as 3x, or Reed-Solomon data and parity shards, such as rs:4+2.
        #[arg(long)]
        scheme: Scheme,
        /// Number of placement groups, a power of two up to 65536.
        #[arg(long, value_parser = parse_pg_count_log2, default_value = "1024", value_name = "N")]
        pgs: u8,
    },
    /// List the pools.
    Ls,
    /// Remove an empty pool.
    Rm {
        /// Name of the pool.
        name: PoolName,
    },
}

pub(crate) async fn run_pool_command(
    context: &Context,
    command: PoolCommand,
) -> Result<(), Failure> {
    match command {
        PoolCommand::Create { name, scheme, pgs } => {
            let store = context.connect().await?;
            store.create_pool(name.clone(), scheme, pgs).await?;
            let mut exposures = Exposure::all(&store.topology());
            exposures.retain(|exposure| exposure.pool == name);
            store.close().await;

            context.print_notice(format!("created pool {name} with scheme {scheme}"));
            if scheme.width() == scheme.needed() {
                context
                    .print_notice("note: the pool has no redundancy, so a failed disk loses data");
            }
            print_exposures(context, &exposures);
            Ok(())
        }
        PoolCommand::Rm { name } => {
            let store = context.connect().await?;
            store.remove_pool(name.clone()).await?;
            store.close().await;
            context.print_notice(format!("removed pool {name}"));
            Ok(())
        }
        PoolCommand::Ls => {
            let store = context.connect().await?;
            let pools = store.pools().await?;
            store.close().await;

            context.format.print(&pools, |pools| {
                format_table(
                    &["name", "scheme", "placement groups"],
                    pools.iter().map(|p| {
                        vec![
                            p.name.to_string(),
                            p.scheme.to_string(),
                            (1u32 << p.pg_bits).to_string(),
                        ]
                    }),
                )
            })
        }
    }
}
