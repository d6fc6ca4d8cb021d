//! Reads consortium members, merchants' loyalty points, exchange rates and the reserves that back
//! POINT. Also records the awards, reversals and redemptions of points that a merchant's till
//! reports.

use wmall_base::clock::now_ms;
use wmall_chain_api::KeyFile;
use wmall_chain_api::MemberIds;
use wmall_chain_runtime::exchange::{RATES, Rate};
use wmall_chain_runtime::explain;
use wmall_chain_runtime::members::{MEMBERS, Member};
use wmall_chain_runtime::points::{
    Act, CARDS, Card, Customer, ENTRIES, ENTRY_CONFLICT, Entry, Event, MERCHANTS, MemberId,
    PENDING_UNITS, PROGRAMS, Program, Recorded,
};
use wmall_chain_runtime::queries::{self, TypedQuery};
use wmall_chain_runtime::reserve::Backing;
use wmall_client_light::ChainError;
use wmall_ledger::{AccountId, AssetId, Position};

use crate::ChainClient;
use crate::execute::SendError;

/// The result of [`ChainClient::record_entries`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Recording {
    /// Number of entries that took effect.
    pub recorded: u64,
    /// Number of entries that had been recorded before.
    pub repeated: u64,
}

/// Why [`ChainClient::record_entries`] failed. It is always safe to send the same entries again.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum RecordError {
    /// The entry at this index reuses the reference (idempotency key) of a recorded entry that has
    /// different content. No entry took effect.
    #[error("a reference was recorded before with different content")]
    Conflict(usize),
    /// The ledger rejected the entries, and none took effect.
    #[error("{reason}")]
    Rejected {
        /// The result code.
        code: u16,
        /// The explanation of the result code.
        reason: String,
    },
    /// The entries may or may not have been recorded.
    #[error(transparent)]
    Chain(#[from] ChainError),
}

fn or_not_found<T>(found: Option<T>, missing: impl FnOnce() -> String) -> Result<T, ChainError> {
    found.ok_or_else(|| ChainError::NotFound(missing()))
}

impl ChainClient {
    /// Returns a member of the consortium, proven.
    ///
    /// # Errors
    ///
    /// [`ChainError::NotFound`] if the account was never admitted.
    pub async fn member(&self, account: &AccountId) -> Result<Member, ChainError> {
        or_not_found(self.table_entry(&MEMBERS, account).await?, || {
            format!("{} is not a member", account.address())
        })
    }

    /// Returns the merchant whose points have this symbol, proven.
    ///
    /// # Errors
    ///
    /// [`ChainError::NotFound`] if no merchant's points have this symbol.
    pub async fn merchant_by_symbol(&self, symbol: &str) -> Result<AccountId, ChainError> {
        let asset = Position(self.asset_by_symbol(symbol).await?.id.0.into());
        or_not_found(self.table_entry(&MERCHANTS, &asset).await?, || {
            format!("{symbol} is an asset, but not a merchant's points")
        })
    }

    /// Returns a merchant's points programme, proven.
    ///
    /// # Errors
    ///
    /// [`ChainError::NotFound`] if the account has not created points.
    pub async fn points(&self, merchant: &AccountId) -> Result<Program, ChainError> {
        or_not_found(self.table_entry(&PROGRAMS, merchant).await?, || {
            format!("{} is not a merchant with points", merchant.address())
        })
    }

    /// Returns a customer's loyalty card for one merchant's points, proven. The card records the
    /// points that the customer owes. If the customer is identified by a member number instead of
    /// an account, the card also has the balance and any linked account.
    ///
    /// # Errors
    ///
    /// As [`Self::table_entry`].
    pub async fn card(&self, asset: AssetId, customer: &Customer) -> Result<Card, ChainError> {
        let query = queries::Card {
            asset,
            customer: *customer,
        };
        Ok(self
            .proven_entry_or_query(&CARDS, &customer.position(asset), query)
            .await?
            .unwrap_or_default())
    }

