//! The app's files, compressed once. `make app` builds them, and they are checked in so that Cargo needs no Node.js.

use std::io::Read;
use std::sync::LazyLock;

use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Redirect, Response};

use crate::http::Request;

pub(super) fn compress(plain: &[u8]) -> Option<Vec<u8>> {
    let mut gzip = Vec::new();
    let mut encoder = flate2::read::GzEncoder::new(plain, flate2::Compression::best());

    encoder.read_to_end(&mut gzip).ok().map(|_| gzip)
}

pub(super) fn accepts_gzip(request: &Request) -> bool {
    request.header(header::ACCEPT_ENCODING).contains("gzip")
}

struct AppFile {
    path: &'static str,
    kind: &'static str,
    plain: &'static [u8],
    gzip: Option<Vec<u8>>,
    tag: String,
}

impl AppFile {
    fn new(path: &'static str, content_type: &'static str, plain: &'static [u8]) -> Self {
        Self {
            path,
            kind: content_type,
            plain,
            gzip: compress(plain),
            tag: format!("W/\"{}\"", blake3::hash(plain)),
        }
    }
}

macro_rules! files {
    ($($path:literal => $file:literal, $kind:literal;)*) => {
        vec![$(AppFile::new($path, $kind, include_bytes!(concat!("../../assets/app/", $file)))),*]
    };
}

static FILES: LazyLock<Vec<AppFile>> = LazyLock::new(|| {
    files! {
        "" => "wallet.html", "text/html; charset=utf-8";
        "till" => "till.html", "text/html; charset=utf-8";
        "owner" => "owner.html", "text/html; charset=utf-8";
        "owner.js" => "owner.js", "text/javascript; charset=utf-8";
        "owner.json" => "owner.json", "application/manifest+json";
        "till.js" => "till.js", "text/javascript; charset=utf-8";
        "main.js" => "main.js", "text/javascript; charset=utf-8";
        "worker.js" => "worker.js", "text/javascript";
        "style.css" => "style.css", "text/css";
        "wallet.json" => "wallet.json", "application/manifest+json";
        "till.json" => "till.json", "application/manifest+json";
        "icon.png" => "icon.png", "image/png";
        "licences.txt" => "licences.txt", "text/plain; charset=utf-8";
    }
});

pub(super) fn serve_static_file(request: &Request, path: &str) -> Option<Response> {
    let file = FILES
        .iter()
        .find(|file| file.path == path && !request.is_post)?;

    let headers = [
        (header::CONTENT_TYPE, file.kind),
        (header::ETAG, &file.tag),
        (header::CACHE_CONTROL, "no-cache"),
        (header::VARY, "accept-encoding"),
    ];
    let canonical = format!("/app/{path}");

    Some(
        match file.gzip.as_deref().filter(|_| accepts_gzip(request)) {
            _ if request.path != canonical => Redirect::to(&canonical).into_response(),
            _ if request.header(header::IF_NONE_MATCH) == file.tag => {
                (StatusCode::NOT_MODIFIED, headers).into_response()
            }
            Some(gzip) => (headers, [(header::CONTENT_ENCODING, "gzip")], gzip).into_response(),
            None => (headers, file.plain).into_response(),
        },
    )
}
