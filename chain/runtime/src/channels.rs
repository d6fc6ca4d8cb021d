//! The channels module: marks a chain as a channel, and moves an asset between two chains.
//!
//! The asset's own chain locks what it sends, and the other chain issues vouchers, which it burns to send them back.
//! Each chain tracks the other's validators, and acts only on entries of its state that they have certified. A transfer
//! can be claimed until its deadline, and refunded only with a proof that it was still unclaimed after the deadline.

use bincode::{Decode, Encode};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use wmall_ledger::json::{Base64, Decimal, Hexadecimal, HexadecimalList};
use wmall_ledger::{
    AccountId, AssetId, AssetTerms, BadGenesis, Body, CertifiedCheckpoint, Context, Genesis, Key, KeyProof,
    Launch, LightClient, Position, Reader, StateError, Table, council, decode, pot,
};
use wmall_rbft::{ChainId, Digest, Epoch, PublicKey, ValidatorSet, Zip215};

use crate::assets::MAX_DECIMALS;
use crate::audience::Audience;
use crate::codes::{Code, Failure};
use crate::module::{Module, NoDue, Sections, body, decoded, emit, is_text, page, require};
use crate::payments::once;
use crate::point::{AMOUNT_RULE, DAY_MS, PAGE, add, balance, sum};
use crate::wmall::Electorate;

/// The connected chains, by chain id.
pub const PEERS: Table<[u8; 32], Peer> = Table::new(Channels::NUMBER, "peers");
/// The transfers that this chain has sent and not settled, by id.
pub const OUTBOX: Table<Position, Transfer> = Table::new(Channels::NUMBER, "outbox");
/// The transfers that this chain has paid out, by their chain and id.
pub const CLAIMED: Table<([u8; 32], u64), ()> = Table::new(Channels::NUMBER, "claimed");
const PEER_IDS: Table<(), Vec<[u8; 32]>> = Table::new(Channels::NUMBER, "peer-ids");
const NEXT_ID: Table<(), u64> = Table::new(Channels::NUMBER, "next-id");

const MAX_PEERS: usize = 256;
const MAX_TIMEOUT_MS: u64 = 30 * DAY_MS;
/// Work of verifying one validator's signature.
const SIGNATURE_WORK: u64 = 4096;
/// The account that holds locked units, and issues vouchers.
const LOCKED: &str = "locked";

const UNKNOWN_PEER: Failure = Failure(1800);
const NOT_PROVEN: Failure = Failure(1801);
const DONE: Failure = Failure(1802);
const EXPIRED: Failure = Failure(1803);
const STILL_OPEN: Failure = Failure(1804);
const NOT_COVERED: Failure = Failure(1805);

/// What a chain exchanges with a peer.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[expect(missing_docs, reason = "the variants' descriptions cover their fields")]
pub enum Side {
    /// This chain locks its own `asset`.
    Lock { asset: AssetId },
    /// This chain issues vouchers, as a new asset.
    Vouchers { symbol: String, decimals: u8 },
}

/// An action of the channels module. A `proof` is the encoding of a certified checkpoint of the peer, followed by a
/// proof of one key of its state.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "ChannelsAction")]
#[non_exhaustive]
#[expect(missing_docs, reason = "the variants' descriptions cover their fields")]
pub enum Act {
    /// As the council, trusts the `validators` of an `epoch` of the chain `peer`.
    Connect {
        #[serde(with = "Hexadecimal")]
        peer: [u8; 32],
        epoch: u64,
        #[serde(with = "HexadecimalList")]
        validators: Vec<PublicKey>,
        side: Side,
    },
    /// Moves on to the peer's next validators, with the certified `checkpoint` that ends its epoch.
    Follow {
        #[serde(with = "Hexadecimal")]
        peer: [u8; 32],
        #[serde(with = "Base64")]
        checkpoint: Vec<u8>,
    },
    /// Locks or burns `units` of the sender, which `to` can be paid on the peer for `timeout_ms` milliseconds.
    Send {
        #[serde(with = "Hexadecimal")]
        peer: [u8; 32],
        to: AccountId,
        #[serde(with = "Decimal")]
        units: u64,
        timeout_ms: u64,
        reference: String,
    },
    /// Pays out the peer's transfer `id`, with a proof of its entry in the peer's outbox.
    Claim {
        #[serde(with = "Hexadecimal")]
        peer: [u8; 32],
        #[serde(with = "Decimal")]
        id: u64,
        #[serde(with = "Base64")]
        proof: Vec<u8>,
    },
    /// Closes this chain's transfer `id`, with a proof of whether the peer has claimed it. An unclaimed one is refunded.
    Settle {
        #[serde(with = "Decimal")]
        id: u64,
        #[serde(with = "Base64")]
        proof: Vec<u8>,
    },
}