    /// Whether an account can act as a merchant's manager now, without a proof. Internal and unstable.
    #[doc(hidden)]
    pub async fn is_manager_of(
        &self,
        account: AccountId,
        merchant: AccountId,
    ) -> Result<bool, ChainError> {
        // The offices omit a merchant that is suspended.
        if !self
            .run_query(queries::Offices { account })
            .await?
            .merchants
            .contains(&merchant)
        {
            return Ok(false);
        }

        let managers = self
            .run_query_if_supported(queries::Managers { merchant })
            .await?;
        Ok(managers
            .iter()
            .flatten()
            .any(|manager| manager.account == account))
    }

    /// Returns the id that holds a member's points: that of the typed spelling while it has a card,
    /// and otherwise the canonical one. Internal and unstable.
    #[doc(hidden)]
    pub async fn card_id(&self, asset: AssetId, ids: MemberIds) -> Result<MemberId, ChainError> {
        let (typed, canonical) = match ids {
            MemberIds::Canonical(id) => return Ok(id),
            MemberIds::Respelled { typed, canonical } => (typed, canonical),
        };

        let customer = Customer::Member(typed);
        let mut card = self.card(asset, &customer).await?;
        let has_debt = std::mem::take(&mut card.debt) > 0;
        if card != Card::default() || self.pending_points(asset, &customer).await? > 0 {
            return Ok(typed);
        }

        // A late refund can put debt on an emptied card. That card must not hide the canonical one.
        let is_only_card =
            has_debt && self.card(asset, &Customer::Member(canonical)).await? == Card::default();
        Ok(if is_only_card { typed } else { canonical })
    }

    /// Like [`Self::card_id`], but a retried entry keeps the id of its first attempt. Internal and unstable.
    #[doc(hidden)]
    pub async fn card_id_for_entry(
        &self,
        program: &Program,
        ids: MemberIds,
        reference: &str,
    ) -> Result<MemberId, ChainError> {
        if let MemberIds::Respelled { typed, canonical } = ids
            && let Some(first) = self.till_entry(&program.merchant, reference).await?
            && let Customer::Member(id) = first.customer
            && [typed, canonical].contains(&id)
        {
            return Ok(id);
        }

        self.card_id(program.asset, ids).await
    }

    /// Returns the exchange rate between a merchant's points and POINT, if the merchant has posted
    /// one. The result is verified by a proof.
    ///
    /// # Errors
    ///
    /// As [`Self::table_entry`].
    pub async fn rate(&self, merchant: &AccountId) -> Result<Option<Rate>, ChainError> {
        self.table_entry(&RATES, merchant).await
    }

    /// Returns the current quote for a trade of `units`, unverified.
    ///
    /// - With only `from`: the POINT received for a sale.
    /// - With only `to`: the POINT paid for a purchase.
    /// - With both: the points received for a conversion.
    ///
    /// # Errors
    ///
    /// [`ChainError::NotFound`] if a merchant has no rate, or the result overflows.
    pub async fn quote(
        &self,
        from: Option<AccountId>,
        to: Option<AccountId>,
        units: u64,
    ) -> Result<u64, ChainError> {
        let query = queries::ExchangeQuote {
            from,
            to,
            units,
            at_ms: now_ms(),
        };
        self.query_amount(query, "a merchant has not posted a rate")
            .await
    }

    /// Returns how much POINT would be minted now for depositing `units` of a merchant's points in
    /// the basket, the pool of points that backs POINT. With `redeem`, returns instead how much
    /// POINT it costs to take those points out. The result is unverified.
    ///
    /// # Errors
    ///
    /// [`ChainError::NotFound`] if the points are not listed or have no rate, or the result overflows.
    pub async fn basket_quote(
        &self,
        merchant: &AccountId,
        units: u64,
        redeem: bool,
    ) -> Result<u64, ChainError> {
        let query = queries::BasketQuote {
            merchant: *merchant,
            units,
            redeem,
            at_ms: now_ms(),
        };
        self.query_amount(
            query,
            "these points are not listed in the basket or have no rate",
        )
        .await
    }

