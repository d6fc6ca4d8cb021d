//! Small objects that several writers read, change and write back.

use wmall_proto::rpc::Condition;
use wmall_proto::{BucketName, ErrorCode, ObjectName, RpcError};

use crate::error::ClientError;
use crate::get::Source;
use crate::store::Client;

impl Client {
    /// Reads an object for a compare-and-swap update. Returns its content, or `None` if it does not
    /// exist, and a condition for the following upload. The condition makes that upload fail if the
    /// object has changed in between.
    ///
    /// # Errors
    ///
    /// `OutOfBounds` if the object has more than `max_bytes`. Otherwise as [`Client::get`].
    pub async fn read_for_update(
        &self,
        bucket: &BucketName,
        name: &ObjectName,
        max_bytes: u64,
    ) -> Result<(Option<Vec<u8>>, Condition), ClientError> {
        let download = match self
            .get(&Source::Object(bucket.clone(), name.clone()), None)
            .await
        {
            Err(missing) if missing.code() == ErrorCode::NotFound => {
                return Ok((None, Condition::Absent));
            }
            found => found?,
        };
        if download.size() > max_bytes {
            return Err(RpcError::new(
                ErrorCode::OutOfBounds,
                format!("{name} has more than {max_bytes} bytes"),
            )
            .into());
        }

        let condition = Condition::Match(download.manifest().id());
        let mut bytes = Vec::new();
        download.copy_to(&mut bytes, None).await?;
        Ok((Some(bytes), condition))
    }
}
