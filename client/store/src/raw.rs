//! Buckets and objects as they are stored, for copies that need no key. [`Client::raw_writer`] writes such objects. All
//! calls can fail with the [common errors](Client#errors).

use wmall_proto::pool::Bucket;
use wmall_proto::rpc::UserCommand;
use wmall_proto::rpc::batch::ResolvedObject;
use wmall_proto::{BucketName, ObjectName};

use crate::error::ClientError;
use crate::store::Client;

impl Client {
    /// Returns a bucket with its encoded keyring, if it is sealed.
    pub async fn raw_bucket(
        &self,
        name: &BucketName,
    ) -> Result<(Bucket, Option<Vec<u8>>), ClientError> {
        Ok(self.inner.read_bucket(name).await?)
    }

    /// Stores an encoded keyring, if the bucket still has the keyring `current`.
    pub async fn set_raw_keyring(
        &self,
        bucket: BucketName,
        current: Option<&[u8]>,
        keyring: Vec<u8>,
    ) -> Result<(), ClientError> {
        let replaces = current.map(|bytes| blake3::hash(bytes).into());
        self.administer(UserCommand::SetKeyring {
            bucket,
            replaces,
            keyring,
        })
        .await
    }

    /// Looks up an object, with its stored size and attributes.
    pub async fn raw_object(
        &self,
        bucket: &BucketName,
        name: &ObjectName,
    ) -> Result<ResolvedObject, ClientError> {
        Ok(self.inner.resolve(bucket, name, true).await?)
    }
}
