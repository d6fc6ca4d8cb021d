//! Handles uploads from an HTML form with a signed policy. Forms bypass `s3s`, which would hold the
//! whole file in memory.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use futures_util::StreamExt;
use http::request::Parts;
use http::{HeaderMap, Method, Response, StatusCode};
use s3s::post_policy::{PostPolicy, PostPolicyCondition};
use s3s::{Body, S3Error, S3Result, dto, s3_error};
use wmall_proto::attributes::Purpose;
use wmall_proto::versions::MAX_TAGS;

use super::intake::{BodySource, BodyWriter, MAX_PUT_BYTES};
use super::write;
use crate::attributes::{self, CONTENT_HEADERS, append_header};
use crate::conditions::header;
use crate::context::{RequestContext, parse_bucket_and_key};
use crate::digests::Digests;
use crate::error::IntoS3;
use crate::presign::encode_component;
use crate::{accepted, properties, xml};

/// Maximum size of the fields that precede the file, in bytes.
const MAX_FIELD_BYTES: u64 = 64 << 10;
const MAX_FIELDS: usize = 128;
const FORM_FIELDS_READ_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(20);
/// Allowance for bytes of the uploaded file that the form parser buffers while it is still reading
/// the fields before the file.
const READ_AHEAD_BYTES: u64 = 192 << 10;
/// Fields that the policy need not mention.
const POLICY_EXEMPT_FIELDS: &str =
    "awsaccesskeyid policy signature x-amz-checksum-* x-amz-signature x-ignore-*";
const SIGNATURE_FIELDS: &str = "x-amz-algorithm x-amz-credential x-amz-signature";

pub(crate) fn is_form(head: &Parts) -> bool {
    let is_multipart = |value: &http::HeaderValue| {
        value
            .as_bytes()
            .to_ascii_lowercase()
            .starts_with(b"multipart/form-data")
    };
    head.method == Method::POST
        && head
            .headers
            .get_all("content-type")
            .iter()
            .any(is_multipart)
}

fn malformed(error: multer::Error) -> S3Error {
    s3_error!(
        MalformedPOSTRequest,
        "{error}; the fields before the file are limited to {MAX_FIELD_BYTES} bytes"
    )
}

/// The fields before the file, with names in lower case.
#[derive(Default)]
struct FormFields(BTreeMap<String, String>);

impl FormFields {
    fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    fn require(&self, name: &str) -> S3Result<&str> {
        self.get(name).ok_or_else(|| {
            s3_error!(
                InvalidArgument,
                "the form needs the field {name} before its file"
            )
        })
    }

    /// Verifies the policy's V2 or V4 signature, and signs the request in with the signer's access
    /// key.
    async fn authenticate_caller(&self, call: &RequestContext) -> S3Result {
        let policy = self.get("policy").ok_or_else(|| {
            s3_error!(AccessDenied, "a form needs a signed policy before its file")
        })?;
        let scoped = self
            .get("x-amz-credential")
            .and_then(|credential| credential.split_once('/'));
        let session = call
            .gateway
            .sessions
            .get(scoped.map_or_else(|| self.require("awsaccesskeyid"), |(key, _)| Ok(key))?)
            .await?;

        let region = &call.gateway.region;
        let is_valid = match scoped {
            None => crate::signature_v2::is_valid_signature(
                &session.secret,
                policy.as_bytes(),
                self.require("signature")?,
            ),
            Some((_, scope)) if scope.split('/').skip(1).eq([region, "s3", "aws4_request"]) => {
                let expected = crate::presign::signature(&session.secret, scope, policy);
                aws_lc_rs::constant_time::verify_slices_are_equal(
                    expected.as_bytes(),
                    self.require("x-amz-signature")?.as_bytes(),
                )
                .is_ok()
            }
            Some(_) => {
                return Err(s3_error!(
                    InvalidArgument,
                    "the form must be signed for the service s3 in the region '{region}'"
                ));
            }
        };

        if !is_valid {
            return Err(s3_error!(
                SignatureDoesNotMatch,
                "the signature of the policy is wrong"
            ));
        }

        let _ = call.session.set(session);
        call.identify_and_admit_caller(None).await
    }

