//! Records the SHA-256 of an upload, so that a gateway can state it to users of other tools.

use aws_lc_rs::digest::{Context, SHA256};
use data_encoding::BASE64;
use wmall_proto::attributes::{Attributes, SHA256_HEADER};

use super::PutOptions;
use crate::error::ClientError;
use crate::store::Client;

/// When an upload of an object records its SHA-256. Internal and unstable.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sha256Policy {
    /// The upload records none.
    Never,
    /// The upload records it in a public bucket without retention. Retention would reject the new attribute of an
    /// object that is uploaded again.
    IfPublic,
    /// The upload records it, or fails.
    Always,
}

impl Sha256Policy {
    pub(super) async fn applies(
        self,
        client: &Client,
        options: &PutOptions,
    ) -> Result<bool, ClientError> {
        let Some((bucket, _)) = &options.object else {
            return Ok(false);
        };
        if self != Self::IfPublic {
            return Ok(self == Self::Always);
        }

        // The upload needs the bucket's settings anyway, so the question costs no round trip.
        let asking = async {
            let settings = client.inner.bucket_storage(bucket);
            let (settings, is_public) = tokio::join!(settings, client.is_public(bucket.clone()));
            settings?;
            Ok(is_public.unwrap_or(false)
                && client.supports_attributes().await?
                && !client.is_protected(bucket).await?)
        };
        Box::pin(asking).await
    }
}

pub(super) fn start() -> Context {
    Context::new(&SHA256)
}

pub(super) fn attributes(sha256: Context) -> Attributes {
    let encoded = BASE64.encode(sha256.finish().as_ref());
    Attributes {
        etag: String::new(),
        headers: vec![(SHA256_HEADER.into(), encoded.into())],
    }
}
