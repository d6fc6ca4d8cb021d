//! Checks the descriptions and images that a catalogue names, and stores them.

use std::collections::BTreeMap;
use std::io::Read;
use std::path::{Component, Path, PathBuf};

use futures_util::{StreamExt, TryStreamExt, stream};
use wmall_chain_runtime::mall::FileHash;
use wmall_client::{Client, PutOptions};
use wmall_proto::{BucketName, FileId};

use super::file::{BAD_ROW_HINT, CatalogueRow};
use super::plan::MediaIds;
use crate::error::{TillError, invalid_line_error, quoted_excerpt};
use crate::language::tr;

/// Maximum size of a product's description.
pub const MAX_DESCRIPTION_BYTES: u64 = 64 << 10;
/// Maximum size of a product's image.
pub const MAX_IMAGE_BYTES: u64 = 2 << 20;
const CONCURRENT_UPLOADS: usize = 16;

/// Returns the media type of an image in a format that cannot run scripts.
pub fn image_type(bytes: &[u8]) -> Option<&'static str> {
    match bytes {
        [0x89, b'P', b'N', b'G', ..] => Some("image/png"),
        [0xff, 0xd8, 0xff, ..] => Some("image/jpeg"),
        [b'G', b'I', b'F', b'8', ..] => Some("image/gif"),
        [
            b'R',
            b'I',
            b'F',
            b'F',
            _,
            _,
            _,
            _,
            b'W',
            b'E',
            b'B',
            b'P',
            ..,
        ] => Some("image/webp"),
        _ => None,
    }
}

/// A cell that is a CID, a description, or the path of an image.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct MediaCell<'a> {
    is_image: bool,
    text: &'a String,
}

impl MediaCell<'_> {
    fn id(self) -> Option<FileHash> {
        self.text.parse().ok().map(|FileId(id)| FileHash(id))
    }

    /// Returns the bytes of the description or the image. Only images below `directory` are read,
    /// so a supplier's catalogue cannot publish other files from this machine.
    fn read_content(self, line: u64, directory: Option<&Path>) -> Result<Vec<u8>, TillError> {
        let bad = |why: &str| {
            invalid_line_error(
                line,
                tr!(
                    "the image {} {}",
                    quoted_excerpt(self.text),
                    crate::language::translate(why)
                ),
                BAD_ROW_HINT,
            )
        };

        if !self.is_image {
            let fits = self.text.len() as u64 <= MAX_DESCRIPTION_BYTES;
            return fits.then(|| self.text.clone().into()).ok_or_else(|| {
                invalid_line_error(line, "the description has more than 64 KiB", BAD_ROW_HINT)
            });
        }

        let directory =
            directory.ok_or_else(|| bad("is not a CID; `wmall mall import` can upload files"))?;
        let relative = PathBuf::from(self.text.replace('\\', "/"));
        let is_below = relative
            .components()
            .all(|part| matches!(part, Component::Normal(_) | Component::CurDir));
        let path = directory.join(relative);
        if !is_below {
            return Err(bad("needs a relative path below the catalogue's directory"));
        }
        if !path.is_file() {
            return Err(bad(
                "does not exist in the catalogue's directory, and is not a CID",
            ));
        }

        let mut bytes = Vec::new();
        let read = std::fs::File::open(path)
            .and_then(|file| file.take(MAX_IMAGE_BYTES + 1).read_to_end(&mut bytes));
        let is_small =
            read.map_err(|why| bad(&tr!("cannot be read: {}", why)))? as u64 <= MAX_IMAGE_BYTES;
        image_type(&bytes)
            .filter(|_| is_small)
            .map(|_| bytes)
            .ok_or_else(|| bad("is not a PNG, JPEG, GIF or WebP file of at most 2 MiB"))
    }
}

/// Returns each distinct description or image cell, with the first line on which it appears.
fn distinct_media_cells(rows: &[(u64, CatalogueRow)]) -> BTreeMap<MediaCell<'_>, u64> {
    let mut all = BTreeMap::new();
    for (line, row) in rows.iter().rev() {
        let description = row
            .description
            .iter()
            .filter(|text| !text.is_empty())
            .map(|text| MediaCell {
                is_image: false,
                text,
            });
        let images = row.images.iter().flatten().map(|text| MediaCell {
            is_image: true,
            text,
        });
        all.extend(description.chain(images).map(|cell| (cell, *line)));
    }
    all
}

/// Checks all descriptions and images. Returns whether any must be stored.
pub(super) fn check_and_needs_upload(
    rows: &[(u64, CatalogueRow)],
    directory: Option<&Path>,
) -> Result<bool, TillError> {
    let mut new = distinct_media_cells(rows)
        .into_iter()
        .filter(|(cell, _)| cell.id().is_none());
    new.try_fold(false, |_, (cell, line)| {
        cell.read_content(line, directory).map(|_| true)
    })
}

async fn upload_cell(
    target: Option<&(Client, BucketName)>,
    directory: Option<&Path>,
    cell: MediaCell<'_>,
    line: u64,
) -> Result<FileHash, TillError> {
    if let Some(id) = cell.id() {
        return Ok(id);
    }

    let hint = "name a bucket of the store for descriptions and images with --bucket";
    let (client, bucket) = target.ok_or_else(|| {
        invalid_line_error(line, "a description or an image must be stored", hint)
    })?;

    let bytes = cell.read_content(line, directory)?;
    store_product_file(client, bucket, &bytes)
        .await
        .map_err(|source| TillError::Store { line, source })
}

/// Stores a product's description or image. Internal and unstable.
#[doc(hidden)]
pub async fn store_product_file(
    client: &Client,
    bucket: &BucketName,
    mut bytes: &[u8],
) -> Result<FileHash, wmall_client::ClientError> {
    // The name is derived from the content, so a new version does not replace a file that the
    // ledger still refers to.
    let name = format!("products/{}", blake3::hash(bytes)).parse().ok();
    let options = PutOptions {
        object: name.map(|name| (bucket.clone(), name)),
        ..PutOptions::default()
    };

    Ok(FileHash(client.put(&mut bytes, &options).await?.id.0))
}

/// Stores the descriptions and images that are not CIDs already, and returns the id of every
/// description and image.
pub(super) async fn upload_media(
    rows: &[(u64, CatalogueRow)],
    target: Option<&(Client, BucketName)>,
    directory: Option<&Path>,
) -> Result<MediaIds, TillError> {
    let cells = distinct_media_cells(rows);
    let mut files = MediaIds::default();
    let uploads = Vec::from_iter(
        cells
            .iter()
            .map(|(cell, line)| Box::pin(upload_cell(target, directory, *cell, *line))),
    );
    let ids: Vec<_> = stream::iter(uploads)
        .buffered(CONCURRENT_UPLOADS)
        .try_collect()
        .await?;

    for (MediaCell { is_image, text }, id) in cells.into_keys().zip(ids) {
        (if is_image {
            &mut files.images
        } else {
            &mut files.descriptions
        })
        .insert(text.clone(), id);
    }
    Ok(files)
}