    /// Checks the fields against the policy, and returns the range of file sizes that the policy
    /// allows.
    fn check_policy(&self) -> S3Result<RangeInclusive<u64>> {
        let policy = PostPolicy::from_base64(self.require("policy")?)
            .map_err(|why| s3_error!(InvalidPolicyDocument, "{why}"))?;
        if properties::timestamp_to_unix_ms(policy.expiration) <= wmall_runtime::clock::now_ms() {
            return Err(s3_error!(AccessDenied, "the policy has expired"));
        }

        let mut sizes = 0..=MAX_PUT_BYTES;
        let mut unchecked = Vec::from_iter(
            self.0
                .keys()
                .filter(|name| !accepted::is_listed_in(POLICY_EXEMPT_FIELDS, name)),
        );
        for condition in &policy.conditions {
            let (field, holds) = match condition {
                PostPolicyCondition::Eq { field, value } => {
                    (field, self.get(field).unwrap_or_default() == value)
                }
                // Check every entry of a comma-separated content type. A browser uses the last
                // entry, so checking only the start would let a client evade the policy.
                PostPolicyCondition::StartsWith { field, prefix } if field == "content-type" => (
                    field,
                    self.get(field)
                        .unwrap_or_default()
                        .split(',')
                        .all(|one| one.trim().starts_with(prefix)),
                ),
                PostPolicyCondition::StartsWith { field, prefix } => (
                    field,
                    self.get(field).unwrap_or_default().starts_with(prefix),
                ),
                PostPolicyCondition::ContentLengthRange { min, max } => {
                    sizes = *min.max(sizes.start())..=*max.min(sizes.end());
                    continue;
                }
            };
            if !holds {
                return Err(s3_error!(
                    AccessDenied,
                    "the field {field:?} does not meet the policy"
                ));
            }
            unchecked.retain(|name| *name != field);
        }

        unchecked.first().map_or(Ok(sizes), |name| {
            Err(s3_error!(
                AccessDenied,
                "the policy has no condition on the field {name:?}"
            ))
        })
    }

    /// Returns the headers of the equivalent `PutObject`.
    fn to_put_object_headers(&self) -> S3Result<HeaderMap> {
        let mut headers = HeaderMap::new();
        for (name, value) in self
            .0
            .iter()
            .filter(|(name, _)| !accepted::is_listed_in(SIGNATURE_FIELDS, name))
        {
            let name = if name == "acl" { "x-amz-acl" } else { name };
            if name.starts_with("x-amz-")
                || name == "content-md5"
                || CONTENT_HEADERS.contains(&name)
            {
                append_header(&mut headers, name, value);
                if !headers.contains_key(name) {
                    return Err(s3_error!(
                        InvalidArgument,
                        "the field {name:?} is not valid as a header"
                    ));
                }
            }
        }

        crate::guard::reject_oversized_or_unsupported_headers(&headers)?;
        accepted::check_parameters_and_headers("PutObject", &http::Uri::default(), &headers)
            .map(|()| headers)
    }

    fn respond(
        &self,
        location: &str,
        etag: &str,
        mut headers: HeaderMap,
    ) -> S3Result<Response<Body>> {
        let results = [
            ("Bucket", self.require("bucket")?),
            ("Key", self.require("key")?),
            ("ETag", etag),
        ];
        let redirect = self
            .get("success_action_redirect")
            .or(self.get("redirect"))
            .filter(|url| url.starts_with("http"))
            .map(|url| {
                let (url, fragment) = url.split_at(url.find('#').unwrap_or(url.len()));
                let query = results.map(|(name, value)| {
                    format!("{}={}", name.to_lowercase(), encode_component(value))
                });
                format!(
                    "{url}{}{}{fragment}",
                    if url.contains('?') { '&' } else { '?' },
                    query.join("&")
                )
            });

        append_header(&mut headers, "etag", etag);
        append_header(
            &mut headers,
            "location",
            redirect.as_deref().unwrap_or(location),
        );

        let mut response = Response::new(Body::empty());
        *response.status_mut() = match self.get("success_action_status") {
            _ if redirect.is_some() => StatusCode::SEE_OTHER,
            Some("200") => StatusCode::OK,
            Some("201") => {
                let mut all = [("Location", location)].into_iter().chain(results);
                *response.body_mut() = xml::serialize_to_string(|out| {
                    out.element("PostResponse", |out| {
                        all.try_for_each(|(name, value)| out.content(name, value))
                    })
                })?
                .into();
                append_header(&mut headers, "content-type", "application/xml");
                StatusCode::CREATED
            }
            _ => StatusCode::NO_CONTENT,
        };

        *response.headers_mut() = headers;
        Ok(response)
    }
}

