//! Auctions the banner slots and the paid places of keywords, one period ahead.
//!
//! An auction keeps one bid more than it has places, because that bid sets the last winner's price. A bid that drops
//! below it can never matter again, and is returned immediately.

use super::action::{Due, Target};
use super::error::Error;
use super::parameters::{AD_INCOME, AD_PERIOD, AD_PLACES, MIN_BID};
use super::rules::{MAX_CODE, period_end};
use super::state::PRODUCT_IDS_BY_CODE;
use super::words::{normalise_keyword, normalised_words, search_key_for_word, term_hash};
use super::{catalogue, shops};
use crate::growth::{self, Heading};
use crate::members::{self, Member};
use crate::modules::prelude::*;
use crate::wmall::{BIDS_ACCOUNT, describe_wmall_amount, listed_wmall, treasury};

/// The advertising auctions that take bids or whose advertisements are showing, keyed by a hash of
/// their target and their start time.
pub(super) const AD_AUCTIONS: Table<Position, Auction> = Table::new(MALL_MODULE, "auctions");
/// An index of each merchant's bids. The values are the keys of their auctions in `AD_AUCTIONS`.
const AUCTIONS_BY_BIDDER: Table<Position, u128> = Table::new(MALL_MODULE, "bidding");

/// A merchant's bid. Amounts are in units of WMALL.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "AdBid")]
pub struct Bid {
    /// The merchant.
    pub merchant: AccountId,
    /// The account that paid the bid, and gets it back.
    pub payer: AccountId,
    /// The id of the advertised product.
    pub product: u32,
    /// The bid.
    #[serde(with = "Decimal")]
    pub units: u64,
    /// The price that the bidder pays for the advertising slot. It is 0 until the auction is
    /// decided.
    #[serde(with = "Decimal")]
    pub price: u64,
}

/// The auction of one target for one period. It keeps the parameters that applied at its first bid.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "AdAuction")]
pub struct Auction {
    /// What is auctioned.
    pub target: Target,
    /// When bidding ends and the advertising starts, in milliseconds since the Unix epoch.
    pub from_ms: u64,
    /// When the advertising ends.
    pub until_ms: u64,
    /// Number of winners.
    pub places: u8,
    /// The minimum bid, which is also the price of a winner with no bid below it.
    #[serde(with = "Decimal")]
    pub min_bid: u64,
    /// Whether the winners' prices go to the treasury. Otherwise the prices are refunded when the
    /// advertising ends.
    pub is_income: bool,
    /// Whether the advertising has started.
    pub is_decided: bool,
    /// The bids, highest first. Once the auction is decided, these are the winners.
    pub bids: Vec<Bid>,
}

impl Auction {
    /// Returns how much of a bid's WMALL the mall still holds: all of it until the auction is
    /// decided, and then only the winner's price, unless that went to the treasury.
    pub(super) fn escrowed_amount(&self, bid: &Bid) -> u64 {
        match (self.is_decided, self.is_income) {
            (false, _) => bid.units,
            (true, false) => bid.price,
            (true, true) => 0,
        }
    }
}

/// Returns the target with its keyword normalised as for search, or `None` if the keyword is not
/// one word.
pub(super) fn normalise_target(target: &Target, protocol: u16) -> Option<Target> {
    let Target::Keyword(text) = target else {
        return Some(Target::Banner);
    };

    let word = if Rule::SearchOutsideState.is_active(protocol) {
        normalise_keyword(text)
    } else {
        <[String; 1]>::try_from(normalised_words(text))
            .ok()
            .map(|[word]| word)
    };
    word.filter(|_| is_valid_name(text, MAX_CODE, protocol))
        .map(Target::Keyword)
}

/// Returns an auction's key in `AD_AUCTIONS`. `target` must already be normalised with
/// [`normalise_target`].
fn auction_key(target: &Target, from_ms: u64) -> u128 {
    let term = if let Target::Keyword(word) = target {
        search_key_for_word(word)
    } else {
        term_hash("banner", b"")
    };
    u128::from(term) << 64 | u128::from(from_ms)
}