impl Act {
    /// Encodes the action as a transaction body.
    pub fn body(&self) -> Body {
        body::<Channels>(self)
    }
}

/// A connected chain.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "BridgePeer")]
pub struct Peer {
    /// Its chain id.
    #[serde(with = "Hexadecimal")]
    pub chain: [u8; 32],
    /// The epoch whose certificates are accepted.
    pub epoch: u64,
    /// That epoch's validators.
    #[serde(skip)]
    pub validators: Vec<PublicKey>,
    /// The asset on this chain.
    pub asset: AssetId,
    /// Whether that asset is a voucher for one of the peer.
    pub is_voucher: bool,
    /// Units that are locked for the peer. It can never release more.
    #[serde(with = "Decimal")]
    pub locked: u64,
}

/// A transfer to another chain.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "BridgeTransfer")]
pub struct Transfer {
    /// Its number on the chain that sent it.
    #[serde(with = "Decimal")]
    pub id: u64,
    /// The chain that pays it out.
    #[serde(with = "Hexadecimal")]
    pub peer: [u8; 32],
    /// The sender, who gets any refund.
    pub from: AccountId,
    /// The recipient.
    pub to: AccountId,
    /// The amount.
    #[serde(with = "Decimal")]
    pub units: u64,
    /// Whether vouchers were burned for it.
    pub is_return: bool,
    /// The peer's last block time at which it can be claimed, in milliseconds since the Unix epoch.
    pub deadline_ms: u64,
}

#[derive(Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "ChannelsEvent")]
pub(crate) enum Event {
    Sent(Transfer),
    Claimed(Transfer),
    Delivered(Transfer),
    Refunded(Transfer),
}

#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[schemars(rename = "ChannelsQuery")]
pub(crate) enum Query {
    /// The connected chains.
    Peers {},
    /// Up to 256 unsettled transfers, starting at an id.
    Outbox {
        #[serde(with = "Decimal")]
        from: u64,
    },
}

#[derive(Serialize, JsonSchema)]
#[serde(untagged)]
#[schemars(rename = "ChannelsResponse")]
pub(crate) enum Response {
    Peers(Vec<Peer>),
    Outbox(Vec<Transfer>),
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "ChannelsSection")]
pub(crate) struct Section {
    /// Makes the chain a channel: its validators encrypt its archive, and admit no unlisted peers.
    name: Option<String>,
}

/// Returns the genesis section that makes a chain a channel.
pub fn sections(name: &str) -> Sections {
    Sections::from([(Channels::NAME.into(), [("name".into(), name.into())].into_iter().collect())])
}

/// Returns the name of the channel that has these genesis sections, or `None` for any other chain.
pub fn channel_name(sections: &Sections) -> Option<&str> {
    sections.get(Channels::NAME)?.get("name")?.as_str()
}

fn peer(context: &Context<'_, '_>, chain: &[u8; 32]) -> Result<Peer, Failure> {
    context.get(&PEERS, chain).ok_or(UNKNOWN_PEER)
}

