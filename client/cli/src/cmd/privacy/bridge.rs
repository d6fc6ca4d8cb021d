//! `wmall bridge`: connects two chains, sends an asset between them, and relays the transfers.

use wmall_chain_runtime::channels::{Act, Peer, Side, Transfer};
use wmall_client::{ChainError, Relayed};

use crate::cmd::chain::amount::AmountArgs;
use crate::cmd::chain::prelude::*;

/// Pause between two passes of `relay --watch`.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Pause after a pass of `relay --watch` in which something failed. It is longer than
/// `POLL_INTERVAL`, because retries cost transaction fees.
const RETRY_INTERVAL: Duration = Duration::from_secs(30);

#[derive(Debug, clap::Args)]
pub(crate) struct PeerChainArgs {
    /// Client configuration of the other chain, such as channels/NAME.toml.
    #[arg(long, value_name = "FILE")]
    peer: PathBuf,
}

#[derive(Debug, Subcommand)]
pub(crate) enum BridgeCommand {
    /// Draft the council's decision to connect this chain to another. Both councils must do so.
    #[command(group = clap::ArgGroup::new("side").required(true))]
    #[command(
        after_help = "wmall bridge connect --peer channels/tea.toml --lock POINT --out connect.decision"
    )]
    Connect {
        #[command(flatten)]
        peer: PeerChainArgs,
        /// On the asset's own chain: the asset to lock.
        #[arg(long, group = "side", value_name = "ASSET")]
        lock: Option<AssetArg>,
        /// On the other chain: the peer's asset for which to issue vouchers.
        #[arg(long, group = "side", value_name = "ASSET")]
        vouchers: Option<AssetArg>,
        /// Symbol of the vouchers. [default: that of the peer's asset]
        #[arg(long, requires = "vouchers")]
        symbol: Option<String>,
        #[command(flatten)]
        out: DecisionFileArgs,
    },
    /// Lock an amount, or burn vouchers, for an account on the other chain.
    #[command(
        after_help = "wmall bridge send --peer channels/tea.toml $ACCOUNT --amount 25 --key shop.key"
    )]
    Send {
        #[command(flatten)]
        peer: PeerChainArgs,
        /// Address or id of the recipient.
        to: Recipient,
        #[command(flatten)]
        amount: AmountArgs,
        /// Time within which a relay must deliver the transfer. After that, a relay refunds it.
        #[arg(long, value_name = "TIME", value_parser = parse_duration, default_value = "1h")]
        ttl: Duration,
        /// Your own id for the transfer. Sending it again has no effect.
        #[arg(long, value_name = "TEXT")]
        reference: Option<String>,
        #[command(flatten)]
        execute: ExecuteArgs,
    },
    /// Deliver or refund the open transfers in both directions. Anyone can run this.
    #[command(after_help = "wmall bridge relay --peer channels/tea.toml --watch --key relay.key")]
    Relay {
        #[command(flatten)]
        peer: PeerChainArgs,
        /// Keep running, and relay new transfers as they appear.
        #[arg(long)]
        watch: bool,
        #[command(flatten)]
        sign: SignArgs,
    },
    /// List the connected chains, and this chain's open transfers.
    #[command(after_help = "wmall bridge ls")]
    Ls,
    /// Draft a council decision that stops all transfers over a bridge.
    #[command(after_help = "wmall bridge pause --peer channels/tea.toml --out decision")]
    Pause {
        #[command(flatten)]
        peer: PeerChainArgs,
        #[command(flatten)]
        out: DecisionFileArgs,
    },
    /// Draft a council decision that ends the pause of a bridge.
    #[command(after_help = "wmall bridge resume --peer channels/tea.toml --out decision")]
    Resume {
        #[command(flatten)]
        peer: PeerChainArgs,
        #[command(flatten)]
        out: DecisionFileArgs,
    },
    /// Draft a council decision that points a bridge at the peer's successor. Funds and open transfers carry over.
    #[command(after_help = "wmall bridge repoint --peer successor.toml --out decision")]
    Repoint {
        #[command(flatten)]
        peer: PeerChainArgs,
        #[command(flatten)]
        out: DecisionFileArgs,
    },
}

/// This chain's bridges to other chains, and the transfers across them that are not settled yet.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Bridges {
    peers: Vec<Peer>,
    open: Vec<Transfer>,
    /// The state of each bridge, in the order of `peers`.
    links: Vec<wmall_chain_runtime::channels::Link>,
}

