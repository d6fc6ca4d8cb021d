//! Replaces an account's key, and reads its signing keys, its remaining allowance, and the
//! guardians who can help to recover it.

use wmall_chain_api::{AddressSecret, KeyFile};
use wmall_chain_runtime::queries;
use wmall_chain_runtime::recovery::{Act, Protection, Signers};
use wmall_client_light::ChainError;
use wmall_client_store::ReaderKey;
use wmall_ledger::{Account, AccountId, Body, decode};

use crate::client::ChainClient;

impl ChainClient {
    /// Builds the action that replaces an account's key with `new`, which must come from the
    /// current key's [`KeyFile::successor`]. Save `new` before sending the action.
    pub fn rotation(&self, new: &KeyFile) -> Body {
        Act::Rotate {
            key: new.public(),
            reader_key: ReaderKey::of_account(new).id().bytes(),
            address_key: AddressSecret::of(new).public(),
        }
        .body()
    }

    /// Returns an account's guardians, and the requests to replace its key, without a proof.
    ///
    /// # Errors
    ///
    /// Fails if no validator responds, or the access token does not permit the read.
    pub async fn protection(&self, account: &AccountId) -> Result<Protection, ChainError> {
        self.run_query(queries::Protection { account: *account })
            .await
    }

    /// Like [`Self::protection`], for a guardian or the council. Internal and unstable.
    #[doc(hidden)]
    pub async fn recovery_settings_for_guardian(
        &self,
        account: &AccountId,
        guardian: Option<AccountId>,
    ) -> Result<Option<Protection>, ChainError> {
        let query = queries::GuardedProtection {
            account: *account,
            guardian,
        };
        Ok(self.run_query_if_supported(query).await?.flatten())
    }

    /// Returns an account's remaining allowance, or `None` if the account needs no allowance. The
    /// result has no proof.
    ///
    /// # Errors
    ///
    /// Fails if no validator responds, or the access token does not permit the read.
    pub async fn allowance(&self, account: &AccountId) -> Result<Option<u64>, ChainError> {
        self.run_query(queries::Allowance { account: *account })
            .await
    }

    /// Returns an account's keys, with a proof if the token may see the account.
    pub(crate) async fn account_signers(
        &self,
        account: &AccountId,
    ) -> Result<Option<Signers>, ChainError> {
        match self
            .proven_account_entry(self.connect_nearest().await?, account, None)
            .await
        {
            Err(ChainError::Refused(_)) => {
                self.run_query(queries::Signers { account: *account }).await
            }
            proven => Ok(proven?
                .0
                .map(|bytes| decode::<Account>(&bytes))
                .transpose()?
                .map(Into::into)),
        }
    }
}
