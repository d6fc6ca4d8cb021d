//! A block, its transactions, and its place in the store.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::{StreamExt, stream};
use wmall_archive::{ArchiveName, Kind, long_bucket, short_bucket};
use wmall_chain_api::{BlockView, ChainApiClient};
use wmall_chain_runtime::Sight;
use wmall_client::{Client, Source};
use wmall_ledger::{FinalReceipt, Receipt, Transaction, TransactionId, decode, read_batch};
use wmall_pages::{Block, Cell, Document};
use wmall_proto::chunk::PieceState;
use wmall_rbft::{ChainId, Sequence};

use super::path::paginate;
use crate::cells::{self, badge, count_cell};
use crate::error::Result;
use crate::http::Params;
use crate::language::tr;
use crate::names::{format_with_separators, shorten_id};
use crate::site::Visit;
use crate::words;

/// A block's page shows which disks store the block's archive file. It does so for at most this
/// many chunks of that file.
const MAX_LISTED_CHUNKS: usize = 64;
/// Number of transactions up to which a page fetches the whole block. Fetching a larger block over
/// a slow link could make the page time out.
const MAX_TRANSACTIONS_FOR_FULL_FETCH: usize = 2_000;
const STORE_TIMEOUT: Duration = Duration::from_secs(5);

type BlockContents = BTreeMap<TransactionId, (Receipt, Option<Transaction>)>;
type BoxError = Box<dyn std::error::Error + Send + Sync>;

pub(super) fn finality_badge(is_final: bool) -> Cell {
    if is_final {
        badge("final", "stable")
    } else {
        badge("ordered", "warning")
    }
}

/// Finds the archive file that contains the block at `height`, and describes that file and its
/// disks. The file is either a complete segment, or a tail with the blocks after the last complete
/// segment.
async fn locate_in_archive(
    store: &Client,
    chain: &ChainId,
    height: Sequence,
) -> std::result::Result<Vec<Block>, BoxError> {
    for (kind, bucket) in [
        (Kind::Segment, long_bucket(chain)?),
        (Kind::Tail, short_bucket(chain)?),
    ] {
        let after = Some(ArchiveName::before(kind, height)?);
        let (objects, _) = store
            .list(bucket.clone(), kind.prefix().into(), after, 16)
            .await?;
        let mut names = objects
            .iter()
            .filter_map(|object| Some((object.name.as_str().parse::<ArchiveName>().ok()?, object)));
        let Some((name, object)) =
            names.find(|(name, object)| name.first <= height && name.file == object.record.file)
        else {
            continue;
        };

        let (manifest, pool) = store
            .manifest(&Source::Object(bucket.clone(), object.name.clone()))
            .await?;
        let grade = store
            .file_grades(name.file, manifest.chunks().len() as u64)
            .await?
            .now
            .worst()
            .as_str();

        let mut disks = BTreeMap::<_, [u64; 2]>::new();
        for chunk in manifest.chunks().iter().take(MAX_LISTED_CHUNKS) {
            for piece in store
                .chunk(*chunk)
                .await?
                .into_iter()
                .filter(|view| view.pool == pool)
                .flat_map(|view| view.pieces)
            {
                disks.entry((piece.node, piece.disk)).or_default()
                    [usize::from(piece.state != PieceState::Live)] += 1;
            }
        }

        let kind = if kind == Kind::Segment {
            "sealed"
        } else {
            "tail"
        };
        let facts = vec![
            ("redundancy", badge(grade, grade)),
            (
                "segment",
                Cell::text(tr!("{}, blocks {} to {}", kind, name.first, name.last)),
            ),
            ("bucket", cells::id_cell(bucket)),
            ("cid", cells::id_cell(name.file)),
            ("chunks", count_cell(manifest.chunks().len() as u64)),
        ];
        let rows = disks.into_iter().map(|((node, disk), [live, other])| {
            [
                Cell::text(node),
                Cell::text(disk),
                count_cell(live),
                count_cell(other),
            ]
        });
        let table = Block::table(
            ("disks", ""),
            ["node", "disk", "live_pieces", "unavailable_pieces"],
            rows,
        );
        let limit = (manifest.chunks().len() > MAX_LISTED_CHUNKS).then(|| {
            Block::text(tr!(
                "The table covers the first {} chunks.",
                MAX_LISTED_CHUNKS
            ))
        });
        return Ok([Block::Facts(facts), table]
            .into_iter()
            .chain(limit)
            .collect());
    }

    Ok(vec![Block::text(
        "The validators have not archived this block yet.",
    )])
}

/// Describes where the store keeps a block, or explains why the location is unknown.
async fn describe_archive_location(visit: &Visit<'_>, height: u64) -> Vec<Block> {
    let genesis = visit.site.chain.genesis();
    match &visit.site.store {
        _ if genesis.archive.is_none() => {
            vec![Block::text(
                "This chain has no archive: its blocks stay on the validators.",
            )]
        }
        None => vec![Block::text(
            "The configuration has no identity for the store, so the block's disks are not known here.",
        )],
        Some(store) => {
            match tokio::time::timeout(
                STORE_TIMEOUT,
                locate_in_archive(store, &genesis.id(), Sequence(height)),
            )
            .await
            {
                Ok(Ok(blocks)) => blocks,
                Ok(Err(why)) => vec![Block::Notice(tr!(
                    "The store cannot locate the block: {}.",
                    why
                ))],
                Err(_) => vec![Block::Notice("The store does not respond.".into())],
            }
        }
    }
}