/// Reads a form up to the start of its file.
async fn read_fields<'r>(
    form: &mut multer::Multipart<'r>,
) -> S3Result<(FormFields, multer::Field<'r>)> {
    let mut fields = FormFields::default();
    loop {
        let field = form
            .next_field()
            .await
            .map_err(malformed)?
            .ok_or_else(|| s3_error!(InvalidArgument, "the form has no field named file"))?;
        let name = field.name().unwrap_or_default().to_lowercase();
        if name == "file" {
            return Ok((fields, field));
        }

        let value = String::from_utf8(field.bytes().await.map_err(malformed)?.into());
        let value =
            value.map_err(|_| s3_error!(InvalidArgument, "the field {name:?} is not UTF-8"))?;
        if fields.0.insert(name, value).is_some() || fields.0.len() > MAX_FIELDS {
            return Err(s3_error!(
                InvalidArgument,
                "a form can have {MAX_FIELDS} fields, each of them once"
            ));
        }
    }
}

pub(crate) async fn upload(
    call: &RequestContext,
    head: &Parts,
    body: Body,
) -> S3Result<Response<Body>> {
    let (bucket, key) = call
        .gateway
        .hosts
        .bucket_and_key(&head.headers, head.uri.path());
    if key.is_some_and(|key| !key.is_empty()) {
        return Err(s3_error!(
            MethodNotAllowed,
            "a form is posted to its bucket"
        ));
    }

    // The parser buffers whatever it cannot parse yet, so limit its input until the file begins.
    let allowed = AtomicU64::new(MAX_FIELD_BYTES + READ_AHEAD_BYTES);
    let mut arrived = 0;
    let bounded = body.map(|frame| {
        if arrived > allowed.load(Relaxed) {
            return Err("too many bytes before the file".into());
        }
        frame.inspect(|bytes| arrived += bytes.len() as u64)
    });
    let boundary =
        multer::parse_boundary(header(&head.headers, "content-type").unwrap_or_default())
            .map_err(malformed)?;
    let mut form = multer::Multipart::new(bounded, boundary);

    // The credentials are in the form's fields, so apply the limits of an anonymous caller while
    // reading those fields.
    let (mut fields, mut file) = {
        let (caller, _running) = call
            .gateway
            .callers
            .admit(None, call.origin.address)
            .await?;
        let _lease = caller
            .memory
            .take(
                MAX_FIELD_BYTES + READ_AHEAD_BYTES,
                crate::memory::NEW_REQUEST_TIMEOUT,
            )
            .await?;
        let reading = tokio::time::timeout(FORM_FIELDS_READ_TIMEOUT, read_fields(&mut form));
        reading
            .await
            .map_err(|_| s3_error!(RequestTimeout, "the fields of the form arrive too slowly"))??
    };
    allowed.store(u64::MAX, Relaxed);

    let file_name = file
        .file_name()
        .and_then(|path| path.rsplit(['/', '\\']).next())
        .unwrap_or_default();
    let key = fields.require("key")?.replacen("${filename}", file_name, 4);
    let to = parse_bucket_and_key(&bucket, &key)?;
    fields.0.extend([
        ("key".into(), key.clone()),
        ("bucket".into(), bucket.clone()),
    ]);

    fields.authenticate_caller(call).await?;
    call.check_unambiguous("PostObject", &head.uri, &head.headers)
        .await?;
    let sizes = fields.check_policy()?;

    let headers = fields.to_put_object_headers()?;
    let mut stored = attributes::from_request_headers(&headers)?;
    let mut properties = write::check_object_write_request(call, &to, &headers).await?;
    if let Some(tagging) = fields.get("tagging") {
        properties.tags = properties::parse_tags(
            xml::parse_document::<dto::Tagging>(tagging)?.tag_set,
            MAX_TAGS,
        )?;
    }

    let options = write::put_options(&to, Default::default());
    let length = header(&head.headers, "content-length").and_then(|length| length.parse().ok());
    let mut intake = BodyWriter::new(
        call,
        options,
        Digests::new(&headers, None)?,
        length.unwrap_or(MAX_PUT_BYTES),
        BodySource::Client,
    )
    .await?;

    while let Some(bytes) = file.chunk().await.map_err(malformed)? {
        if intake.received + bytes.len() as u64 > *sizes.end() {
            return Err(s3_error!(
                EntityTooLarge,
                "the file can have at most {} bytes",
                sizes.end()
            ));
        }
        intake.write(&bytes).await?;
    }

    if intake.received < *sizes.start() {
        return Err(s3_error!(
            EntityTooSmall,
            "the file must have at least {} bytes",
            sizes.start()
        ));
    }

    intake.verify(&HeaderMap::new(), &mut stored).await?;
    let (summary, version) = intake
        .writer
        .finish_version(Purpose::Object, stored.clone(), properties)
        .await
        .s3()?;

    fields.respond(
        &call.object_url(&head.headers, &bucket, &key),
        &format!("\"{}\"", stored.etag),
        write::response_headers(summary.id, &version, &stored),
    )
}
