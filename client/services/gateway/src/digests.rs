//! Computes the MD5 and the checksum of a body, and verifies them against its headers and trailers.

use crc_fast::CrcAlgorithm;
use data_encoding::BASE64;
use http::HeaderMap;
use md5_many::Md5State;
use s3s::checksum::ChecksumHasher;
use s3s::crypto::Checksum;
use s3s::{S3Result, s3_error};

use crate::conditions::header;

/// Prefix of the headers that carry a checksum.
pub(crate) const CHECKSUM_PREFIX: &str = "x-amz-checksum-";
pub(crate) const CHECKSUM_ALGORITHMS: [&str; 5] =
    ["crc32", "crc32c", "crc64nvme", "sha1", "sha256"];

/// An algorithm's name in lower case, and a checksum in base64.
pub(crate) type NamedChecksum = (&'static str, String);

/// Returns the value of `Repr-Digest` (RFC 9530).
pub(crate) fn representation_digest(sha256: &[u8]) -> String {
    format!("sha-256=:{}:", BASE64.encode(sha256))
}

/// Returns the SHA-256 of an object's whole content, if it is recorded. The checksum of a multipart upload is a hash of
/// hashes, and ends with the number of parts.
pub(crate) fn recorded_sha256(attributes: &wmall_proto::attributes::Attributes) -> Option<Vec<u8>> {
    let encoded = attributes.header(wmall_proto::attributes::SHA256_HEADER)?;
    BASE64.decode(encoded).ok()
}

pub(crate) fn parse_algorithm(name: &str) -> S3Result<&'static str> {
    let known = CHECKSUM_ALGORITHMS
        .into_iter()
        .find(|known| known.eq_ignore_ascii_case(name));
    known.ok_or_else(|| {
        s3_error!(
            NotImplemented,
            "the checksum algorithm {name:?} is not supported"
        )
    })
}

fn hasher(algorithm: Option<&str>) -> ChecksumHasher {
    let is = |name| algorithm == Some(name);
    ChecksumHasher {
        crc32: is("crc32").then(Checksum::new),
        crc32c: is("crc32c").then(Checksum::new),
        crc64nvme: is("crc64nvme").then(Checksum::new),
        sha1: is("sha1").then(Checksum::new),
        sha256: is("sha256").then(Checksum::new),
        ..ChecksumHasher::default()
    }
}

fn finalize(hasher: ChecksumHasher) -> Option<String> {
    let all = hasher.finalize();
    all.checksum_crc32
        .or(all.checksum_crc32c)
        .or(all.checksum_crc64nvme)
        .or(all.checksum_sha1)
        .or(all.checksum_sha256)
}

pub(crate) struct Digests {
    pub(crate) md5: Md5State,
    expected_md5: Option<Vec<u8>>,
    hasher: ChecksumHasher,
    algorithm: Option<&'static str>,
    expected: Option<String>,
    has_trailer: bool,
}

impl Digests {
    /// Prepares the checks that `headers` ask for. `required` is the algorithm of the multipart upload, if any.
    pub(crate) fn new(headers: &HeaderMap, required: Option<&'static str>) -> S3Result<Self> {
        let md5 = |value: &http::HeaderValue| {
            let decoded = BASE64
                .decode(value.as_bytes())
                .ok()
                .filter(|md5| md5.len() == 16);
            decoded.ok_or_else(|| s3_error!(InvalidDigest, "Content-MD5 is not 16 bytes in base64"))
        };

        let trailer = header(headers, "x-amz-trailer")
            .map(|name| parse_algorithm(name.to_lowercase().trim_start_matches(CHECKSUM_PREFIX)))
            .transpose()?;
        let given: Vec<_> = CHECKSUM_ALGORITHMS
            .into_iter()
            .filter_map(|name| Some((name, headers.get(format!("{CHECKSUM_PREFIX}{name}"))?)))
            .collect();
        let mut named: Vec<_> = given
            .iter()
            .map(|(name, _)| *name)
            .chain(trailer)
            .chain(required)
            .collect();

        named.dedup();
        if named.len() > 1 {
            return Err(s3_error!(
                InvalidRequest,
                "only one checksum algorithm can be used, but got {}",
                named.join(" and ")
            ));
        }

        Ok(Self {
            md5: Md5State::new(),
            expected_md5: headers.get("content-md5").map(md5).transpose()?,
            hasher: hasher(named.first().copied()),
            algorithm: named.first().copied(),
            expected: given
                .first()
                .map(|(_, value)| String::from_utf8_lossy(value.as_bytes()).into()),
            has_trailer: trailer.is_some(),
        })
    }

