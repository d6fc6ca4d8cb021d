//! The channels module: marks a chain as a channel, and moves an asset between two chains.
//!
//! The asset's own chain locks what it sends, and the other chain issues vouchers, which it burns to send them back.
//! Each chain tracks the other's validators, and acts only on entries of its state that they have certified. A transfer
//! can be claimed until its deadline, and refunded only with a proof that it was still unclaimed after the deadline.

mod action;
mod error;
mod execute;
mod positions;
mod query;
mod state;

use wmall_ledger::{BadGenesis, Genesis, Launch};

pub use self::action::{Act, Side};
use self::action::{Event, MODULE_NAME};
use self::error::Error;
use self::execute::{
    advance_peer_epoch, claim_incoming_transfer, connect_peer_chain, load_peer, send_to_peer_chain,
    settle_outgoing_transfer,
};
use self::query::{Query, connected_peer_chains};
use self::state::LOCKED_FUNDS_ACCOUNT;
pub use self::state::{BOUND_OUTBOX, CLAIMED, LINKS, Link, OUTBOX, PEERS, Peer, Transfer};
use crate::framework::module::Sections;
use crate::modules::prelude::*;
use crate::payments::run_once_per_reference;

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "ChannelsSection")]
pub(crate) struct ChannelGenesisSection {
    /// Makes the chain a channel: its validators encrypt its archive, and admit no unlisted peers.
    name: Option<String>,
}

/// Returns the genesis section that makes a chain a channel.
pub fn sections(name: &str) -> Sections {
    Sections::from([(
        Channels::NAME.into(),
        [("name".into(), name.into())].into_iter().collect(),
    )])
}

/// Returns the name of the channel that has these genesis sections, or `None` for any other chain.
pub fn channel_name(sections: &Sections) -> Option<&str> {
    sections.get(Channels::NAME)?.get("name")?.as_str()
}

pub(crate) struct Channels;

impl Module for Channels {
    const NUMBER: u16 = CHANNELS_MODULE;
    const NAME: &'static str = MODULE_NAME;
    const SINCE: u16 = 3;
    const HAS_DECISIONS: bool = true;
    const ERRORS: &'static [ResultCode] = Error::ALL;
    // Anyone may relay a transfer.
    const PUBLIC_TABLES: &'static [&'static dyn AnyTable] =
        &[&PEERS, &OUTBOX, &CLAIMED, &LINKS, &BOUND_OUTBOX];

    type Act = Act;
    type Due = NoScheduledAction;
    type Event = Event;
    type Query = Query;
    type Positions = Self;
    type Section = ChannelGenesisSection;

    fn run(act: Act, context: &mut Context<'_, '_>) -> Outcome {
        match act {
            Act::Connect {
                peer: chain,
                epoch,
                validators,
                side,
            } => connect_peer_chain(
                context,
                Peer {
                    chain,
                    epoch,
                    validators,
                    asset: AssetId(0),
                    is_voucher: false,
                    locked: 0,
                },
                side,
            ),
            Act::Follow {
                peer: chain,
                checkpoint,
            } => advance_peer_epoch(
                context,
                load_peer(context, &chain)?,
                decode_payload(&checkpoint)?,
            ),
            Act::Send {
                peer: chain,
                to,
                units,
                timeout_ms,
                ref reference,
            } => run_once_per_reference(context, reference, &act.body(), |context| {
                send_to_peer_chain(context, load_peer(context, &chain)?, to, units, timeout_ms)
            }),
            Act::Claim {
                peer: chain,
                id,
                proof,
            } => claim_incoming_transfer(context, load_peer(context, &chain)?, id, &proof),
            Act::Pause { .. } | Act::Repoint { .. }
                if context.sender != wmall_ledger::council() =>
            {
                Err(Code::NotCouncil.into())
            }
            Act::Pause { peer, paused } => execute::set_bridge_paused(context, &peer, paused),
            Act::Repoint {
                peer: chain,
                successor,
                validators,
            } => execute::point_bridge_at_successor_chain(
                context,
                load_peer(context, &chain)?,
                successor,
                validators,
            ),
            Act::Settle { id, proof } => settle_outgoing_transfer(context, id, &proof),
        }
    }

    fn launch(
        section: ChannelGenesisSection,
        genesis: &Genesis,
        launch: &mut Launch<'_>,
    ) -> Result<(), BadGenesis> {
        if let Some(predecessor) = genesis
            .predecessor
            .as_ref()
            .filter(|_| Rule::BridgeLinks.is_active(launch.protocol()))
        {
            launch.run(CHANNELS_MODULE, |context| {
                execute::inherit_bridges(context, predecessor.chain);
                Ok(())
            })?;
        }

        match section.name {
            Some(name) if !is_valid_text(&name, 64) => {
                Err(BadGenesis::Section("a name has 1 to 64 bytes".into()))
            }
            _ => Ok(()),
        }
    }

    fn broken_invariant(state: Reader<'_>) -> Result<Option<String>, StateError> {
        let peers = connected_peer_chains(state)?;
        for Peer { asset, .. } in &peers {
            let locked = sum_as_u128(
                peers
                    .iter()
                    .filter(|peer| peer.asset == *asset)
                    .map(|peer| peer.locked),
            );
            if balance(state, &pot(CHANNELS_MODULE, LOCKED_FUNDS_ACCOUNT), *asset)? < locked {
                return Ok(Some(format!(
                    "the locked units of asset {asset} are not covered"
                )));
            }
        }
        Ok(None)
    }
}
