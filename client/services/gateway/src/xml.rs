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
pub(crate) struct ExtraXmlChildren(pub(crate) String);

pub(crate) fn append_extra_children(response: &mut http::Response<Body>) {
    if let Some(ExtraXmlChildren(children)) = response.extensions_mut().remove()
        && let Some(xml) = response.body().bytes()
        && let Some(end) = xml.iter().rposition(|byte| *byte == b'<')
    {
        *response.body_mut() = [&xml[..end], children.as_bytes(), &xml[end..]]
            .concat()
            .into();
    }
}

pub(crate) fn serialize_to_string(
    content: impl FnOnce(&mut Serializer<&mut Vec<u8>>) -> SerResult,
) -> S3Result<String> {
    let mut bytes = Vec::new();
    content(&mut Serializer::new(&mut bytes)).map_err(|error| s3_error!(error, InternalError))?;
    String::from_utf8(bytes).map_err(|error| s3_error!(error, InternalError))
}

pub(crate) fn parse_document<T: for<'xml> Deserialize<'xml>>(text: &str) -> S3Result<T> {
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
            for_each_path(&parse_and_reserialize(path, text)?, |known| {
                understood.insert(known.to_string());
                Ok(())
            })?;
        }
        if understood.contains(path) {
            return Ok(());
        }

        Err(match path.strip_suffix(TEXT_NODE_NAME) {
            Some(parent) => s3_error!(MalformedXML, "{parent} takes elements, not text"),
            None => crate::error::custom_s3_error(
                "UnsupportedArgument",
                http::StatusCode::BAD_REQUEST,
                format!("the element {path} is not supported in this request"),
            ),
        })
    })
}

/// Parses a document as the `s3s` type for its `root` element, and serialises it again.
fn parse_and_reserialize(root: &str, text: &str) -> S3Result<String> {
    fn parse_and_reserialize_as<T: Serialize + for<'xml> Deserialize<'xml>>(
        text: &str,
    ) -> S3Result<String> {
        let document = parse_document::<T>(text)?;
        serialize_to_string(|out| document.serialize(out))
    }

    match root {
        "/AccessControlPolicy" => parse_and_reserialize_as::<dto::AccessControlPolicy>(text),
        "/CompleteMultipartUpload" => {
            parse_and_reserialize_as::<dto::CompletedMultipartUpload>(text)
        }
        "/CORSConfiguration" => parse_and_reserialize_as::<dto::CORSConfiguration>(text),
        "/CreateBucketConfiguration" => {
            let supported = dto::CreateBucketConfiguration {
                bucket: None,
                location: None,
                tags: None,
                ..parse_document(text)?
            };
            serialize_to_string(|out| supported.serialize(out))
        }
        "/Delete" => parse_and_reserialize_as::<dto::Delete>(text),
        "/LegalHold" => parse_and_reserialize_as::<dto::ObjectLockLegalHold>(text),
        "/LifecycleConfiguration" => {
            parse_and_reserialize_as::<dto::BucketLifecycleConfiguration>(text)
        }
        "/ObjectLockConfiguration" => {
            parse_and_reserialize_as::<dto::ObjectLockConfiguration>(text)
        }
        "/PublicAccessBlockConfiguration" => {
            parse_and_reserialize_as::<dto::PublicAccessBlockConfiguration>(text)
        }
        "/Retention" => parse_and_reserialize_as::<dto::ObjectLockRetention>(text),
        "/Tagging" => parse_and_reserialize_as::<dto::Tagging>(text),
        "/VersioningConfiguration" => {
            parse_and_reserialize_as::<dto::VersioningConfiguration>(text)
        }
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
                path = format!("{path}/{}", element.name().as_ref());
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

    fn lifecycle_xml(filter: &str, after_rule: &str) -> String {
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
            let text = format!(
                "\u{feff}<?xml version='1.0'?>\n{}\n",
                lifecycle_xml(filter, "")
            );
            check_fully_parsed(text.as_bytes()).unwrap();
        }
    }

    #[test]
    fn skipped_content_is_rejected() {
        for text in [
            lifecycle_xml("<Prefix><![CDATA[tmp/]]></Prefix>", ""),
            lifecycle_xml("tmp/", ""),
            lifecycle_xml("<And>&#x74;</And>", ""),
            lifecycle_xml("", "<rule/>"),
            "<Retention><mode>COMPLIANCE</mode></Retention>".into(),
            "<CreateBucketConfiguration><Bucket/></CreateBucketConfiguration>".into(),
            "<!DOCTYPE Tagging><Tagging><TagSet/></Tagging>".into(),
        ] {
            assert!(check_fully_parsed(text.as_bytes()).is_err(), "{text}");
        }
    }
}