/// Returns the position of a member's bid in `AUCTIONS_BY_BIDDER`. The start is shortened to seconds, which is
/// unambiguous because two auctions of a target start at least ten seconds apart.
fn bidder_index_key(member: u32, auction: u128) -> Position {
    position_in_group(
        member,
        auction >> 64 << 32 | u128::from((auction as u64 / 1000) as u32),
    )
}

fn refund_bid(context: &mut Context<'_, '_>, bid: &Bid, units: u64) -> Outcome {
    let pot = context.pot(BIDS_ACCOUNT);
    transfer_if_nonzero(context, &pot, &bid.payer, listed_wmall(context)?, units)?;
    growth::add_to_monthly_statements(context, [(bid.merchant, Heading::BidsReturned, units)])
}

/// Removes a bid that has left its auction from `AUCTIONS_BY_BIDDER`, and refunds the units still held for it.
fn release_bid(context: &mut Context<'_, '_>, at: u128, auction: &Auction, bid: &Bid) -> Outcome {
    context.delete(
        &AUCTIONS_BY_BIDDER,
        &bidder_index_key(members::require_member(context, &bid.merchant)?.id, at),
    );
    refund_bid(context, bid, auction.escrowed_amount(bid))
}

/// Returns the position and state of the target's auction for the next period. If the auction is
/// new, schedules its decision.
fn next_auction(context: &mut Context<'_, '_>, target: Target) -> (u128, Auction) {
    let length_ms = context.parameter(&AD_PERIOD).saturating_mul(1000);
    let from_ms = period_end(context.time.0, length_ms);
    let at = auction_key(&target, from_ms);
    let auction = context.get(&AD_AUCTIONS, &Position(at)).unwrap_or_else(|| {
        context.schedule(Time(from_ms), encode(&Due::Auction(at)));
        Auction {
            target,
            from_ms,
            until_ms: from_ms.saturating_add(length_ms),
            places: context.parameter(&AD_PLACES) as u8,
            min_bid: context.parameter(&MIN_BID),
            is_income: context.parameter(&AD_INCOME) == 1,
            is_decided: false,
            bids: Vec::new(),
        }
    });
    (at, auction)
}

pub(super) fn place_bid(
    context: &mut Context<'_, '_>,
    merchant: &Member,
    target: &Target,
    code: String,
    units: u64,
) -> Outcome {
    let wmall = listed_wmall(context)?;
    let payer = context.sender;
    let account = shops::load_shop_taking_orders(context, merchant)?.merchant;
    let target = normalise_target(target, context.protocol()).ok_or_else(|| {
        context.reject(
            Code::OutOfBounds,
            "a keyword is one word of at most 32 characters",
        )
    })?;

    let Some(id) = context.get(&PRODUCT_IDS_BY_CODE, &(account, code.clone())) else {
        let reason = format!(
            "the shop has no product with the code {code:?}; a bid names a product, not a SKU"
        );
        return Err(context.reject(Error::NotForSale.into(), reason));
    };
    let product = catalogue::load_product(context, id)?;
    ensure(!product.skus.is_empty(), Error::NotForSale)?;

    let (at, mut auction) = next_auction(context, target);
    let own = auction
        .bids
        .iter()
        .position(|bid| bid.merchant == account)
        .map(|own| auction.bids.remove(own));
    let to_beat = own.or(auction.bids.get(usize::from(auction.places)).copied());
    let lowest = to_beat.map_or(auction.min_bid, |bid| bid.units.saturating_add(1));
    if units < lowest {
        return Err(Error::LowBid {
            minimum: describe_wmall_amount(&lowest),
        }
        .into());
    }

    auction.bids.push(Bid {
        merchant: account,
        payer,
        product: product.id,
        units,
        price: 0,
    });
    // The sort is stable, so the earlier of two equal bids wins.
    auction.bids.sort_by_key(|bid| std::cmp::Reverse(bid.units));
    let displaced = (auction.bids.len() > usize::from(auction.places).saturating_add(1))
        .then(|| auction.bids.pop());
    own.iter()
        .chain(&displaced.flatten())
        .try_for_each(|bid| release_bid(context, at, &auction, bid))?;

    let pot = context.pot(BIDS_ACCOUNT);
    transfer_if_nonzero(context, &payer, &pot, wmall, units)?;
    growth::add_to_monthly_statements(context, [(account, Heading::BidsPlaced, units)])?;
    context.put(&AUCTIONS_BY_BIDDER, &bidder_index_key(merchant.id, at), &at);
    context.put(&AD_AUCTIONS, &Position(at), &auction);
    Ok(())
}

