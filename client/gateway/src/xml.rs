//! Converts between XML and the types of `s3s`.

use s3s::xml::{Deserialize, Deserializer, SerResult, Serializer};
use s3s::{S3Result, s3_error};

pub(crate) fn write(
    content: impl FnOnce(&mut Serializer<&mut Vec<u8>>) -> SerResult,
) -> S3Result<String> {
    let mut bytes = Vec::new();
    content(&mut Serializer::new(&mut bytes)).map_err(|error| s3_error!(error, InternalError))?;
    String::from_utf8(bytes).map_err(|error| s3_error!(error, InternalError))
}

pub(crate) fn read<T: for<'xml> Deserialize<'xml>>(text: &str) -> S3Result<T> {
    T::deserialize(&mut Deserializer::new(text.as_bytes()))
        .map_err(|error| s3_error!(error, MalformedXML))
}