    /// Runs a query that returns a number of units. If the response has no number, the error
    /// mentions `cause`.
    async fn query_amount(
        &self,
        query: impl TypedQuery<Response = Option<queries::DecimalText>>,
        cause: &str,
    ) -> Result<u64, ChainError> {
        let units: Option<String> = self.run_query(query).await?;
        or_not_found(units.and_then(|units| units.parse().ok()), || {
            format!("there is no quote: {cause}, or the quantity is too large")
        })
    }

    /// Returns a summary of the reserves that back POINT. The summary is unverified; to get proofs,
    /// read its parts with [`Self::table_entry`].
    ///
    /// # Errors
    ///
    /// [`ChainError::NotFound`] if the council has not created POINT.
    pub async fn backing(&self) -> Result<Backing, ChainError> {
        let backing = self.run_query(queries::Backing { at_ms: now_ms() }).await?;
        or_not_found(backing, || {
            "the council has not created POINT yet (`wmall reserve open`)".into()
        })
    }

    /// Records up to 256 awards, reversals and redemptions in one transaction: all of them, or none. `key` belongs
    /// to the merchant or its till. The transaction is simulated first, so a rejection usually costs no fee.
    ///
    /// # Errors
    ///
    /// See [`RecordError`].
    pub async fn record_entries(
        &self,
        key: &KeyFile,
        merchant: AccountId,
        entries: &[Entry],
    ) -> Result<Recording, RecordError> {
        let body = Act::Record {
            merchant,
            entries: entries.to_vec(),
        }
        .body();

        let code = match self.planner(key).run(body).await {
            Ok(receipt) => {
                let repeated = Event::of(&receipt)
                    .filter(|event| matches!(event, Event::Repeated { .. }))
                    .count() as u64;
                return Ok(Recording {
                    recorded: entries.len() as u64 - repeated,
                    repeated,
                });
            }
            Err(error) => error.into_rejection().map_err(SendError::into_cause)?.code,
        };

        // The result code does not say which entry conflicts, so compare each with the recorded
        // entry.
        for (index, entry) in entries
            .iter()
            .enumerate()
            .filter(|_| code == ENTRY_CONFLICT)
        {
            let first = self.till_entry(&merchant, &entry.reference).await?;
            if first.is_some_and(|first| first.content != entry.content()) {
                return Err(RecordError::Conflict(index));
            }
        }

        Err(RecordError::Rejected {
            code,
            reason: explain(code),
        })
    }

    /// Returns the entry that a merchant has recorded under a reference. Only an auditor's token gets a proof.
    ///
    /// # Errors
    ///
    /// Fails if no validator responds, or the token may not see this.
    pub async fn till_entry(
        &self,
        merchant: &AccountId,
        reference: &str,
    ) -> Result<Option<Recorded>, ChainError> {
        let query = queries::TillEntry {
            merchant: *merchant,
            reference: reference.into(),
        };
        self.proven_entry_or_query(&ENTRIES, &(*merchant, reference.into()), query)
            .await
    }

    /// Returns how many points have been awarded to a customer but are still pending, in the
    /// asset's smallest unit. Always 0 before protocol 4.
    ///
    /// # Errors
    ///
    /// Fails if no validator responds, or the token may not see this.
    pub async fn pending_points(
        &self,
        asset: AssetId,
        customer: &Customer,
    ) -> Result<u64, ChainError> {
        match customer {
            _ if self.protocol().await? < 4 => Ok(0),
            Customer::Account(account) => {
                self.query_amount(
                    queries::PendingPoints {
                        asset,
                        account: *account,
                    },
                    "the response is malformed",
                )
                .await
            }
            Customer::Member(_) => Ok(self
                .table_entry(&PENDING_UNITS, &customer.position(asset))
                .await?
                .unwrap_or(0)),
        }
    }
}