fn connect(context: &mut Context<'_, '_>, mut peer: Peer, side: Side) -> Result<(), Failure> {
    if context.sender != council() {
        return Err(Code::NotCouncil.into());
    }
    let mut all = context.get(&PEER_IDS, &()).unwrap_or_default();
    require(context, !all.contains(&peer.chain), "the chain is already connected")?;
    let has_room = peer.chain != context.chain.0.0 && all.len() < MAX_PEERS;
    require(context, has_room, "a chain connects to at most 256 others, and not to itself")?;
    require(
        context,
        ValidatorSet::new(Epoch(peer.epoch), peer.validators.clone()).is_ok(),
        "the validators are invalid",
    )?;
    match side {
        Side::Lock { asset } => peer.asset = context.asset(asset).map(|_| asset).ok_or(Code::UnknownAsset)?,
        Side::Vouchers { symbol, decimals } => {
            require(context, decimals <= MAX_DECIMALS, "an asset has at most 18 decimals")?;
            let issuer = context.pot(LOCKED);
            peer.asset =
                context.create_asset(format!("{symbol} voucher"), decimals, issuer).ok_or(Code::Overflow)?;
            peer.is_voucher = true;
            context.set_terms(peer.asset, &AssetTerms { symbol, cap: None, freezable: false })?;
        }
    }
    // A proof of absence shows a neighbouring entry. With these two, that is never an entry of another table.
    (0..2).for_each(|id| context.put(&CLAIMED, &(context.chain.0.0, id), &()));
    all.push(peer.chain);
    context.put(&PEER_IDS, &(), &all);
    context.put(&PEERS, &peer.chain, &peer);
    Ok(())
}

/// Checks that the peer's current validators have certified a checkpoint.
fn check(context: &mut Context<'_, '_>, peer: &Peer, certified: &CertifiedCheckpoint) -> Result<(), Failure> {
    let checkpoint = &certified.checkpoint;
    if (checkpoint.epoch.0, &checkpoint.validators) != (peer.epoch, &peer.validators) {
        let reason = format!("the checkpoint is not from the validators of the peer's epoch {}", peer.epoch);
        return Err(context.reject(NOT_PROVEN, reason));
    }
    context.charge(SIGNATURE_WORK.saturating_mul(peer.validators.len() as u64));
    let client = LightClient::trusting(ChainId(Digest(peer.chain)), checkpoint).map_err(|_| NOT_PROVEN)?;
    client.check(certified, &Zip215).map_err(|why| context.reject(NOT_PROVEN, why))
}

/// Returns the proven value at a key of the peer's state, and the time of that state.
fn proven(
    context: &mut Context<'_, '_>,
    peer: &Peer,
    key: &Key,
    proof: &[u8],
) -> Result<(Option<Vec<u8>>, u64), Failure> {
    let (certified, proof): (CertifiedCheckpoint, KeyProof) = decoded(proof)?;
    check(context, peer, &certified)?;
    let value =
        proof.verify(&certified.checkpoint.state, key).map_err(|why| context.reject(NOT_PROVEN, why))?;
    Ok((value.map(Vec::from), certified.checkpoint.time.0))
}

fn follow(context: &mut Context<'_, '_>, peer: Peer, end: CertifiedCheckpoint) -> Result<(), Failure> {
    check(context, &peer, &end)?;
    let is_end = end.is_last_of_its_epoch();
    let (_, validators) = end.checkpoint.next.filter(|_| is_end).ok_or(NOT_PROVEN)?;
    let epoch = add(peer.epoch, 1)?;
    ValidatorSet::new(Epoch(epoch), validators.clone()).map_err(|_| NOT_PROVEN)?;
    context.put(&PEERS, &peer.chain, &Peer { epoch, validators, ..peer });
    Ok(())
}

