//! Caches each shop's "often bought together" model, and retrains it from the shop's orders in the
//! background.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use tokio::sync::Semaphore;
use wmall_chain_runtime::mall::Product;
use wmall_client::ChainClient;
use wmall_data::{BoughtTogether, Insights};
use wmall_ledger::AccountId;

/// How long a page waits for a shop's recommendation model to be trained, if none is cached.
pub(crate) const MAX_WAIT_FOR_FIRST_TRAINING: Duration = Duration::from_secs(1);
const MIN_RETRAIN_INTERVAL: Duration = Duration::from_secs(5);
const MAX_CACHED_SHOPS: usize = 64;
const MAX_SUGGESTIONS: usize = 6;

/// Each shop's model, and when it is due to be replaced.
#[derive(Clone, Default)]
pub(crate) struct RecommendationCache(Arc<Mutex<BTreeMap<AccountId, CachedShopModel>>>);

/// The suggested product ids for each product id, and the time when retraining is due.
type CachedShopModel = (Arc<HashMap<u32, Vec<u32>>>, Instant);

impl RecommendationCache {
    fn get(&self, merchant: &AccountId) -> Option<CachedShopModel> {
        self.0
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .get(merchant)
            .cloned()
    }

    /// Retrains a shop's model from its purchases. After a failure, the previous model is kept.
    ///
    /// The next training is due after at least 100 times the duration of this one, so that a shop
    /// is being trained for at most 1% of the time.
    async fn retrain(&self, chain: &ChainClient, merchant: AccountId) {
        let started = Instant::now();
        let read = Insights { chain, merchant }.purchases().await;
        let learn = || {
            read.ok()
                .map(|found| Arc::new(BoughtTogether::new(found.result).lists(MAX_SUGGESTIONS)))
        };
        let learnt = wmall_tasks::blocking(learn).await.ok().flatten();
        let model = learnt
            .or(self.get(&merchant).map(|(last, _)| last))
            .unwrap_or_default();

        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.remove(&merchant);
        if let Some((&oldest, _)) = all
            .iter()
            .min_by_key(|(_, (_, due))| *due)
            .filter(|_| all.len() >= MAX_CACHED_SHOPS)
        {
            all.remove(&oldest);
        }
        all.insert(
            merchant,
            (
                model,
                started + MIN_RETRAIN_INTERVAL.max(started.elapsed() * 100),
            ),
        );
    }

    /// Returns the ids of products that are often bought with `product`. Starts retraining if it is
    /// due and no other shop's model is being trained.
    pub(crate) async fn suggestions_for(
        &self,
        chain: &Arc<ChainClient>,
        product: &Product,
    ) -> Vec<u32> {
        static LEARNER: Semaphore = Semaphore::const_new(1);
        let merchant = product.merchant;
        let known = self.get(&merchant);

        if known.as_ref().is_none_or(|(_, due)| *due <= Instant::now())
            && let Ok(permit) = LEARNER.try_acquire()
        {
            let this = self.clone();
            let chain = chain.clone();
            let task = wmall_tasks::spawn(async move {
                this.retrain(&chain, merchant).await;
                drop(permit);
            });
            drop(
                tokio::time::timeout(
                    if known.is_some() {
                        Duration::ZERO
                    } else {
                        MAX_WAIT_FOR_FIRST_TRAINING
                    },
                    task,
                )
                .await,
            );
        }

        self.get(&merchant)
            .and_then(|(model, _)| model.get(&product.id).cloned())
            .unwrap_or_default()
    }
}
