//! Reconciles a collection's files with the chain after the store's metadata was restored or
//! rebuilt.

use std::collections::BTreeSet;

use wmall_client_store::Source;
use wmall_proto::FileId;
use wmall_proto::rpc::Condition;

use super::{PrivateError, PrivateRecords, Regrant};

/// Turns the errors of a file that is missing, lost or not a record into `None`.
fn none_if_unreadable<T>(result: Result<T, PrivateError>) -> Result<Option<T>, PrivateError> {
    use wmall_proto::ErrorCode::{Corrupt, Denied, NotFound, Unavailable};
    match result {
        Err(PrivateError::Store(error))
            if matches!(error.code(), Corrupt | Denied | NotFound | Unavailable) =>
        {
            Ok(None)
        }
        result => result.map(Some),
    }
}

impl PrivateRecords<'_> {
    /// Restores unreadable records, as the collection's owner. Searches `candidates` for files that
    /// match the records' commitments, and stores each match under its record's name. Also
    /// reapplies purges and membership changes. Returns the records that are still missing.
    ///
    /// # Errors
    ///
    /// Fails if the chain or the store is unreachable, or denies a candidate or a write. It is safe to repeat.
    pub async fn recover(&self, candidates: &[FileId]) -> Result<Vec<[u8; 32]>, PrivateError> {
        let audience = self.current_readers().await?;
        let mut missing = BTreeSet::new();
        let mut authors = BTreeSet::new();
        // Continue after a failed update, so that a removed member still loses access to the other
        // records.
        let mut outcome = Ok(());
        let mut after = None;
        loop {
            let page = self.chain.private_records(&self.collection, after).await?;
            let Some(last) = page.last() else { break };
            after = Some(last.id);
            for listed in page {
                // The listing has no proof, so fetch the record again with one.
                let record = self.proven_record(&listed.id).await?;
                if record.purged_ms.is_some() {
                    outcome = outcome.and(self.delete(&record.id).await);
                } else if let Some(opened) = none_if_unreadable(self.read_file(&record.id).await)? {
                    let condition = Condition::Match(opened.id);
                    outcome = outcome.and(
                        self.update_record_readers(
                            &record.id,
                            opened,
                            &audience,
                            Regrant::Added,
                            condition,
                        )
                        .await,
                    );
                } else {
                    missing.insert(record.id);
                    authors.insert(record.author);
                }
            }
        }

        let keys = self.store.seal_keys(&self.bucket).await?;
        for file in candidates {
            if missing.is_empty() {
                break;
            }

            let download = match keys.clone() {
                Some(keys) => self.store.get_sealed(*file, None, keys).await,
                None => self.store.get(&Source::File(*file), None).await,
            };
            let opened = match download {
                Err(error) if error.code() == wmall_proto::ErrorCode::Denied => {
                    return Err(error.into());
                }
                Err(error) => Err(error.into()),
                Ok(download) => self.download_and_decrypt(download, None).await,
            };
            let Some(opened) = none_if_unreadable(opened)? else {
                continue;
            };

            let found = authors
                .iter()
                .flat_map(|author| self.commitments_by_chain(author, &opened.plain))
                .map(|(_, id)| id)
                .find(|id| missing.remove(id));
            if let Some(id) = found {
                outcome = outcome.and(
                    self.update_record_readers(
                        &id,
                        opened,
                        &audience,
                        Regrant::Removed,
                        Condition::None,
                    )
                    .await,
                );
            }
        }

        outcome.map(|()| missing.into_iter().collect())
    }
}
