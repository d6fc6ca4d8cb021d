//! Parsers for the values of command-line arguments.

use wmall_client_store::{ClientError, Source};
use wmall_proto::pg::MAX_PG_BITS;
use wmall_proto::{BucketName, ChunkId, ErrorCode, FileId, ObjectName};

use crate::exit::Failure;

pub(crate) use wmall_runtime::human::{parse_bytes, parse_duration};

pub(crate) fn parse_file_id(text: &str) -> Result<FileId, String> {
    text.parse()
        .map_err(|e: wmall_proto::ids::ParseIdError| e.to_string())
}

/// Parses an enum variant from its JSON name. Accepts hyphens in place of underscores.
pub(crate) fn parse_enum_variant<T: serde::de::DeserializeOwned>(text: &str) -> Result<T, String> {
    serde_json::from_value(text.replace('-', "_").into()).map_err(|why| why.to_string())
}

pub(crate) fn parse_chunk_id(text: &str) -> Result<ChunkId, String> {
    text.parse()
        .map_err(|e: wmall_proto::ids::ParseIdError| e.to_string())
}

/// Parses `BUCKET/NAME` if the text contains a slash, and a CID otherwise.
pub(crate) fn parse_source(text: &str) -> Result<Source, String> {
    if !text.contains('/') {
        return parse_file_id(text).map(Source::File);
    }
    match parse_bucket_and_object_name(text)? {
        (bucket, Some(name)) => Ok(Source::Object(bucket, name)),
        (_, None) => Err("the object name is missing after the slash".into()),
    }
}

/// Like [`parse_source`], but the error's hint suggests `-r`. Use it in commands that can also work
/// on a whole prefix.
pub(crate) fn parse_source_or_suggest_recursive(text: &str) -> Result<Source, Failure> {
    let invalid = |why| Failure::usage(format!("invalid value {text:?}: {why}"));
    parse_source(text).map_err(|why| {
        invalid(why).hint("write BUCKET/NAME or a CID, or add -r for all of BUCKET/PREFIX/")
    })
}

/// Converts an error, and suggests `-r` if the name that was not found looks like a prefix.
pub(crate) fn suggest_recursive(error: ClientError, name: &str) -> Failure {
    let is_prefix = error.code() == ErrorCode::NotFound && name.ends_with('/');
    let failure = Failure::from(error);
    if is_prefix {
        failure.hint("add -r for all objects under this prefix")
    } else {
        failure
    }
}

/// Parses `BUCKET/NAME`. The name is `None` if nothing follows the slash.
pub(crate) fn parse_bucket_and_object_name(
    text: &str,
) -> Result<(BucketName, Option<ObjectName>), String> {
    let (bucket, name) = text
        .split_once('/')
        .ok_or("write BUCKET/NAME, or BUCKET/PREFIX/ to append the file's own name")?;
    let bucket = parse_bucket(bucket)?;
    if name.is_empty() {
        return Ok((bucket, None));
    }

    Ok((
        bucket,
        Some(ObjectName::new(name).map_err(|e| e.to_string())?),
    ))
}

/// Parses a number of placement groups, which must be a power of two, and returns its base-2 logarithm.
pub(crate) fn parse_pg_count_log2(text: &str) -> Result<u8, String> {
    let groups: Option<u32> = text
        .parse()
        .ok()
        .filter(|n: &u32| n.is_power_of_two() && *n <= 1 << MAX_PG_BITS);
    groups
        .map(|n| n.trailing_zeros() as u8)
        .ok_or_else(|| format!("{text:?} is not a power of two up to {}", 1 << MAX_PG_BITS))
}

pub(crate) fn parse_quota_bytes(text: &str) -> Result<Quota, String> {
    if text.eq_ignore_ascii_case("none") {
        Ok(Quota(None))
    } else {
        parse_bytes(text).map(|n| Quota(Some(n)))
    }
}

pub(crate) fn parse_quota(text: &str) -> Result<Quota, String> {
    if text.eq_ignore_ascii_case("none") {
        return Ok(Quota(None));
    }
    text.parse()
        .map(|n| Quota(Some(n)))
        .map_err(|_| format!("{text:?} is neither a number nor `none`"))
}

/// Parses an inclusive byte range, `A-B` or the open-ended `A-`.
pub(crate) fn parse_range(text: &str) -> Result<(u64, Option<u64>), String> {
    let malformed =
        || format!("{text:?} is not a range; write A-B (inclusive), or A- to read to the end");

    let (first, last) = text.split_once('-').ok_or_else(malformed)?;
    let first: u64 = first.parse().map_err(|_| malformed())?;
    if last.is_empty() {
        return Ok((first, None));
    }

    let last: u64 = last.parse().map_err(|_| malformed())?;
    if last < first {
        return Err(format!("the range {text} ends before it starts"));
    }
    Ok((first, Some(last)))
}

/// A quota argument: a limit, or `None` for unlimited.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Quota(pub(crate) Option<u64>);

/// Parses `KEY=VALUE`, such as `log.filter=debug`.
pub(crate) fn parse_setting(text: &str) -> Result<(String, String), String> {
    let (key, value) = text
        .split_once('=')
        .ok_or_else(|| format!("{text:?} is not KEY=VALUE"))?;
    Ok((key.into(), value.into()))
}

/// Parses a duration, or the word `forever`.
pub(crate) fn parse_retention(text: &str) -> Result<std::time::Duration, String> {
    if text.trim().eq_ignore_ascii_case("forever") {
        return Ok(std::time::Duration::from_millis(
            wmall_proto::pool::RETAIN_FOREVER_MS,
        ));
    }
    parse_duration(text).map_err(|error| format!("{error}, or write `forever`"))
}

/// Parses a bucket name. Gives a specific error for a URL such as `s3://BUCKET`.
pub(crate) fn parse_bucket(text: &str) -> Result<BucketName, String> {
    match text.split_once(':') {
        Some((scheme, _)) => Err(format!(
            "write BUCKET/NAME without `{scheme}://`; S3 clients use `wmall gateway`"
        )),
        None => BucketName::new(text).map_err(|error| error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn byte_ranges_are_parsed() {
        assert_eq!(parse_range("0-99"), Ok((0, Some(99))));
        assert_eq!(parse_range("5-"), Ok((5, None)));
        assert!(
            parse_range("9-5").is_err() && parse_range("x-5").is_err() && parse_range("5").is_err()
        );
    }

    #[test]
    fn names_and_cids_are_told_apart() {
        assert!(matches!(parse_source("a/b/c"), Ok(Source::Object(..))));
        assert!(parse_source("a/").is_err());
        assert!(parse_source("nonsense").is_err());
        assert!(matches!(parse_source(&"0".repeat(64)), Ok(Source::File(_))));
    }
}