/// How many transfers between two chains one run of the relay delivered, refunded or failed to
/// process.
#[derive(Default, Serialize, JsonSchema)]
pub(crate) struct Relay {
    delivered: u64,
    refunded: u64,
    failed: u64,
}

/// Delivers or refunds every open transfer between two chains, in both directions.
async fn relay_once(one: &ChainClient, other: &ChainClient, key: &KeyFile) -> Outcome<Relay> {
    let mut counts = Relay::default();
    for (from, to) in [(one, other), (other, one)] {
        let id = from.link(&to.genesis().id().0.0).await?.peer;
        for transfer in from
            .outbox()
            .await?
            .iter()
            .filter(|transfer| transfer.peer == id)
        {
            match from.relay(to, key, transfer).await {
                Ok(Relayed::Delivered) => counts.delivered += 1,
                Ok(Relayed::Refunded) => counts.refunded += 1,
                Err(error) => {
                    eprintln!(
                        "transfer {} to chain {:.16}: {error}",
                        transfer.id,
                        Hex(id).to_string()
                    );
                    counts.failed += 1;
                }
            }
        }
    }

    // `follow_peer` updates one chain's record of the other chain's validators. Call it last,
    // because it fails unless both chains have connected the bridge. That failure must not block
    // refunds, which need the bridge on only one chain.
    one.follow_peer(other, key).await?;
    other.follow_peer(one, key).await?;
    Ok(counts)
}

async fn relay_transfers(
    context: &Context,
    chains: (&ChainClient, &ChainClient),
    key: &KeyFile,
    watch: bool,
) -> Outcome {
    let print = |done: &Relay| {
        context.format.print(done, |done| {
            format!(
                "{} delivered, {} refunded, {} failed",
                done.delivered, done.refunded, done.failed
            )
        })
    };

    loop {
        let pause = match relay_once(chains.0, chains.1, key).await {
            Ok(done) if !watch && done.failed == 0 => return print(&done),
            Ok(done) if !watch => {
                print(&done)?;
                return Err(
                    Failure::with_error_code("refused", "some transfers are still open")
                        .hint("run it again; a transfer is refunded after its deadline"),
                );
            }
            Err(failure) if !watch => return Err(failure),
            Ok(Relay {
                delivered: 0,
                refunded: 0,
                failed: 0,
            }) => POLL_INTERVAL,
            Ok(done) => print(&done).map(|()| {
                if done.failed == 0 {
                    POLL_INTERVAL
                } else {
                    RETRY_INTERVAL
                }
            })?,
            Err(failure) => {
                eprintln!("warning: {}; trying again", failure.reason());
                RETRY_INTERVAL
            }
        };
        tokio::time::sleep(pause).await;
    }
}

async fn list_bridges(context: &Context, chain: &ChainClient) -> Outcome {
    let peers = chain.peers().await?;
    let mut links = Vec::new();
    for peer in &peers {
        links.push(chain.link(&peer.chain).await?);
    }
    let shown = Bridges {
        peers,
        open: chain.outbox().await?,
        links,
    };

    let labels = AssetLabels::fetch(
        chain,
        Vec::from_iter(shown.peers.iter().map(|peer| peer.asset)),
    )
    .await;
    let short = |id: [u8; 32]| format!("{:.16}", Hex(id).to_string());

    let peer_row = |peer: &Peer| {
        let side = if peer.is_voucher {
            format!("issues {}", labels.name(peer.asset))
        } else {
            format!("locks {}", labels.format_amount(peer.asset, peer.locked))
        };
        let link = shown.links.iter().find(|link| link.peer == peer.chain);
        let pause = if link.is_some_and(|link| link.is_paused) {
            " (paused)"
        } else {
            ""
        };
        vec![
            short(link.map_or(peer.chain, |link| link.trusted)),
            peer.epoch.to_string(),
            side + pause,
        ]
    };

    let transfer_row = |pending: &Transfer| {
        let amount = shown
            .peers
            .iter()
            .find(|peer| peer.chain == pending.peer)
            .map(|peer| labels.format_amount(peer.asset, pending.units));
        vec![
            pending.id.to_string(),
            short(pending.peer),
            amount.unwrap_or_default(),
            pending.to.address(),
            format_timestamp(pending.deadline_ms),
        ]
    };

    context.format.print(&shown, |Bridges { peers, open, .. }| {
        let peers = format_table(&["peer", "epoch", "this chain"], peers.iter().map(peer_row));
        if open.is_empty() {
            peers
        } else {
            format!(
                "{peers}\n\n{}",
                format_table(
                    &["transfer", "peer", "amount", "to", "deadline"],
                    open.iter().map(transfer_row)
                )
            )
        }
    })
}

