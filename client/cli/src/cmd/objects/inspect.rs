//! `wmall file` and `wmall chunk`: show how a file or a chunk is stored.

use clap::Subcommand;
use schemars::JsonSchema;
use serde::Serialize;
use wmall_client_store::Source;
use wmall_proto::chunk::{ChunkView, PieceState};
use wmall_proto::grade::GradesView;
use wmall_proto::{ChunkId, FileId};

use crate::cmd::context::Context;
use crate::cmd::parse::{parse_chunk_id, parse_source};
use crate::cmd::render::format_grades_view;
use crate::exit::Failure;
use crate::output::{format_bytes, format_table};

#[derive(Debug, Subcommand)]
pub(crate) enum FileCommand {
    /// Show a file's size, pool, redundancy and chunks.
    Show {
        /// File to show: its content id (CID), or BUCKET/NAME.
        #[arg(value_parser = parse_source)]
        source: Source,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum ChunkCommand {
    /// Show which disks store a chunk's replicas or shards.
    Show {
        /// Content id (CID) of the chunk, as shown by `wmall file show`.
        #[arg(value_parser = parse_chunk_id)]
        cid: ChunkId,
    },
}

/// A file, as `file show` prints it.
#[derive(Serialize, JsonSchema)]
pub(crate) struct FileView {
    cid: FileId,
    size: u64,
    chunk_size: u32,
    merkle_root: String,
    pool: String,
    grades: GradesView,
    chunks: Vec<ChunkId>,
}

pub(crate) async fn run_file_command(
    context: &Context,
    command: FileCommand,
) -> Result<(), Failure> {
    let FileCommand::Show { source } = command;
    let store = context.connect().await?;
    let (manifest, pool) = store.manifest(&source).await?;
    let topology = store.topology();
    let grades = store
        .file_grades(manifest.id(), manifest.chunks().len() as u64)
        .await?;
    store.close().await;

    let view = FileView {
        grades,
        cid: manifest.id(),
        size: manifest.size(),
        chunk_size: manifest.chunk_size(),
        merkle_root: wmall_proto::ids::to_hex(manifest.root()),
        pool: topology
            .pools
            .get(&pool)
            .map_or_else(String::new, |t| t.pool.name.to_string()),
        chunks: manifest.chunks().to_vec(),
    };

    context.format.print(&view, |v| {
        let rows = v.chunks.iter().enumerate().map(|(i, c)| vec![i.to_string(), c.to_string()]);
        format!(
            "cid          {}\nsize         {} ({})\nchunk size   {}\nmerkle root  {}\npool         {}\n{}\n\n{}",
            v.cid,
            v.size,
            format_bytes(v.size),
            format_bytes(u64::from(v.chunk_size)),
            v.merkle_root,
            v.pool,
            format_grades_view(&v.grades),
            format_table(&["chunk", "cid"], rows)
        )
    })
}

pub(crate) async fn run_chunk_command(
    context: &Context,
    command: ChunkCommand,
) -> Result<(), Failure> {
    let ChunkCommand::Show { cid } = command;
    let store = context.connect().await?;
    let views = store.chunk(cid).await?;
    store.close().await;
    context.format.print(&views, |views| {
        views
            .iter()
            .map(describe_chunk)
            .collect::<Vec<_>>()
            .join("\n\n")
    })
}

fn describe_chunk(view: &ChunkView) -> String {
    let state = |s: PieceState| match s {
        PieceState::Live => "live",
        PieceState::Suspect => "suspect",
        PieceState::Missing => "missing",
    };
    let rows = view.pieces.iter().map(|p| {
        vec![
            p.slot.to_string(),
            p.node.to_string(),
            p.disk.to_string(),
            state(p.state).to_string(),
        ]
    });

    format!(
        "cid         {}\nlength      {}\nreferences  {}\npool        {}\ngrade       {}\n\n{}",
        view.id,
        view.record.length,
        view.record.references,
        view.pool.0,
        view.grade.as_str(),
        format_table(&["slot", "node", "disk", "state"], rows)
    )
}
