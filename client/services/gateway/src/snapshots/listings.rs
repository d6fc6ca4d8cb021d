//! The lists of a snapshot's files: an index page, `SHA256SUMS`, and an input file for aria2.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::{StreamExt, stream};
use s3s::{Body, S3Response, S3Result};
use wmall_proto::ids::to_hex;
use wmall_snapshot::Entry;

use super::reader::SnapshotReader;
use crate::attributes::append_header;
use crate::content::body_from_stream;
use crate::index::{HTML_FOOTER, HTML_HEADER, html_link_for_name};
use crate::presign::encode_path;

/// The files are below this path of a snapshot's URL.
pub(super) const FILES: &str = "files/";

#[derive(Clone)]
pub(super) enum Listing {
    Index,
    Checksums,
    /// With the URL of the snapshot.
    Aria2(String),
}

impl Listing {
    pub(super) fn named(resource: &str, snapshot_url: String) -> Option<Self> {
        match resource {
            "" => Some(Self::Index),
            "SHA256SUMS" => Some(Self::Checksums),
            "aria2.txt" => Some(Self::Aria2(snapshot_url)),
            _ => None,
        }
    }

    /// The format allows no control character in a path, so no path can add a line.
    fn lines(&self, entry: &Entry) -> Option<String> {
        let path = &entry.path;
        let sha256 = to_hex(&entry.content()?.sha256);
        match self {
            Self::Index => html_link_for_name(&format!("{FILES}{path}")),
            // `sha256sum` would read the path `-` from stdin.
            Self::Checksums => Some(format!("{sha256}  ./{path}\n")),
            Self::Aria2(url) => {
                let url = format!("{url}{FILES}{}", encode_path(path));
                Some(format!(
                    "{url}\n  out={path}\n  checksum=sha-256={sha256}\n"
                ))
            }
        }
    }

    pub(super) fn respond(self, reader: Arc<SnapshotReader>) -> S3Response<Body> {
        let (content_type, header, footer) = match self {
            Self::Index => ("text/html", index_header(&reader), HTML_FOOTER),
            Self::Checksums | Self::Aria2(_) => ("text/plain", String::new(), ""),
        };

        let pages = stream::iter(0..reader.root.pages.len()).then(move |number| {
            let reader = reader.clone();
            let listing = self.clone();
            async move {
                let (entries, _memory) = reader.page(&reader.root.pages[number]).await?;
                Ok(entries
                    .iter()
                    .filter_map(|entry| listing.lines(entry))
                    .collect())
            }
        });
        let parts = stream::iter([Ok(header)])
            .chain(pages)
            .chain(stream::iter([Ok(footer.into())]));

        let body = body_from_stream(parts.map(|text: S3Result<String>| text.map(Bytes::from)));
        let mut response = S3Response::new(body);
        let content_type = format!("{content_type}; charset=utf-8");
        append_header(&mut response.headers, "content-type", content_type);
        response
    }
}

fn index_header(reader: &SnapshotReader) -> String {
    let SnapshotReader { cid, root, .. } = reader;
    let links = ["snapshot.tar", "SHA256SUMS", "aria2.txt"].map(html_link_for_name);
    let links = String::from_iter(links.into_iter().flatten());
    let files = root.files();
    let bytes = root.bytes();
    format!("{HTML_HEADER}Snapshot {cid}: {files} files, {bytes} bytes\n\n{links}\n")
}
