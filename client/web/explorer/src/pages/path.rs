//! Reads the segments of a page's path, and pages through lists.

use std::str::FromStr;

use wmall_pages::Block;

use crate::error::{Result, not_found};
use crate::http::Params;
use crate::language::tr;

/// Number of rows on a page of a list.
pub(super) const ROWS_PER_PAGE: usize = 25;

pub(crate) fn parse_path_segment<T: FromStr<Err: ToString>>(segment: &str) -> Result<T> {
    segment
        .parse()
        .map_err(|why: T::Err| not_found(tr!("this link is invalid: {}", why.to_string())))
}

/// Returns the items that the parameter `skip` selects, and the links to the neighbouring pages.
pub(super) fn paginate<T>(
    items: impl ExactSizeIterator<Item = T>,
    path: &str,
    query: &Params,
) -> Result<(Vec<T>, Block)> {
    let skip: usize = query.parse_optional("skip")?.unwrap_or(0);
    let count = items.len();
    let link = |key, skip: usize| (key, query.url(path, &[("skip", &skip.to_string())]));
    let previous = (skip > 0).then(|| link("previous", skip.saturating_sub(ROWS_PER_PAGE)));
    let next =
        (skip.saturating_add(ROWS_PER_PAGE) < count).then(|| link("next", skip + ROWS_PER_PAGE));
    Ok((
        items.skip(skip).take(ROWS_PER_PAGE).collect(),
        Block::Links(previous.into_iter().chain(next).collect()),
    ))
}
