//! Chooses the language of a request: by the reader's cookie, or else by the browser's preference.

use axum::extract::{Path, Request};
use axum::http::{HeaderMap, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Redirect, Response};
use wmall_insight::language::{Language, prefers_chinese};

const LANGUAGE_COOKIE_NAME: &str = "wmall_language";

pub(super) fn cookie_value<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    let lines = headers
        .get_all(header::COOKIE)
        .iter()
        .filter_map(|value| value.to_str().ok());
    let mut pairs = lines
        .flat_map(|line| line.split(';'))
        .filter_map(|pair| pair.trim().split_once('='));
    pairs.find(|(key, _)| *key == name).map(|(_, value)| value)
}

pub(super) fn from_headers(headers: &HeaderMap) -> Language {
    let preferred = || headers.get(header::ACCEPT_LANGUAGE)?.to_str().ok();
    match cookie_value(headers, LANGUAGE_COOKIE_NAME)
        .or_else(preferred)
        .is_some_and(prefers_chinese)
    {
        true => Language::Chinese,
        false => Language::English,
    }
}

/// Runs a future with `language` selected. The language is thread-local, so it is set again for
/// each poll.
pub(super) async fn with_language<T>(language: Language, future: impl Future<Output = T>) -> T {
    let mut future = std::pin::pin!(future);
    std::future::poll_fn(|context| language.apply(|| future.as_mut().poll(context))).await
}

pub(super) async fn middleware(request: Request, next: Next) -> Response {
    with_language(from_headers(request.headers()), next.run(request)).await
}

/// Stores the chosen language in a cookie, and redirects to the overview.
pub(super) async fn set_language_cookie(Path(tag): Path<String>) -> Response {
    let tag = if prefers_chinese(&tag) { "zh" } else { "en" };
    let cookie =
        format!("{LANGUAGE_COOKIE_NAME}={tag}; Path=/; HttpOnly; SameSite=Lax; Max-Age=31536000");
    ([(header::SET_COOKIE, cookie)], Redirect::to("/")).into_response()
}