pub(crate) async fn run(context: &Context, chain: &ChainClient, command: BridgeCommand) -> Outcome {
    let open_peer = |args: PeerChainArgs| match context.with_config(args.peer).chain_client()? {
        peer if peer.genesis().id() == chain.genesis().id() => {
            Err(Failure::usage("--peer names this chain itself")
                .hint("give the other chain's configuration"))
        }
        peer => Ok(peer),
    };

    let paused = matches!(command, BridgeCommand::Pause { .. });
    match command {
        BridgeCommand::Connect {
            peer,
            lock,
            vouchers,
            symbol,
            out,
        } => {
            let peer = open_peer(peer)?;
            let body = match chain.repointing(&peer).await? {
                Some(body) => body,
                None => peer.connection(side(chain, &peer, lock, vouchers, symbol).await?),
            };
            draft_and_save_decision(context, chain, body, &out).await
        }
        BridgeCommand::Repoint { peer, out } => {
            let none = || {
                Failure::usage("no bridge of this chain trusts a predecessor of the peer")
                    .hint("`wmall bridge ls` lists the bridges")
            };
            draft_and_save_decision(
                context,
                chain,
                chain
                    .repointing(&open_peer(peer)?)
                    .await?
                    .ok_or_else(none)?,
                &out,
            )
            .await
        }
        BridgeCommand::Pause { peer, out } | BridgeCommand::Resume { peer, out } => {
            draft_and_save_decision(
                context,
                chain,
                Act::Pause {
                    peer: open_peer(peer)?.genesis().id().0.0,
                    paused,
                }
                .body(),
                &out,
            )
            .await
        }
        BridgeCommand::Send {
            peer,
            to,
            amount,
            ttl,
            reference,
            execute: args,
        } => {
            let other = open_peer(peer)?;
            let peer = other.genesis().id().0.0;
            let to = to.checked_account_id(chain).await?;
            let (_, units) = amount
                .resolve_asset_and_units(chain, &AssetArg::Id(chain.peer(&peer).await?.asset))
                .await?;

            // Check that the other chain has connected to this one. Other errors are ignored,
            // because a sender need not have access to the other chain.
            if let Err(missing @ ChainError::NotFound(_)) =
                other.peer(&chain.genesis().id().0.0).await
            {
                return Err(missing.into());
            }

            let timeout_ms = u64::try_from(ttl.as_millis()).unwrap_or(u64::MAX);
            sign_and_send_transaction(
                context,
                chain,
                Act::Send {
                    peer,
                    to,
                    units,
                    timeout_ms,
                    reference: reference.unwrap_or_default(),
                }
                .body(),
                &args,
            )
            .await
        }
        BridgeCommand::Relay { peer, watch, sign } => {
            relay_transfers(
                context,
                (chain, &open_peer(peer)?),
                &load_key_file(&sign.key)?,
                watch,
            )
            .await
        }
        BridgeCommand::Ls => list_bridges(context, chain).await,
    }
}

/// Returns this chain's role in a new bridge: it either locks one of its own assets, or issues
/// vouchers for an asset that the peer chain locks. In the second case, fails if the peer has
/// already connected the bridge with a different asset.
async fn side(
    chain: &ChainClient,
    peer: &ChainClient,
    lock: Option<AssetArg>,
    vouchers: Option<AssetArg>,
    symbol: Option<String>,
) -> Outcome<Side> {
    let Some(asset) = vouchers else {
        return Ok(Side::Lock {
            asset: lock
                .ok_or_else(|| Failure::usage("give --lock or --vouchers"))?
                .resolve_id(chain)
                .await?,
        });
    };

    let info = asset.fetch_info(peer).await?;
    if let Ok(known) = peer.peer(&chain.genesis().id().0.0).await
        && known.asset != info.id
    {
        let why = format!(
            "the peer locks its asset {} for this chain, and not asset {}",
            known.asset, info.id
        );
        return Err(
            Failure::usage(why).hint("name that asset, or have the other council connect again")
        );
    }

    let symbol = symbol.or(info.terms.map(|terms| terms.symbol));
    let symbol = symbol
        .ok_or_else(|| {
            Failure::usage("the asset has no symbol; give the vouchers one with --symbol")
        })?
        .to_ascii_uppercase();
    let decimals = info.asset.decimals;

    Ok(match chain.protocol().await?.min(peer.protocol().await?) {
        4.. => Side::BoundVouchers {
            of: info.id,
            symbol,
            decimals,
        },
        _ => Side::Vouchers { symbol, decimals },
    })
}
