//! Reads shops, catalogues and orders, and sends the mall's actions.

use serde::de::DeserializeOwned;
use serde_json::json;
use wmall_base::clock::now_ms;
use wmall_chain_api::KeyFile;
use wmall_chain_runtime::mall::{
    Act, Charges, Choices, Event, LINES, MAX_LINES, ORDERS, Offer, OfferedVariant, OrderState,
    Purchase, Query, SHOPS, Shop, Step, Units, WholeOrder,
};
use wmall_client_light::ChainError;
use wmall_ledger::{AccountId, Position, Receipt};

use crate::ChainClient;
use crate::execute::SendError;
use crate::planner::error::Rejection;

/// Maximum number of products that [`ChainClient::catalogue`] reads.
const MAX_CATALOGUE_PRODUCTS: usize = 1_000_000;

/// Why an action of the mall failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum MallError {
    /// The ledger rejected the action, which had no effect.
    #[error("{reason}")]
    Rejected {
        /// The result code.
        code: u16,
        /// The explanation of the result code.
        reason: String,
    },
    /// The action was not confirmed. With [`SendError::in_doubt`], it may still take effect.
    #[error(transparent)]
    Send(#[from] SendError),
}

impl From<ChainError> for MallError {
    fn from(error: ChainError) -> Self {
        SendError::unexecuted(error).into()
    }
}

fn order_from_receipt(receipt: &Receipt) -> Result<(u64, OrderState), MallError> {
    Ok(Event::order_in(receipt)
        .ok_or_else(|| ChainError::NotFound("the receipt names no order".into()))?)
}

impl ChainClient {
    /// Runs a query of the mall at one validator, unverified. `T` is the response that the query describes.
    ///
    /// # Errors
    ///
    /// As [`Self::query_as`].
    pub async fn mall<T: DeserializeOwned>(&self, query: Query) -> Result<T, ChainError> {
        self.query_as("mall", json!(query)).await
    }

    /// Returns a merchant's shop, proven.
    ///
    /// # Errors
    ///
    /// [`ChainError::NotFound`] if the merchant has never opened one.
    pub async fn shop(&self, merchant: &AccountId) -> Result<Shop, ChainError> {
        let missing = || {
            ChainError::NotFound(format!(
                "the merchant {} has not opened a shop; `wmall mall search` finds what is on sale",
                merchant.address()
            ))
        };
        self.table_entry(&SHOPS, merchant)
            .await?
            .ok_or_else(missing)
    }

    /// Returns an order of the mall with its lines, proven.
    ///
    /// # Errors
    ///
    /// [`ChainError::NotFound`] if no order has this number.
    pub async fn mall_order(&self, id: u64) -> Result<WholeOrder, ChainError> {
        let at = Position(id.into());
        let (order, lines) = tokio::try_join!(
            self.table_entry(&ORDERS, &at),
            self.table_entry(&LINES, &at)
        )?;

        let found = order
            .zip(lines)
            .map(|(order, lines)| WholeOrder { order, lines });
        found.ok_or_else(|| ChainError::NotFound(format!("there is no order {id}")))
    }

    /// Returns all products of a shop with their stock, unverified. Delisted products have no variants.
    ///
    /// # Errors
    ///
    /// [`ChainError::Refused`] if the shop has more than a million products.
    pub async fn catalogue(&self, merchant: AccountId) -> Result<Vec<Offer>, ChainError> {
        self.read_catalogue(merchant, |page| page).await
    }

    /// Reads all pages of a catalogue. `wrap` can change the query of each page.
    pub(super) async fn read_catalogue(
        &self,
        merchant: AccountId,
        wrap: impl Fn(Query) -> Query,
    ) -> Result<Vec<Offer>, ChainError> {
        let mut all = Vec::<Offer>::new();
        while all.len() <= MAX_CATALOGUE_PRODUCTS {
            let from = all
                .last()
                .map_or(0, |last| last.product.id.saturating_add(1));
            let page: Vec<Offer> = self
                .mall(wrap(Query::Catalogue {
                    merchant,
                    from,
                    at_ms: now_ms(),
                }))
                .await?;
            if page.is_empty() {
                return Ok(all);
            }
            all.extend(page);
        }

        Err(ChainError::Refused(format!(
            "the shop has more than {MAX_CATALOGUE_PRODUCTS} products"
        )))
    }