/// Returns a final block's receipts with their transactions. Returns `None` if the block cannot be
/// fetched, as when the RPC token has a restricted role.
async fn fetch_block_contents(visit: &Visit<'_>, height: u64) -> Option<BlockContents> {
    let block = decode::<wmall_archive::FinalBlock>(&visit.rpc.block_proof(height).await.ok()?.0)
        .ok()?
        .block;
    let all = block
        .batches
        .iter()
        .flat_map(|batch| read_batch(&batch.payload).unwrap_or_default());
    let mut all =
        BTreeMap::from_iter(all.map(|transaction| (transaction.unsigned.id(), transaction)));

    Some(
        block
            .receipts
            .into_iter()
            .map(|receipt| (receipt.id, (receipt.clone(), all.remove(&receipt.id))))
            .collect(),
    )
}

/// Like [`fetch_block_contents`], for the given transactions only. Returns `None` if the validator has pruned
/// any of them from its index.
async fn fetch_transactions_by_id(
    visit: &Visit<'_>,
    ids: &[TransactionId],
) -> Option<BlockContents> {
    let fetch = |id: TransactionId| async move {
        let view = visit.rpc.transaction(id.into()).await.ok()?;
        let receipt = decode::<FinalReceipt>(&view.proof?.0).ok()?.receipt;
        Some((
            id,
            (
                receipt,
                view.transaction.and_then(|bytes| decode(&bytes.0).ok()),
            ),
        ))
    };

    let found: Vec<_> = stream::iter(ids.to_vec())
        .map(fetch)
        .buffered(8)
        .collect()
        .await;
    found.into_iter().collect()
}

/// Returns the id and the summary of some transactions of a block, as far as the caller may see them.
pub(super) async fn transaction_summary_rows(
    visit: &Visit<'_>,
    block: &BlockView,
    ids: Vec<TransactionId>,
) -> Vec<[Cell; 2]> {
    let height = block.height;
    let contents = match block.transactions.len() {
        _ if ids.is_empty() => None,
        ..=MAX_TRANSACTIONS_FOR_FULL_FETCH => fetch_block_contents(visit, height).await,
        _ => match fetch_transactions_by_id(visit, &ids).await {
            None => fetch_block_contents(visit, height).await,
            found => found,
        },
    };

    let rows = ids.into_iter().map(|id| {
        let Some((receipt, transaction)) = contents.as_ref().and_then(|all| all.get(&id)) else {
            return [cells::transaction_cell(id), cells::empty_cell()];
        };

        let unsigned = transaction
            .as_ref()
            .map(|transaction| &transaction.unsigned);
        let text = match (visit.viewer.sight(unsigned, Some(receipt)), unsigned) {
            (Sight::Nothing, _) => {
                return [
                    Cell::new(shorten_id(&id.to_string()), id.to_string()).class("id"),
                    Cell::new(tr!("Private"), serde_json::Value::Null),
                ];
            }
            (Sight::OwnPart, _) => {
                words::describe_effects(&visit.names, &visit.viewer.own_part(receipt))
            }
            (Sight::Whole, None) => words::describe_effects(&visit.names, receipt),
            (Sight::Whole, Some(unsigned)) => {
                words::describe_action(&visit.names, &unsigned.body, Some(receipt))
            }
        };
        [cells::transaction_cell(id), cells::user_text_cell(text)]
    });
    rows.collect()
}

pub(super) async fn block_page(visit: &Visit<'_>, height: u64, query: &Params) -> Result<Document> {
    let block = visit.rpc.block(Some(height)).await?;
    let path = format!("/blocks/{height}");

    let (ids, links) = paginate(
        block.transactions.iter().map(|id| TransactionId(id.0)),
        &path,
        query,
    )?;
    let rows = transaction_summary_rows(visit, &block, ids).await;
    let table = Block::table(
        ("transactions", "This block has no transactions."),
        ["id", "summary"],
        rows,
    );

    let facts = vec![
        ("height", count_cell(height)),
        ("stage", finality_badge(block.is_final)),
        ("time", cells::time_cell(block.time_ms)),
        ("epoch", count_cell(block.epoch)),
        ("hash", cells::id_cell(block.hash)),
        ("parent", cells::id_cell(block.parent)),
        (
            "transaction_count",
            count_cell(block.transactions.len() as u64),
        ),
    ];
    let related = [
        (height > 1).then(|| ("previous_block", format!("/blocks/{}", height - 1))),
        (height < visit.status.height).then(|| ("next_block", format!("/blocks/{}", height + 1))),
        block
            .is_final
            .then(|| ("proof_file", format!("{path}/proof"))),
    ];

    Ok(
        Document::new(tr!("Block {}", format_with_separators(height, 0)))
            .section(
                "",
                [
                    Block::Facts(facts),
                    Block::Links(related.into_iter().flatten().collect()),
                ],
            )
            .section("Transactions", [table, links])
            .section(
                "Place in the store",
                describe_archive_location(visit, height).await,
            ),
    )
}
