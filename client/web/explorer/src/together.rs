//! Keeps what has been learnt from each shop's orders, and learns again in the background.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use tokio::sync::Semaphore;
use wmall_chain_runtime::mall::Product;
use wmall_client::ChainClient;
use wmall_data::{BoughtTogether, Insights};
use wmall_ledger::AccountId;

/// A page waits this long for a shop's first model.
pub(crate) const WAIT: Duration = Duration::from_secs(1);
const MIN_AGE: Duration = Duration::from_secs(5);
const MAX_SHOPS: usize = 64;
const SHOWN: usize = 6;

/// Each shop's model, and when it is due to be replaced.
#[derive(Clone, Default)]
pub(crate) struct Models(Arc<Mutex<BTreeMap<AccountId, Model>>>);

type Model = (Arc<HashMap<u32, Vec<u32>>>, Instant);

impl Models {
    fn get(&self, merchant: &AccountId) -> Option<Model> {
        self.0
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .get(merchant)
            .cloned()
    }

    /// Learning from one shop takes at most a hundredth of the time. After a failure, the last model stays.
    async fn learn(&self, chain: &ChainClient, merchant: AccountId) {
        let started = Instant::now();
        let read = Insights { chain, merchant }.purchases().await;
        let learn = || {
            read.ok()
                .map(|found| Arc::new(BoughtTogether::new(found.result).lists(SHOWN)))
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
            .filter(|_| all.len() >= MAX_SHOPS)
        {
            all.remove(&oldest);
        }
        all.insert(
            merchant,
            (model, started + MIN_AGE.max(started.elapsed() * 100)),
        );
    }

    pub(crate) async fn with(&self, chain: &Arc<ChainClient>, product: &Product) -> Vec<u32> {
        static LEARNER: Semaphore = Semaphore::const_new(1);
        let merchant = product.merchant;
        let known = self.get(&merchant);
        if known.as_ref().is_none_or(|(_, due)| *due <= Instant::now())
            && let Ok(turn) = LEARNER.try_acquire()
        {
            let this = self.clone();
            let chain = chain.clone();
            let task = wmall_tasks::spawn(async move {
                this.learn(&chain, merchant).await;
                drop(turn);
            });
            drop(
                tokio::time::timeout(
                    if known.is_some() {
                        Duration::ZERO
                    } else {
                        WAIT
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