    /// Drafts an order from one validator's current offers. Sets `max_total` to the current total,
    /// and `min_return_days` to the shortest return period among the goods. These values are
    /// unverified, so show both to the buyer.
    ///
    /// # Errors
    ///
    /// [`ChainError::NotFound`] if the shop does not sell a SKU, [`ChainError::Refused`] if there are too many lines.
    pub async fn draft_purchase(
        &self,
        merchant: AccountId,
        lines: Vec<Units>,
    ) -> Result<Purchase, ChainError> {
        Ok(self
            .draft_purchase_with_choices(merchant, lines, Choices::default())
            .await?
            .0)
    }

    /// Drafts a purchase with the buyer's choices, and returns it with its charges. The charges are
    /// `None` before protocol 4, or if the ledger would reject the choices; planning the purchase
    /// then reports the reason for the rejection.
    pub(super) async fn draft_purchase_with_choices(
        &self,
        merchant: AccountId,
        lines: Vec<Units>,
        choices: Choices,
    ) -> Result<(Purchase, Option<Charges>), ChainError> {
        if lines.len() > MAX_LINES {
            return Err(ChainError::Refused(format!(
                "an order has at most {MAX_LINES} lines; split it"
            )));
        }

        let skus = lines.iter().map(|line| line.sku.clone()).collect();
        let mut variants = self
            .mall::<Vec<Option<OfferedVariant>>>(Query::Variants { merchant, skus })
            .await?
            .into_iter();

        let mut max_total = 0u64;
        let mut min_return_days = u16::MAX;
        for Units { sku, quantity } in &lines {
            let missing = || {
                ChainError::NotFound(format!(
                    "the shop does not sell the SKU {sku:?} (`wmall mall product` lists SKUs)"
                ))
            };
            let variant = variants.next().flatten().ok_or_else(missing)?;
            max_total = max_total.saturating_add(variant.price.saturating_mul((*quantity).into()));
            min_return_days = min_return_days.min(variant.return_days);
        }

        let mut charges = None;
        if self.protocol().await? >= 4 {
            charges = self
                .quote_order(merchant, lines.clone(), choices)
                .await?
                .ok();
            max_total = charges.as_ref().map_or(max_total, Charges::total);
        }

        let purchase = Purchase {
            merchant,
            lines,
            max_total,
            min_return_days,
            convert: Vec::new(),
            address: None,
            referrer: None,
            reference: String::new(),
        };
        Ok((purchase, charges))
    }

    /// Executes an action of the mall, and returns its proven receipt. If its reference was used before, this is the
    /// receipt of the first use. The action is simulated first, so a rejection usually costs no fee.
    ///
    /// # Errors
    ///
    /// See [`MallError`].
    pub async fn mall_act(&self, key: &KeyFile, act: &Act) -> Result<Receipt, MallError> {
        self.planner(key)
            .run(act.body())
            .await
            .map_err(|error| match error.into_rejection() {
                Ok(Rejection { code, reason, .. }) => MallError::Rejected { code, reason },
                Err(failed) => failed.into(),
            })
    }

    /// Places an order, and returns its number. With a reference, repeating the call returns the same order.
    ///
    /// # Errors
    ///
    /// See [`MallError`].
    pub async fn place_purchase(
        &self,
        key: &KeyFile,
        purchase: Purchase,
    ) -> Result<u64, MallError> {
        Ok(order_from_receipt(&self.mall_act(key, &Act::Place(purchase.into())).await?)?.0)
    }

    /// Applies a step to an order, such as accepting, shipping or receiving it.
    ///
    /// # Errors
    ///
    /// See [`MallError`].
    pub async fn update_order(
        &self,
        key: &KeyFile,
        order: u64,
        step: Step,
    ) -> Result<(), MallError> {
        self.mall_act(key, &Act::Update { order, step })
            .await
            .map(drop)
    }
}
