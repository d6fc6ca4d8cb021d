//! Finds the mirror in an S3 bucket, and reads and creates its settings.

use futures_util::TryStreamExt;
use wmall_client_store::ClientError;
use wmall_proto::ErrorCode;
use wmall_proto::versions::Versioning;

use super::{S3Bucket, SETTINGS_FILE, corruption_error, parse_s3_path};
use crate::object::{
    BucketSettings, PrepareOptions, Result, SideStatus, check_sealed_names_unchanged,
    choose_keyring, client_error,
};
use crate::s3_format::{INTERNAL_DIRECTORY, decode_settings, encode_settings};

impl S3Bucket {
    /// Returns the root and the settings of the innermost mirror that contains the prefix.
    async fn find_mirror(&self) -> Result<Option<(&str, BucketSettings)>> {
        let parents = self
            .prefix
            .rmatch_indices('/')
            .map(|(end, _)| &self.prefix[..=end]);
        for root in Vec::from_iter(parents.chain([""])) {
            match self
                .read_internal(&parse_s3_path(format!(
                    "{root}{INTERNAL_DIRECTORY}/{SETTINGS_FILE}"
                ))?)
                .await
            {
                Ok(Some(bytes)) => {
                    return Ok(Some((
                        root,
                        decode_settings(&bytes).ok_or_else(|| corruption_error(SETTINGS_FILE))?,
                    )));
                }
                // Ignore a denial for a parent directory, because the access key may be limited to
                // its own prefix.
                Err(why) if why.code() != ErrorCode::Denied || root == self.prefix => {
                    return Err(why);
                }
                _ => {}
            }
        }
        Ok(None)
    }

    fn side_status(&self, settings: BucketSettings) -> SideStatus {
        SideStatus {
            directory: self.prefix_within_mirror().into(),
            has_history: self.is_mirror() && settings.versioning != Versioning::Off,
            stores_locks: true,
            has_lost_chunks: false,
            has_unknown_history: false,
            settings,
        }
    }

    /// Returns the state of this side as a source. An empty prefix that is not a mirror's root is
    /// an error, because it is probably mistyped.
    pub(crate) async fn source_status(&self) -> Result<SideStatus> {
        let (root, settings) = self.find_mirror().await?.unzip();
        self.set_root(root);
        if root != Some(&self.prefix) && self.list().try_next().await?.is_none() {
            return Err(client_error(
                ErrorCode::NotFound,
                format!("{} has no objects", self.label),
                "check the bucket and the prefix",
            ));
        }

        if let Some(settings) = settings {
            return Ok(self.side_status(settings));
        }

        let known = self.service.versioning().await?;
        let settings = BucketSettings {
            versioning: known.versioning,
            ..BucketSettings::default()
        };
        Ok(SideStatus {
            has_unknown_history: !known.is_complete,
            ..self.side_status(settings)
        })
    }

    pub(crate) async fn count_foreign_versions(&self, status: &SideStatus) -> Result<Option<u64>> {
        match status.settings.versioning {
            Versioning::Off => Ok(Some(0)),
            _ => self.service.count_noncurrent(&self.prefix).await,
        }
    }

    pub(crate) async fn prepare_as_destination(
        &self,
        wanted: &PrepareOptions<'_>,
    ) -> Result<SideStatus> {
        let mut settings = wanted.source.settings.clone();
        let mut found = self.find_mirror().await?;
        if let Some((root, other)) = found
            .as_ref()
            .filter(|(_, other)| other.name != settings.name)
        {
            return Err(self.prefix_taken_error(root, &other.name));
        }

        // A mirror of the same bucket may exist at or above this prefix. Write into it only if the
        // prefix is that mirror's root, or is the same subdirectory as in the source. Otherwise
        // start a separate mirror.
        found.take_if(|(root, _)| {
            !["", &wanted.source.directory].contains(&&self.prefix[root.len()..])
        });
        let (root, current) = found.unzip();
        self.set_root(Some(root.unwrap_or(&self.prefix)));
        check_sealed_names_unchanged(wanted.source, &settings.name, self.prefix_within_mirror())?;

        let before = current.clone().unwrap_or_default();
        settings.keyring =
            choose_keyring(&settings, before.keyring.as_deref(), wanted.keeps_newer)?;
        // Never weaken retention or versioning. They can go backwards in the source only through a
        // metadata restore.
        settings.rules.retention_ms = settings.rules.retention_ms.max(before.rules.retention_ms);
        settings.versioning = match (before.versioning, settings.versioning) {
            (_, locking @ Versioning::Locking(_)) | (locking @ Versioning::Locking(_), _) => {
                locking
            }
            (versioning, Versioning::Off) | (_, versioning) => versioning,
        };

        if current.as_ref() != Some(&settings) && !wanted.is_dry_run {
            self.write_internal(
                &parse_s3_path(self.internal_key(SETTINGS_FILE))?,
                encode_settings(&settings),
            )
            .await?;
        }
        Ok(self.side_status(settings))
    }

    /// Returns the error for a prefix that belongs to the mirror of another bucket.
    fn prefix_taken_error(&self, root: &str, bucket: &str) -> ClientError {
        if root == self.prefix {
            let reason = format!("{} is the mirror of bucket {bucket}", self.label);
            return client_error(
                ErrorCode::AlreadyExists,
                reason,
                "give each bucket a prefix of its own",
            );
        }

        let hint = format!(
            "choose a prefix outside it, or delete {root}{INTERNAL_DIRECTORY}/{SETTINGS_FILE} if that mirror is retired"
        );
        client_error(
            ErrorCode::AlreadyExists,
            format!("{} lies inside another mirror", self.label),
            &hint,
        )
    }
}
