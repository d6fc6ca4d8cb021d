//! Converts between XML and the types of `s3s`.

use std::collections::HashSet;

use quick_xml::events::Event;
use s3s::xml::{Deserialize, Deserializer, SerResult, Serialize, Serializer};
use s3s::{Body, S3Result, dto, s3_error};

/// The name that stands for text in the paths of XML nodes, as in `/Delete/Object/Key/#text`.
const TEXT_NODE_NAME: &str = "#text";
const MAX_PATH_BYTES: usize = 512;

/// XML to add at the end of a response's root element. This keeps different kinds of element
/// interleaved, whereas `s3s` would group them by name.
#[derive(Clone)]
pub(crate) struct ExtraChildren(pub(crate) String);

pub(crate) fn append_children(response: &mut http::Response<Body>) {
    if let Some(ExtraChildren(children)) = response.extensions_mut().remove()
        && let Some(xml) = response.body().bytes()
        && let Some(end) = xml.iter().rposition(|byte| *byte == b'<')
    {
        *response.body_mut() = [&xml[..end], children.as_bytes(), &xml[end..]]
            .concat()
            .into();
    }
}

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

/// Rejects a request's XML unless `s3s` understands all of it.
///
/// `s3s` skips CDATA sections, stray text and some unknown elements, so a filter could end up
/// matching every object. To find skipped content, this function has `s3s` parse and serialise the
/// document, and looks for paths that are missing from the result.
pub(crate) fn check_fully_parsed(body: &[u8]) -> S3Result {
    let text =
        std::str::from_utf8(body).map_err(|_| s3_error!(MalformedXML, "the XML must be UTF-8"))?;
    let mut understood = HashSet::new();

    for_each_path(text, |path| {
        if understood.is_empty() {
            for_each_path(&round_trip(path, text)?, |known| {
                understood.insert(known.to_string());
                Ok(())
            })?;
        }
        if understood.contains(path) {
            return Ok(());
        }

        Err(match path.strip_suffix(TEXT_NODE_NAME) {
            Some(parent) => s3_error!(MalformedXML, "{parent} takes elements, not text"),
            None => crate::error::custom(
                "UnsupportedArgument",
                http::StatusCode::BAD_REQUEST,
                format!("the element {path} is not supported in this request"),
            ),
        })
    })
}

/// Parses a document as the `s3s` type for its `root` element, and serialises it again.
fn round_trip(root: &str, text: &str) -> S3Result<String> {
    fn round_trip_as<T: Serialize + for<'xml> Deserialize<'xml>>(text: &str) -> S3Result<String> {
        let document = read::<T>(text)?;
        write(|out| document.serialize(out))
    }

    match root {
        "/AccessControlPolicy" => round_trip_as::<dto::AccessControlPolicy>(text),
        "/CompleteMultipartUpload" => round_trip_as::<dto::CompletedMultipartUpload>(text),
        "/CORSConfiguration" => round_trip_as::<dto::CORSConfiguration>(text),
        "/CreateBucketConfiguration" => {
            let supported = dto::CreateBucketConfiguration {
                bucket: None,
                location: None,
                ..read(text)?
            };
            write(|out| supported.serialize(out))
        }
        "/Delete" => round_trip_as::<dto::Delete>(text),
        "/LegalHold" => round_trip_as::<dto::ObjectLockLegalHold>(text),
        "/LifecycleConfiguration" => round_trip_as::<dto::BucketLifecycleConfiguration>(text),
        "/ObjectLockConfiguration" => round_trip_as::<dto::ObjectLockConfiguration>(text),
        "/PublicAccessBlockConfiguration" => {
            round_trip_as::<dto::PublicAccessBlockConfiguration>(text)
        }
        "/Retention" => round_trip_as::<dto::ObjectLockRetention>(text),
        "/Tagging" => round_trip_as::<dto::Tagging>(text),
        "/VersioningConfiguration" => round_trip_as::<dto::VersioningConfiguration>(text),
        _ => Err(s3_error!(
            MalformedXML,
            "no request takes the document {root}"
        )),
    }
}

/// Calls `visit` with the path of each element, and of each text that is not white space.
fn for_each_path(text: &str, mut visit: impl FnMut(&str) -> S3Result) -> S3Result {
    let mut reader = quick_xml::Reader::from_str(text);
    reader.config_mut().expand_empty_elements = true;

    let mut path = String::new();
    loop {
        match reader
            .read_event()
            .map_err(|error| s3_error!(error, MalformedXML))?
        {
            Event::Start(element) => {
                path = format!(
                    "{path}/{}",
                    String::from_utf8_lossy(element.name().as_ref())
                );
                visit(&path[..path.floor_char_boundary(MAX_PATH_BYTES)])?;
            }
            Event::End(_) => path.truncate(path.rfind('/').unwrap_or(0)),
            Event::Text(text) if text.trim_ascii().is_empty() => {}
            Event::GeneralRef(reference)
                if matches!(
                    reference.resolve_char_ref(),
                    Ok(Some(' ' | '\t' | '\n' | '\r'))
                ) => {}
            Event::Text(_) | Event::GeneralRef(_) => visit(&format!("{path}/{TEXT_NODE_NAME}"))?,
            Event::CData(_) | Event::DocType(_) => {
                return Err(s3_error!(
                    MalformedXML,
                    "CDATA sections and document types are not supported; escape the text instead"
                ));
            }
            Event::Eof => return Ok(()),
            Event::Empty(_) | Event::Comment(_) | Event::Decl(_) | Event::PI(_) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lifecycle(filter: &str, after_rule: &str) -> String {
        format!(
            "<LifecycleConfiguration><Rule><Status>Enabled</Status><Filter>{filter}</Filter></Rule>{after_rule}</LifecycleConfiguration>"
        )
    }

    #[test]
    fn ordinary_variations_are_accepted() {
        for filter in [
            "",
            "\r\n  <Prefix/>\r\n",
            "<!-- c --><Prefix>&#x8336;&amp;</Prefix>",
            "<Prefix>&#32;</Prefix>",
        ] {
            let text = format!("\u{feff}<?xml version='1.0'?>\n{}\n", lifecycle(filter, ""));
            check_fully_parsed(text.as_bytes()).unwrap();
        }
    }

    #[test]
    fn skipped_content_is_rejected() {
        for text in [
            lifecycle("<Prefix><![CDATA[tmp/]]></Prefix>", ""),
            lifecycle("tmp/", ""),
            lifecycle("<And>&#x74;</And>", ""),
            lifecycle("", "<rule/>"),
            "<Retention><mode>COMPLIANCE</mode></Retention>".into(),
            "<CreateBucketConfiguration><Bucket/></CreateBucketConfiguration>".into(),
            "<!DOCTYPE Tagging><Tagging><TagSet/></Tagging>".into(),
        ] {
            assert!(check_fully_parsed(text.as_bytes()).is_err(), "{text}");
        }
    }
}
