//! Plans the nodes of a new devnet.

use std::net::{IpAddr, Ipv4Addr};

use wmall_proto::{NodeName, Scheme, ZoneName};
use wmall_runtime::ports::Ports;

use crate::chain::DevnetChain;
use crate::error::DevnetError;
use crate::layout::{NodeKind, NodePlan};
use crate::settings::Settings;

/// Options for creating a devnet.
#[derive(Debug, Clone)]
pub struct UpOptions {
    /// Number of metadata nodes: 1, 3 or 5.
    pub metadata: u32,
    /// Number of data nodes: 1 to 64.
    pub data: u32,
    /// Number of validators: 4 to 21, or 0 for no chain.
    pub validators: u32,
    /// Number of gateways: at most 8.
    pub gateways: u32,
    /// Whether to start the chain's explorer.
    pub explorer: bool,
    /// Number of zones to spread the data nodes over. `None` gives each node its own zone.
    pub zones: Option<u32>,
    /// Settings that the nodes share.
    pub settings: Settings,
    /// Redundancy schemes of the pools to create. If the list is empty, a devnet with at least
    /// three data nodes gets the pool `3x`, and a devnet with at least six also gets `rs-4-2`.
    pub schemes: Vec<Scheme>,
    /// Base-2 logarithm of the number of placement groups per pool.
    pub pg_bits: u8,
    /// IP address that all nodes listen on. It must belong to this machine.
    pub ip: IpAddr,
    /// Whether the nodes keep running after the calling process exits.
    pub detach: bool,
}

impl Default for UpOptions {
    fn default() -> Self {
        Self {
            metadata: 3,
            data: 5,
            validators: 0,
            gateways: 0,
            explorer: false,
            zones: None,
            settings: Settings {
                max_bytes: 8 << 30,
                dashboard_downloads: true,
                ..Settings::default()
            },
            schemes: Vec::new(),
            pg_bits: wmall_proto::pg::DEFAULT_PG_BITS,
            ip: Ipv4Addr::LOCALHOST.into(),
            detach: true,
        }
    }
}

/// Validates `options`, and assigns names, zones and free ports to the nodes.
pub(crate) fn plan_nodes(
    options: &UpOptions,
    is_production: bool,
) -> Result<Vec<NodePlan>, DevnetError> {
    let zones = options.zones.unwrap_or(options.data);
    validate(options, zones)?;

    let mut ports = Ports::new(options.ip);
    let mut port = || {
        let failed = |source| DevnetError::Io {
            what: "cannot find a free port".into(),
            source,
        };
        ports.take().map_err(failed)
    };
    let name = |role: &str, i: u32| {
        NodeName::new(format!("{role}-{i}")).map_err(|e| DevnetError::Plan(e.to_string()))
    };

    let mut plans = Vec::new();
    for i in 1..=options.metadata {
        let address = port()?;
        let ops = port()?;
        let join = port()?;
        // The dashboard uses plain HTTP, so enable it only on a loopback address.
        let dashboard = options.ip.is_loopback().then(&mut port).transpose()?;
        let kind = NodeKind::MetadataNode {
            id: u64::from(i),
            join: join.into(),
            dashboard,
        };
        plans.push(NodePlan {
            name: name("metadata", i)?,
            kind,
            address: address.into(),
            ops: Some(ops),
        });
    }

    for i in 1..=options.data {
        let address = port()?;
        let ops = port()?;
        let zone = format!("zone-{}", (i - 1) % zones + 1);
        let zone = ZoneName::new(zone).map_err(|e| DevnetError::Plan(e.to_string()))?;
        let kind = NodeKind::DataNode { zone };
        plans.push(NodePlan {
            name: name("data", i)?,
            kind,
            address: address.into(),
            ops: Some(ops),
        });
    }

    for chain in DevnetChain::all(&options.settings) {
        for i in 1..=options.validators {
            let address = port()?;
            let ops = port()?;
            let mut rpc = port()?;
            // Without tokens, a validator serves RPC only on a loopback address.
            if !is_production && !rpc.ip().is_loopback() {
                rpc.set_ip(Ipv4Addr::LOCALHOST.into());
            }

            plans.push(NodePlan {
                name: name(&chain.validator_name_prefix(), i)?,
                kind: NodeKind::Validator { rpc },
                address: address.into(),
                ops: Some(ops),
            });
        }
    }

    for i in 1..=options.gateways {
        let address = port()?;
        let ops = port()?;
        plans.push(NodePlan {
            name: name("gateway", i)?,
            kind: NodeKind::Gateway,
            address: address.into(),
            ops: Some(ops),
        });
    }

    if options.explorer {
        plans.push(NodePlan {
            name: name("explorer", 1)?,
            kind: NodeKind::Explorer,
            address: port()?.into(),
            ops: None,
        });
    }

    Ok(plans)
}

fn validate(options: &UpOptions, zones: u32) -> Result<(), DevnetError> {
    if !matches!(options.metadata, 1 | 3 | 5) {
        let why = format!(
            "a devnet needs 1, 3 or 5 metadata nodes, not {}",
            options.metadata
        );
        return Err(DevnetError::Plan(why));
    }
    if !matches!(options.validators, 0 | 4..=21) {
        let why = format!(
            "a devnet needs either no validators or 4 to 21, not {}",
            options.validators
        );
        return Err(DevnetError::Plan(why));
    }
    if options.data == 0 || options.data > 64 {
        return Err(DevnetError::Plan(format!(
            "a devnet needs 1 to 64 data nodes, not {}",
            options.data
        )));
    }

    let Settings {
        merchants,
        settlement_period,
        protocol,
        ..
    } = options.settings;
    if (merchants > 0 || settlement_period.is_some()) && (options.validators == 0 || protocol < 2) {
        return Err(DevnetError::Plan(
            "merchants need a chain of protocol 2; add --validators 4".into(),
        ));
    }
    if settlement_period.is_some_and(|period| !(10..=30 * 86_400).contains(&period.as_secs())) {
        return Err(DevnetError::Plan(
            "a devnet's settlement period is between 10 s and 30 days".into(),
        ));
    }
    if options.settings.equity && (merchants == 0 || protocol < 3) {
        return Err(DevnetError::Plan(
            "WMALL needs protocol 3 and merchants; add --merchants 2".into(),
        ));
    }
    if options.settings.channels > 0 && (options.validators == 0 || protocol < 3) {
        return Err(DevnetError::Plan(
            "channels need a chain of protocol 3; add --validators 4".into(),
        ));
    }

    if options.explorer && options.validators == 0 {
        return Err(DevnetError::Plan(
            "the explorer needs a chain; add --validators 4".into(),
        ));
    }
    if options.gateways > 8 {
        return Err(DevnetError::Plan(
            "a devnet can have at most 8 gateways".into(),
        ));
    }

    if zones == 0 || zones > options.data {
        return Err(DevnetError::Plan(format!(
            "cannot spread {} data nodes over {zones} zones; use at least one zone, and no more zones than \
             data nodes",
            options.data
        )));
    }

    Ok(())
}
