//! Pairs the entries of two listings by name.
//!
//! An entry that is out of order appears to be missing on the other side, so callers confirm that with a lookup.

use futures_util::stream::{self, BoxStream};
use futures_util::{Stream, StreamExt, TryStreamExt};

use crate::object::{ListingEntry, Result};

/// A name's entries in the two listings. At least one is set.
pub(crate) type ListingEntryPair = (Option<ListingEntry>, Option<ListingEntry>);

pub(crate) fn pair_by_name(
    listings: [BoxStream<'_, Result<ListingEntry>>; 2],
) -> impl Stream<Item = Result<ListingEntryPair>> {
    stream::try_unfold(
        listings.map(|listing| (listing.fuse(), None::<ListingEntry>)),
        |mut sides| async {
            for (listing, head) in &mut sides {
                if head.is_none() {
                    *head = listing.try_next().await?;
                }
            }

            let [(_, left), (_, right)] = &mut sides;
            let left =
                left.take_if(|left| right.as_ref().is_none_or(|right| left.name <= right.name));
            let right =
                right.take_if(|right| left.as_ref().is_none_or(|left| left.name == right.name));
            Ok((left.is_some() || right.is_some()).then_some(((left, right), sides)))
        },
    )
}