fn send(
    context: &mut Context<'_, '_>,
    mut peer: Peer,
    (to, units): (AccountId, u64),
    timeout_ms: u64,
) -> Result<(), Failure> {
    require(context, units > 0, AMOUNT_RULE)?;
    require(
        context,
        (1..=MAX_TIMEOUT_MS).contains(&timeout_ms),
        "the timeout must be between 1 ms and 30 days",
    )?;
    context.check_account(&to)?;
    let (from, locked) = (context.sender, context.pot(LOCKED));
    if peer.is_voucher {
        context.burn(&from, peer.asset, units)?;
    } else {
        context.transfer((&from, &locked), peer.asset, units)?;
        peer.locked = add(peer.locked, units)?;
        context.put(&PEERS, &peer.chain, &peer);
    }
    let (id, deadline_ms) = (context.get(&NEXT_ID, &()).unwrap_or(0), context.time.plus(timeout_ms).0);
    let transfer =
        Transfer { id, peer: peer.chain, from, to, units, is_return: peer.is_voucher, deadline_ms };
    context.put(&NEXT_ID, &(), &add(id, 1)?);
    context.put(&OUTBOX, &Position(id.into()), &transfer);
    emit::<Channels>(context, &Event::Sent(transfer));
    Ok(())
}

/// Issues vouchers, or releases locked units.
fn pay(context: &mut Context<'_, '_>, mut peer: Peer, to: &AccountId, units: u64) -> Result<(), Failure> {
    let locked = context.pot(LOCKED);
    if peer.is_voucher {
        return Ok(context.issue(to, peer.asset, units)?);
    }
    peer.locked = peer.locked.checked_sub(units).ok_or(NOT_COVERED)?;
    context.put(&PEERS, &peer.chain, &peer);
    Ok(context.transfer((&locked, to), peer.asset, units)?)
}

fn claim(context: &mut Context<'_, '_>, peer: Peer, id: u64, proof: &[u8]) -> Result<(), Failure> {
    if context.get(&CLAIMED, &(peer.chain, id)).is_some() {
        return Err(DONE);
    }
    let (entry, _) = proven(context, &peer, &OUTBOX.key(&Position(id.into())), proof)?;
    let is_ours = |transfer: &Transfer| {
        transfer.peer == context.chain.0.0 && transfer.is_return != peer.is_voucher && transfer.units > 0
    };
    let transfer = entry.and_then(|entry| decode(&entry).ok()).filter(is_ours).ok_or(NOT_PROVEN)?;
    if context.time.0 > transfer.deadline_ms {
        return Err(EXPIRED);
    }
    context.put(&CLAIMED, &(peer.chain, id), &());
    emit::<Channels>(context, &Event::Claimed(transfer));
    pay(context, peer, &transfer.to, transfer.units)
}

fn settle(context: &mut Context<'_, '_>, id: u64, proof: &[u8]) -> Result<(), Failure> {
    let transfer = context.get(&OUTBOX, &Position(id.into())).ok_or(DONE)?;
    let (peer, key) = (peer(context, &transfer.peer)?, CLAIMED.key(&(context.chain.0.0, id)));
    let event = match proven(context, &peer, &key, proof)? {
        (Some(_), _) => Event::Delivered(transfer),
        // Block times never go back, so no later block of the peer can claim it.
        (None, time) if time > transfer.deadline_ms => {
            pay(context, peer, &transfer.from, transfer.units)?;
            Event::Refunded(transfer)
        }
        (None, _) => return Err(STILL_OPEN),
    };
    context.delete(&OUTBOX, &Position(id.into()));
    emit::<Channels>(context, &event);
    Ok(())
}

fn peers(state: Reader<'_>) -> Result<Vec<Peer>, StateError> {
    let ids = state.get(&PEER_IDS, &())?.unwrap_or_default();
    ids.iter().filter_map(|id| state.get(&PEERS, id).transpose()).collect()
}

pub(crate) struct Channels;

