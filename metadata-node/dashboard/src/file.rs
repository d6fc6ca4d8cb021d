//! The page of a file: a diagram of its Merkle tree, and the location of each chunk.

use askama::Template;
use wmall_proto::chunk::{ChunkView, PieceState};
use wmall_proto::file::FilePage;
use wmall_proto::ids::to_hex;

use crate::overview::redundancy_grade_icon;
use crate::{Head, render, words};

/// Maximum number of leaves in the diagram. A longer file shows only its first chunks.
const MAX_DIAGRAM_LEAVES: usize = 16;
const DIAGRAM_WIDTH: f64 = 720.0;
const LEVEL_HEIGHT: f64 = 36.0;
const TOP_MARGIN: f64 = 16.0;

/// Input of the file page.
#[derive(Debug, Clone, Copy)]
pub struct FileFacts<'a> {
    /// The file, with one page of its chunk ids.
    pub file: &'a FilePage,
    /// Details of each chunk on this page, in the order of the chunk ids. An entry is `None` if the
    /// chunk's details are unknown.
    pub chunks: &'a [Option<ChunkView>],
}

struct MerkleDiagramNode {
    x: String,
    y: String,
    class: &'static str,
    label: String,
}

struct MerkleDiagramEdge {
    x1: String,
    y1: String,
    x2: String,
    y2: String,
}

struct ChunkRow {
    number: u64,
    id: String,
    length: String,
    grade: &'static str,
    icon: &'static str,
    holders: String,
}

#[derive(Template)]
#[template(path = "file.html")]
struct FilePageTemplate<'a> {
    title: String,
    head: Head<'a>,
    size: String,
    chunk_size: String,
    count: u64,
    root: String,
    created: String,
    height: String,
    nodes: Vec<MerkleDiagramNode>,
    edges: Vec<MerkleDiagramEdge>,
    rows: Vec<ChunkRow>,
    /// Index of the first chunk on the next page.
    next: Option<u64>,
}

/// Renders the page of a file.
pub fn file_page(head: Head<'_>, facts: &FileFacts<'_>) -> String {
    let record = &facts.file.record;
    let count = record.chunk_count();
    let (nodes, edges, height) = lay_out_tree(facts, count);
    let shown = facts.file.first + facts.chunks.len() as u64;

    let rows = facts
        .chunks
        .iter()
        .zip(&facts.file.chunks)
        .zip(facts.file.first..);
    let row = |((view, id), number): ((&Option<ChunkView>, &wmall_proto::ChunkId), u64)| ChunkRow {
        number,
        id: id.to_string(),
        length: view
            .as_ref()
            .map_or_else(String::new, |v| words::bytes(u64::from(v.record.length))),
        grade: view.as_ref().map_or("unknown", |v| v.grade.as_str()),
        icon: view
            .as_ref()
            .map_or("?", |v| redundancy_grade_icon(v.grade)),
        holders: view
            .as_ref()
            .map_or_else(String::new, describe_piece_locations),
    };

    render(&FilePageTemplate {
        title: facts.file.id.to_string(),
        head,
        size: words::bytes(record.size),
        chunk_size: words::bytes(u64::from(record.chunk_size)),
        count,
        root: to_hex(&record.merkle_root),
        created: words::at(record.created_ms),
        height: format!("{height:.0}"),
        nodes,
        edges,
        rows: rows.map(row).collect(),
        next: (shown < count).then_some(shown),
    })
}

fn describe_piece_locations(view: &ChunkView) -> String {
    let piece = |piece: &wmall_proto::chunk::PieceView| {
        let state = match piece.state {
            PieceState::Live => "",
            PieceState::Suspect => " (silent)",
            PieceState::Missing => " (missing)",
        };
        format!("{}{state}", piece.node)
    };
    view.pieces.iter().map(piece).collect::<Vec<_>>().join(", ")
}

/// Lays out the Merkle tree over the first chunks, from the root down. RFC 9162 splits at the largest power
/// of two below the number of leaves.
fn lay_out_tree(
    facts: &FileFacts<'_>,
    count: u64,
) -> (Vec<MerkleDiagramNode>, Vec<MerkleDiagramEdge>, f64) {
    let leaves = facts.chunks.len().min(MAX_DIAGRAM_LEAVES);
    let mut nodes = Vec::new();
    let mut edges = Vec::new();
    if leaves == 0 || facts.file.first > 0 {
        return (nodes, edges, 0.0);
    }

    let step = DIAGRAM_WIDTH / leaves as f64;
    let depth = leaves.next_power_of_two().trailing_zeros() as f64;
    let height = TOP_MARGIN + LEVEL_HEIGHT * depth;

    let place = |range: std::ops::Range<usize>, level: f64, nodes: &mut Vec<MerkleDiagramNode>| {
        let x = step * (range.start + range.end) as f64 / 2.0;
        let y = if range.len() == 1 {
            height
        } else {
            TOP_MARGIN + LEVEL_HEIGHT * level
        };
        let grade = facts.chunks[range.start]
            .as_ref()
            .map(|view| view.grade.as_str());
        let (class, label) = match range.len() {
            1 => (grade.unwrap_or("unknown"), range.start.to_string()),
            _ => ("inner", String::new()),
        };

        nodes.push(MerkleDiagramNode {
            x: format!("{x:.1}"),
            y: format!("{y:.1}"),
            class,
            label,
        });
        (x, y)
    };

    let mut pending = vec![(0..leaves, 0.0, None::<(f64, f64)>)];
    while let Some((range, level, parent)) = pending.pop() {
        let (x, y) = place(range.clone(), level, &mut nodes);
        if let Some((x1, y1)) = parent {
            let text = |value: f64| format!("{value:.1}");
            edges.push(MerkleDiagramEdge {
                x1: text(x1),
                y1: text(y1),
                x2: text(x),
                y2: text(y),
            });
        }

        if range.len() > 1 {
            let left = range.len().next_power_of_two() / 2;
            pending.push((range.start..range.start + left, level + 1.0, Some((x, y))));
            pending.push((range.start + left..range.end, level + 1.0, Some((x, y))));
        }
    }

    // If the file has more chunks than are drawn, this node is not the real root.
    if count > leaves as u64
        && let Some(root) = nodes.first_mut()
    {
        root.label = "…".into();
    }

    (nodes, edges, height + 24.0)
}