    pub(crate) fn update(&mut self, bytes: &[u8]) {
        self.md5.update(bytes);
        self.update_checksum(bytes);
    }

    /// Like [`Self::update`], for a caller that updates the MD5 itself.
    pub(crate) fn update_checksum(&mut self, bytes: &[u8]) {
        self.hasher.update(bytes);
    }

    /// Verifies the body, and returns its MD5 and its checksum.
    pub(crate) fn finish(
        self,
        trailers: &HeaderMap,
    ) -> S3Result<([u8; 16], Option<NamedChecksum>)> {
        let md5 = self.md5.finalize();
        let sum = self.algorithm.zip(finalize(self.hasher));
        if self.expected_md5.is_some_and(|expected| expected != md5) {
            return Err(s3_error!(BadDigest, "the body does not match Content-MD5"));
        }

        let trailer = self
            .algorithm
            .and_then(|name| header(trailers, &format!("{CHECKSUM_PREFIX}{name}")));
        if self.has_trailer != trailer.is_some() || trailers.len() > usize::from(self.has_trailer) {
            return Err(s3_error!(
                InvalidRequest,
                "the trailers are not those that x-amz-trailer announced"
            ));
        }

        match &sum {
            Some((name, actual))
                if [self.expected.as_deref(), trailer]
                    .into_iter()
                    .flatten()
                    .any(|e| e != actual) =>
            {
                Err(s3_error!(
                    BadDigest,
                    "the body does not match {CHECKSUM_PREFIX}{name}"
                ))
            }
            _ => Ok((md5, sum)),
        }
    }
}

/// Computes the checksum of a multipart object from the checksum and size of each part. If `full`
/// is set, the result is the checksum of the whole content, which is possible only for a CRC.
/// Otherwise it is the checksum of the parts' checksums.
pub(crate) fn combine_part_checksums(
    algorithm: &str,
    full: bool,
    parts: &[(Vec<u8>, u64)],
) -> Option<String> {
    if !full {
        let mut hasher = hasher(Some(algorithm));
        parts.iter().for_each(|(sum, _)| hasher.update(sum));
        return Some(format!("{}-{}", finalize(hasher)?, parts.len()));
    }

    let (crc, width) = match algorithm {
        "crc32" => (CrcAlgorithm::Crc32IsoHdlc, 4),
        "crc32c" => (CrcAlgorithm::Crc32Iscsi, 4),
        "crc64nvme" => (CrcAlgorithm::Crc64Nvme, 8),
        _ => return None,
    };

    let numbers = parts.iter().map(|(sum, size)| {
        (
            sum.iter().fold(0, |n, byte| n << 8 | u64::from(*byte)),
            *size,
        )
    });
    let (sum, _) = numbers
        .reduce(|(all, _), (sum, size)| (crc_fast::checksum_combine(crc, all, sum, size), 0))?;
    Some(BASE64.encode(&sum.to_be_bytes()[8 - width..]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn combined_crc_equals_crc_of_whole_content() {
        for name in ["crc32", "crc32c", "crc64nvme"] {
            let sum = |text: &str| {
                let mut hasher = hasher(Some(name));
                hasher.update(text.as_bytes());
                finalize(hasher).unwrap()
            };
            let parts = ["one", "three", ""].map(|part| {
                (
                    BASE64.decode(sum(part).as_bytes()).unwrap(),
                    part.len() as u64,
                )
            });

            assert_eq!(
                combine_part_checksums(name, true, &parts),
                Some(sum("onethree"))
            );
        }
    }
}
