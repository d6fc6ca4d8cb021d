//! Changes the settings of a bucket that S3 clients configure: its rights and documents.

use wmall_proto::identity::{Access, MAX_SCOPES};
use wmall_proto::lifecycle::Selection;
use wmall_proto::rpc::Response;
use wmall_proto::sharing::{Document, MAX_RIGHTS, Right, Setting, Sharing};
use wmall_proto::{BucketName, ErrorCode, NodeName, RpcError};

use crate::context::{CommandError, CommandResult, Context};
use crate::keys;

pub(super) fn public_access_blocked_error(bucket: &BucketName) -> CommandError {
    RpcError::new(
        ErrorCode::Locked,
        format!("bucket {bucket} blocks public access"),
    )
    .hint("lift the block with S3's DeletePublicAccessBlock")
    .into()
}

impl Context<'_> {
    pub(crate) fn apply_bucket_setting(
        &mut self,
        bucket: &BucketName,
        setting: Setting,
    ) -> CommandResult {
        self.require_bucket(bucket)?;
        match setting {
            Setting::Versioning(versioning) => return self.set_versioning(bucket, versioning),
            Setting::Lifecycle(rules) => {
                return self.add_lifecycle_rules(bucket, Vec::new(), rules);
            }
            Setting::Cors(text) => self
                .txn
                .put_or_remove_default(keys::bucket_document_key(bucket, Document::Cors), &text)?,
            Setting::Tags(text) => self
                .txn
                .put_or_remove_default(keys::bucket_document_key(bucket, Document::Tags), &text)?,
            Setting::LifecycleText(text) => self.txn.put_or_remove_default(
                keys::bucket_document_key(bucket, Document::Lifecycle),
                &text,
            )?,
            Setting::PublicBlock(block) => self.txn.put_or_remove_default(
                keys::sharing_settings_key(bucket),
                &Sharing {
                    block,
                    ..self.sharing_settings(bucket)?
                },
            )?,
            Setting::Policy(rights, text) => {
                rights
                    .iter()
                    .try_for_each(|right| self.validate_bucket_right(bucket, right))?;
                self.store_rights(bucket, rights, text)?;
            }
            Setting::Right(right) => {
                let mut rights = self.sharing_settings(bucket)?.rights;
                let is_same = |other: &mut Right| {
                    other.user == right.user
                        && other.prefix == right.prefix
                        && other.is_exact == right.is_exact
                };

                let replaced = rights.extract_if(.., is_same).count();
                if !right.permissions.is_empty() {
                    self.validate_bucket_right(bucket, &right)?;
                    rights.push(right);
                } else if replaced == 0 {
                    let hint = format!("`wmall bucket rights ls {bucket}` lists the rights");
                    return Err(RpcError::not_found(format!("right {right}"))
                        .hint(hint)
                        .into());
                }
                self.store_rights(bucket, rights, None)?;
            }
        }
        Ok(Response::Done)
    }

    pub(crate) fn sharing_settings(&self, bucket: &BucketName) -> Result<Sharing, CommandError> {
        Ok(self
            .txn
            .get(&keys::sharing_settings_key(bucket))?
            .unwrap_or_default())
    }

    fn validate_bucket_right(
        &self,
        bucket: &BucketName,
        right: &Right,
    ) -> Result<(), CommandError> {
        Selection {
            prefix: right.prefix.clone(),
            older_than_ms: 0,
        }
        .check()?;
        if right.user.is_some() {
            return Ok(());
        }

        if right
            .permissions
            .iter()
            .any(|permission| permission.access() > Access::Read)
        {
            let reason =
                "anonymous callers can only read and list; name a user, or hand out presigned URLs";
            return Err(RpcError::new(ErrorCode::BadRequest, reason).into());
        }

        if self
            .sharing_settings(bucket)?
            .block
            .is_some_and(|block| block.rejects_rights)
        {
            Err(public_access_blocked_error(bucket))
        } else {
            Ok(())
        }
    }

    fn store_rights(
        &mut self,
        bucket: &BucketName,
        rights: Vec<Right>,
        policy: Option<String>,
    ) -> Result<(), CommandError> {
        let too_many = || {
            let reason = format!(
                "a bucket can have {MAX_RIGHTS} rights, and a user can have rights in {MAX_SCOPES} buckets"
            );
            Err(RpcError::new(ErrorCode::OutOfBounds, reason).into())
        };
        if rights.len() > MAX_RIGHTS {
            return too_many();
        }

        let old = self.sharing_settings(bucket)?;
        for user in old.rights.iter().filter_map(|right| right.user.as_ref()) {
            self.txn.remove(keys::user_right_key(user, bucket));
        }
        for user in rights.iter().filter_map(|right| right.user.as_ref()) {
            self.txn.put(keys::user_right_key(user, bucket), bucket);
            if self
                .txn
                .keys_with_prefix(&keys::user_rights_prefix(user), MAX_SCOPES + 1)?
                .len()
                > MAX_SCOPES
            {
                return too_many();
            }
        }

        self.txn
            .put_or_remove_default(keys::bucket_document_key(bucket, Document::Policy), &policy)?;
        Ok(self.txn.put_or_remove_default(
            keys::sharing_settings_key(bucket),
            &Sharing { rights, ..old },
        )?)
    }

    /// Removes a user's rights in all buckets.
    pub(crate) fn remove_user_bucket_rights(
        &mut self,
        user: &NodeName,
    ) -> Result<(), CommandError> {
        for bucket in self
            .txn
            .values_with_prefix::<BucketName>(&keys::user_rights_prefix(user))?
        {
            let mut rights = self.sharing_settings(&bucket)?.rights;
            rights.retain(|right| right.user.as_ref() != Some(user));
            self.store_rights(&bucket, rights, None)?;
        }
        Ok(())
    }

    pub(crate) fn remove_settings(&mut self, bucket: &BucketName) -> Result<(), CommandError> {
        for setting in [
            Setting::Policy(Vec::new(), None),
            Setting::PublicBlock(None),
            Setting::Cors(None),
            Setting::Tags(None),
            Setting::LifecycleText(None),
        ] {
            self.apply_bucket_setting(bucket, setting)?;
        }
        Ok(())
    }
}
