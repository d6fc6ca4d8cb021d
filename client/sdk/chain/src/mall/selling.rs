//! Reads the mall's policies, charges, rewards and statements, which need protocol 4.

use wmall_base::clock::now_ms;
use wmall_chain_runtime::growth::{Contributor, GrowthOverview};
use wmall_chain_runtime::mall::COUPON_MINIMUMS;
use wmall_chain_runtime::mall::{
    CHARGES, Charges, Choices, OrderDetails, OrderQuote, POLICIES, Policy, Pricing, Query, Units,
    WholeOrder,
};
use wmall_chain_runtime::queries;
use wmall_client_light::ChainError;
use wmall_ledger::{AccountId, Position};

use crate::ChainClient;
use crate::planner::error::Rejection;

impl ChainClient {
    /// Returns a shop's newest policy, proven. To change it, send it back in the action `SetPolicy`.
    /// The fees of a shop with a [foreign currency](Self::price_list) are converted at the rate of the
    /// policy's last change.
    ///
    /// # Errors
    ///
    /// Only the [common errors](ChainClient#errors).
    pub async fn shop_policy(&self, merchant: &AccountId) -> Result<Policy, ChainError> {
        if self.protocol().await? < 4 {
            return Ok(Policy::default());
        }
        Ok(self
            .latest_entry(&POLICIES, merchant)
            .await?
            .unwrap_or_default())
    }

    /// Returns the list and sale prices of up to 1,400 variants, unverified. The result is `None`
    /// for an unlisted variant, and for every variant before protocol 4.
    ///
    /// # Errors
    ///
    /// As [`Self::query_as`].
    pub async fn pricing(
        &self,
        merchant: AccountId,
        skus: Vec<String>,
    ) -> Result<Vec<Option<Pricing>>, ChainError> {
        if self.protocol().await? < 4 {
            Ok(vec![None; skus.len()])
        } else {
            self.mall(Query::Pricing { merchant, skus }).await
        }
    }

    /// Like [`Self::mall_order`], with the breakdown of the order's total.
    ///
    /// # Errors
    ///
    /// As [`Self::mall_order`].
    pub async fn order_details(&self, id: u64) -> Result<OrderDetails, ChainError> {
        let WholeOrder { order, lines } = self.mall_order(id).await?;
        let has_charges = self.protocol().await? >= 4;
        let charges = if has_charges {
            self.table_entry(&CHARGES, &Position(id.into())).await?
        } else {
            None
        };

        Ok(OrderDetails {
            order,
            lines,
            charges,
        })
    }

    /// Returns how much POINT would be refunded for the goods that the buyer has said they are
    /// sending back, or 0 if there are none.
    ///
    /// # Errors
    ///
    /// Only the [common errors](ChainClient#errors).
    pub async fn pending_refund(&self, details: &OrderDetails) -> Result<u64, ChainError> {
        let OrderDetails { order, lines, .. } = details;
        let has_return = lines.iter().any(|line| line.returning > 0);
        if !has_return || self.protocol().await? < 5 {
            return Ok(details.charges().pending_refund(lines));
        }

        let minimum = self
            .table_entry(&COUPON_MINIMUMS, &Position(order.id.into()))
            .await?;
        Ok(details
            .charges()
            .refund_of_return(lines, order.refunded, minimum))
    }

    /// Returns what an order would cost now, or why its method or coupon would be rejected, unverified. Needs protocol 4.
    ///
    /// # Errors
    ///
    /// As [`Self::query_as`].
    pub async fn quote_order(
        &self,
        merchant: AccountId,
        lines: Vec<Units>,
        choices: Choices,
    ) -> Result<Result<Charges, Rejection>, ChainError> {
        Ok(
            match self
                .mall(Query::Quote {
                    merchant,
                    lines,
                    choices,
                    at_ms: now_ms(),
                })
                .await?
            {
                OrderQuote::Charges(charges) => Ok(charges),
                OrderQuote::Rejected { code, details } => Err(Rejection {
                    details,
                    ..Rejection::of(code)
                }),
            },
        )
    }

    /// Passes each order of a shop that closed within `range_ms` to `visit`, with its closing time,
    /// until `visit` returns false. The orders come in order of closing, and are unverified. Orders
    /// that closed exactly at the start of the range are skipped if their number is below
    /// `from_order`.
    ///
    /// # Errors
    ///
    /// As [`Self::query_as`].
    pub async fn each_sale(
        &self,
        merchant: AccountId,
        mut range_ms: std::ops::Range<u64>,
        mut from_order: u64,
        mut visit: impl FnMut(u64, OrderDetails) -> bool,
    ) -> Result<(), ChainError> {
        loop {
            let query = Query::Sales {
                merchant,
                from_ms: range_ms.start,
                from_order,
                until_ms: range_ms.end,
            };
            let page: Vec<OrderDetails> = self.mall(query).await?;
            if page.is_empty() {
                return Ok(());
            }

            for sale in page {
                range_ms.start = sale
                    .order
                    .history
                    .last()
                    .map_or(range_ms.end, |last| last.at_ms);
                from_order = sale.order.id.saturating_add(1);
                if !visit(range_ms.start, sale) {
                    return Ok(());
                }
            }
        }
    }

    /// Returns the growth campaign, which pays rewards in WMALL, and the funds that it has. The
    /// result is unverified.
    ///
    /// # Errors
    ///
    /// As [`Self::query_as`].
    pub async fn growth(&self) -> Result<GrowthOverview, ChainError> {
        self.run_query(queries::GrowthOverview { at_ms: now_ms() })
            .await
    }

    /// Returns an account's record in the growth campaign: its invitations, its rewards in WMALL
    /// and its monthly statements. The result is unverified.
    ///
    /// # Errors
    ///
    /// As [`Self::query_as`].
    pub async fn contributor(&self, account: AccountId) -> Result<Contributor, ChainError> {
        self.run_query(queries::Contributor { account }).await
    }
}
