//! Pairs the entries of two listings by name.
//!
//! An entry that is out of order appears to be missing on the other side, so callers confirm that with a lookup.

use futures_util::stream::{self, BoxStream};
use futures_util::{Stream, StreamExt, TryStreamExt};

use crate::object::{Listed, Result};

pub(crate) enum Entry {
    /// An object of the source, and its version in the destination.
    Source(Listed, Option<String>),
    /// The name of an object that only the destination lists.
    Surplus(String),
}

pub(crate) fn paired(
    listings: [BoxStream<'_, Result<Listed>>; 2],
) -> impl Stream<Item = Result<Entry>> {
    stream::try_unfold(
        listings.map(|listing| (listing.fuse(), None::<Listed>)),
        |mut sides| async {
            for (listing, head) in &mut sides {
                if head.is_none() {
                    *head = listing.try_next().await?;
                }
            }
            let [(_, source), (_, copy)] = &mut sides;
            let entry = match source
                .take_if(|source| copy.as_ref().is_none_or(|copy| source.name <= copy.name))
            {
                Some(source) => {
                    let version = copy
                        .take_if(|copy| copy.name == source.name)
                        .map(|copy| copy.version);
                    Some(Entry::Source(source, version))
                }
                None => copy.take().map(|copy| Entry::Surplus(copy.name)),
            };
            Ok(entry.map(|entry| (entry, sides)))
        },
    )
}
