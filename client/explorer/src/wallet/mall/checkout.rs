//! Turns the cart's lines of one shop into an order.

use std::sync::Arc;

use wmall_chain_runtime::mall::{Conversion, Purchase};
use wmall_client::{ChainClient, SealedAddress};
use wmall_dashboard::Cell;
use wmall_ledger::AccountId;
use wmall_runtime::clock::now_ms;

use super::cart::{self, Carts, Line, Sent};
use crate::cells;
use crate::error::{Result, invalid, mistyped};
use crate::http::Params;
use crate::site::{Site, Visit};

/// The longest time from sending an order until its last attempt has expired.
const MAX_DOUBT_MS: u64 = 10 * 60_000;

/// What happens around the transaction of an order.
pub(crate) struct Checkout {
    carts: Arc<Carts>,
    buyer: AccountId,
    lines: Vec<Line>,
    address: Option<SealedAddress>,
}

impl Checkout {
    /// Records the order in the cart's file, and stores the address, which must be durable before the order cites it.
    pub(crate) async fn begin(&self, site: &Site) -> Result<()> {
        let merchant_of = |lines: &[Line]| lines.first().map(|line| line.merchant);
        self.carts.change(&self.buyer, |cart| {
            if cart.sent.iter().any(|sent| merchant_of(&sent.lines) == merchant_of(&self.lines)) {
                let hint = "Nothing was sent. Check your orders, and open the cart again in a few minutes.";
                return Err(invalid("an earlier order at this shop is not confirmed yet").hint(hint));
            }
            cart.sent.push(Sent { lines: self.lines.clone(), until_ms: now_ms() + MAX_DOUBT_MS });
            Ok(())
        })?;
        let Some(address) = &self.address else { return Ok(()) };
        let stored = site.required_store()?.put_address(address).await;
        Ok(stored.inspect_err(|_| drop(self.carts.conclude(&self.buyer, &self.lines, false)))?)
    }

    /// Records a known outcome. If the file cannot be written, the cart asks the chain later.
    pub(crate) async fn finish(&self, site: &Site, is_placed: bool) {
        drop(self.carts.conclude(&self.buyer, &self.lines, is_placed));
        if let Some((store, address)) = site.store.as_ref().zip(self.address.as_ref()).filter(|_| !is_placed)
        {
            drop(store.delete_address(&self.buyer, address.delivery()).await);
        }
    }
}

/// Returns a sale of the fewest points that pay `total`, or of all that the buyer has.
async fn conversion(chain: &ChainClient, buyer: &AccountId, symbol: &str, total: u64) -> Result<Conversion> {
    let merchant = chain.merchant_by_symbol(symbol).await.map_err(mistyped)?;
    let (asset, (holdings, _)) = (chain.points(&merchant).await?.asset, chain.holdings(buyer).await?);
    let balance = holdings.iter().find(|held| held.asset == asset).map_or(0, |held| held.balance);
    let worth = chain.quote(Some(merchant), None, balance).await.map_err(mistyped)?;
    if worth == 0 {
        return Err(invalid(format!("you have too few {symbol} to convert")));
    }
    let units = (u128::from(total) * u128::from(balance)).div_ceil(worth.into()).min(balance.into()) as u64;
    Ok(Conversion { merchant, units, limit: chain.quote(Some(merchant), None, units).await? })
}

pub(crate) async fn prepare(
    visit: &Visit<'_>,
    (carts, buyer): (&Arc<Carts>, AccountId),
    form: &Params,
    facts: &mut Vec<(&'static str, Cell)>,
) -> Result<(Purchase, Checkout)> {
    let (chain, merchant) = (&visit.site.chain, form.get("merchant")?);
    let mut lines = carts.current(chain, &buyer).await?.lines;
    lines.retain(|line| line.merchant == merchant);
    if lines.is_empty() {
        return Err(invalid("your cart has nothing of this shop"));
    }
    let mut purchase = chain.draft_purchase(merchant, cart::units(&lines)).await.map_err(mistyped)?;
    (purchase.reference, purchase.referrer) =
        (cart::reference(&lines), lines.iter().rev().find_map(|line| line.referrer));
    if let Some(symbol) = form.optional::<String>("pay_with")? {
        purchase.convert.push(conversion(chain, &buyer, &symbol, purchase.max_total).await?);
    }
    facts.push((
        "shortest_return_period",
        Cell::new(format!("{} days", purchase.min_return_days), purchase.min_return_days),
    ));
    facts.extend(purchase.referrer.map(|referrer| ("referrer", visit.names.account_cell(&referrer))));
    let (text, mut address) = (form.text("address").replace("\r\n", "\n"), None);
    if !text.is_empty() && chain.reference(&buyer, &purchase.reference).await?.is_none() {
        visit.site.required_store()?;
        let sealed = address.insert(SealedAddress::new(&chain.shop(&merchant).await?, buyer, &text)?);
        purchase.address = Some(sealed.delivery().digest);
    }
    facts.push((
        "deliver_to",
        cells::words(if text.is_empty() { "No address".into() } else { text.replace('\n', ", ") }),
    ));
    Ok((purchase, Checkout { carts: carts.clone(), buyer, lines, address }))
}