/// Decides an auction at the start of its period, and removes it at the end.
pub(super) fn decide_or_end_auction(context: &mut Context<'_, '_>, at: u128) -> Outcome {
    let mut auction = context
        .get(&AD_AUCTIONS, &Position(at))
        .ok_or(Code::Malformed)?;

    if auction.is_decided {
        context.delete(&AD_AUCTIONS, &Position(at));
        return auction
            .bids
            .iter()
            .try_for_each(|bid| release_bid(context, at, &auction, bid));
    }

    if context.is_rule_active(Rule::Freezes) {
        let is_frozen =
            |bid: &mut Bid| context.is_suspended(&bid.merchant) || context.is_suspended(&bid.payer);
        for bid in Vec::from_iter(auction.bids.extract_if(.., is_frozen)) {
            release_bid(context, at, &auction, &bid)?;
        }
    }

    // Each winner pays the next lower bid, or the minimum if there is none.
    let prices = Vec::from_iter(
        auction
            .bids
            .iter()
            .skip(1)
            .map(|bid| bid.units)
            .chain([auction.min_bid]),
    );
    for loser in auction
        .bids
        .split_off(auction.bids.len().min(auction.places.into()))
    {
        release_bid(context, at, &auction, &loser)?;
    }

    for (bid, price) in auction.bids.iter_mut().zip(prices) {
        bid.price = price;
        refund_bid(context, bid, bid.units.saturating_sub(price))?;
        let pot = context.pot(BIDS_ACCOUNT);
        let income = if auction.is_income { price } else { 0 };
        transfer_if_nonzero(context, &pot, &treasury(), listed_wmall(context)?, income)?;
        growth::add_to_monthly_statements(
            context,
            [(bid.merchant, Heading::AdvertisingPaid, income)],
        )?;
    }

    auction.is_decided = true;
    context.schedule(Time(auction.until_ms), encode(&Due::Auction(at)));
    context.put(&AD_AUCTIONS, &Position(at), &auction);
    Ok(())
}

/// Returns a target's auctions: the one whose advertisements are showing, and the one that is
/// taking bids. `target` must already be normalised with [`normalise_target`].
pub(super) fn auctions_of_target(
    state: Reader<'_>,
    target: &Target,
) -> Result<Vec<Auction>, StateError> {
    read_page(
        state,
        &AD_AUCTIONS,
        auction_key(target, 0)..=auction_key(target, u64::MAX),
        MAX_ITEMS_PER_QUERY_PAGE,
    )
}

/// Returns the winning bids whose advertisements are now showing for `target`, which must already
/// be normalised with [`normalise_target`].
pub(super) fn winning_bids(state: Reader<'_>, target: &Target) -> Result<Vec<Bid>, StateError> {
    let running = auctions_of_target(state, target)?
        .into_iter()
        .rfind(|auction| auction.is_decided);
    Ok(running.map(|auction| auction.bids).unwrap_or_default())
}

pub(super) fn auctions_of_member(
    state: Reader<'_>,
    member: u32,
) -> Result<Vec<Auction>, StateError> {
    let all = read_page(
        state,
        &AUCTIONS_BY_BIDDER,
        key_range_of_group(member, 0),
        MAX_ITEMS_PER_QUERY_PAGE,
    )?;
    all.into_iter()
        .filter_map(|at| state.get(&AD_AUCTIONS, &Position(at)).transpose())
        .collect()
}