impl Module for Channels {
    const NUMBER: u16 = 18;
    const NAME: &'static str = "channels";
    const SINCE: u16 = 3;
    const ERRORS: &'static [(u16, &'static str)] = &[
        (UNKNOWN_PEER.0, "the council has not connected that chain (`wmall bridge connect`)"),
        (NOT_PROVEN.0, "the other chain's validators have not certified this"),
        (DONE.0, "the transfer has already been claimed or settled"),
        (EXPIRED.0, "the transfer's deadline has passed, so it can only be refunded"),
        (STILL_OPEN.0, "the transfer can still be claimed"),
        (NOT_COVERED.0, "the other chain would take more than is locked for it"),
    ];

    type Act = Act;
    type Due = NoDue;
    type Event = Event;
    type Query = Query;
    type Response = Response;
    type Section = Section;

    fn run(act: Act, context: &mut Context<'_, '_>) -> Result<(), Failure> {
        match act {
            Act::Connect { peer: chain, epoch, validators, side } => connect(
                context,
                Peer { chain, epoch, validators, asset: AssetId(0), is_voucher: false, locked: 0 },
                side,
            ),
            Act::Follow { peer: chain, checkpoint } => {
                follow(context, peer(context, &chain)?, decoded(&checkpoint)?)
            }
            Act::Send { peer: chain, to, units, timeout_ms, ref reference } => {
                once(context, (reference, &act.body()), |context| {
                    send(context, peer(context, &chain)?, (to, units), timeout_ms)
                })
            }
            Act::Claim { peer: chain, id, proof } => claim(context, peer(context, &chain)?, id, &proof),
            Act::Settle { id, proof } => settle(context, id, &proof),
        }
    }

    fn launch(section: Section, _: &Genesis, _: &mut Launch<'_>) -> Result<(), BadGenesis> {
        match section.name {
            Some(name) if !is_text(&name, 64) => Err(BadGenesis::Section("a name has 1 to 64 bytes".into())),
            _ => Ok(()),
        }
    }

    fn describe(act: &Act) -> String {
        let name = |peer: &[u8; 32]| blake3::Hash::from_bytes(*peer).to_hex();
        match act {
            Act::Connect { peer, epoch, validators, side } => {
                let what = match side {
                    Side::Lock { asset } => format!("locks asset {asset}"),
                    Side::Vouchers { symbol, .. } => format!("issues the vouchers {symbol:?}"),
                };
                format!(
                    "a bridge that {what} for chain {}, trusting {} validators of its epoch {epoch}",
                    name(peer),
                    validators.len()
                )
            }
            Act::Follow { peer, .. } => format!("the next validators of chain {}", name(peer)),
            Act::Send { peer, to, units, .. } => format!("{units} units to {to} on chain {}", name(peer)),
            Act::Claim { peer, id, .. } => format!("transfer {id} of chain {} claimed", name(peer)),
            Act::Settle { id, .. } => format!("transfer {id} settled"),
        }
    }

    fn audience(_: &Query) -> Audience {
        Audience::Everyone
    }

    fn query(query: Query, state: Reader<'_>) -> Result<Response, StateError> {
        Ok(match query {
            Query::Peers {} => Response::Peers(peers(state)?),
            Query::Outbox { from } => Response::Outbox(page(state, &OUTBOX, from.into()..=u128::MAX, PAGE)?),
        })
    }

    fn broken_invariant(state: Reader<'_>) -> Result<Option<String>, StateError> {
        let peers = peers(state)?;
        for Peer { asset, .. } in &peers {
            let locked = sum(peers.iter().filter(|peer| peer.asset == *asset).map(|peer| peer.locked));
            if balance(state, &pot(Self::NUMBER, LOCKED), *asset)? < locked {
                return Ok(Some(format!("the locked units of asset {asset} are not covered")));
            }
        }
        Ok(None)
    }

    /// Each transfer is claimed once, and settled once.
    fn is_follow_up(act: &Act) -> bool {
        matches!(act, Act::Claim { .. } | Act::Settle { .. })
    }

    fn is_duty(unsigned: &wmall_ledger::Unsigned) -> bool {
        unsigned.sender == council()
    }

    fn electorate(act: &Act) -> Option<Electorate> {
        matches!(act, Act::Connect { .. }).then_some(Electorate::Seats)
    }

    /// The action does not name its asset, so this counts it for any.
    fn outgoing(act: &Act, _: AssetId) -> u64 {
        if let Act::Send { units, .. } = act { *units } else { 0 }
    }
}
