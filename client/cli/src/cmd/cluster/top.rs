//! `wmall top`: shows the cluster status in the terminal and refreshes it every second. It uses the same data
//! as the dashboard.

use std::io::IsTerminal;
use std::pin::pin;
use std::time::{Duration, Instant};

use ratatui::Frame;
use ratatui::crossterm::event::{self, Event, KeyCode, KeyModifiers};
use ratatui::layout::{Constraint, Layout};
use ratatui::style::{Color, Modifier, Style, Stylize};
use ratatui::text::{Line, Span};
use ratatui::widgets::{Block, Gauge, Paragraph, Row, Table};
use wmall_proto::capacity::{CapacityLevel, CapacityReport};
use wmall_proto::grade::Grade;
use wmall_proto::health::{Finding, Severity, health};
use wmall_proto::status::{ClusterStatus, NodeState, NodeStatus};

use crate::cmd::context::Context;
use crate::exit::Failure;
use crate::output::bytes;

/// Intervals between status requests and between keyboard polls.
const REFRESH_INTERVAL: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The last status received, and the error if a refresh has failed since.
struct Shown {
    status: ClusterStatus,
    at: Instant,
    error: Option<String>,
}

/// Shows the status until the user presses `q`, Escape or Ctrl-C.
pub(crate) async fn run(context: &Context) -> Result<(), Failure> {
    if !std::io::stdout().is_terminal() {
        return Err(Failure::usage("`top` needs a terminal")
            .hint("`wmall status` prints the same information once"));
    }
    let store = context.connect().await?;
    let mut shown = Shown {
        status: store.status().await?,
        at: Instant::now(),
        error: None,
    };
    let failed = |e: std::io::Error| Failure::local("cannot draw on this terminal", &e);
    let mut terminal = ratatui::try_init().map_err(failed)?;
    let outcome = async {
        loop {
            terminal.draw(|frame| draw(frame, &shown)).map_err(failed)?;
            if tokio::task::block_in_place(quit_requested).map_err(failed)? {
                return Ok(());
            }
            if shown.at.elapsed() >= REFRESH_INTERVAL {
                // Keep handling keys while waiting, since the leader may not respond.
                let mut asking = pin!(store.status());
                let answer = loop {
                    tokio::select! {
                        answer = &mut asking => break answer,
                        () = tokio::time::sleep(POLL_INTERVAL) => {
                            if tokio::task::block_in_place(quit_requested).map_err(failed)? {
                                return Ok(());
                            }
                        }
                    }
                };
                match answer {
                    Ok(status) => {
                        shown = Shown {
                            status,
                            at: Instant::now(),
                            error: None,
                        }
                    }
                    Err(error) => shown.error = Some(error.to_string()),
                }
            }
        }
    };
    let outcome = outcome.await;
    ratatui::restore();
    store.close().await;
    outcome
}

/// Polls the keyboard briefly, and returns whether a quit key was pressed.
fn quit_requested() -> std::io::Result<bool> {
    if !event::poll(POLL_INTERVAL)? {
        return Ok(false);
    }
    let Event::Key(key) = event::read()? else {
        return Ok(false);
    };
    let is_interrupt =
        key.modifiers.contains(KeyModifiers::CONTROL) && key.code == KeyCode::Char('c');
    Ok(is_interrupt || matches!(key.code, KeyCode::Char('q') | KeyCode::Esc))
}

fn color(grade: Grade) -> Color {
    match grade {
        Grade::Stable => Color::Green,
        Grade::Warning => Color::Yellow,
        Grade::Danger | Grade::Unavailable | Grade::Lost => Color::Red,
    }
}

fn draw(frame: &mut Frame<'_>, shown: &Shown) {
    let status = &shown.status;
    let findings = health(status);
    let parts = [
        Constraint::Length(2),
        Constraint::Length(3),
        Constraint::Length(1),
        Constraint::Length(findings.len().clamp(1, 8) as u16 + 2),
        Constraint::Min(3),
    ];
    let [head, ratio, chunks, finding, nodes] = Layout::vertical(parts).areas(frame.area());

    let age = match &shown.error {
        Some(error) => Line::from(format!(
            "last updated {} s ago: {error}",
            shown.at.elapsed().as_secs()
        ))
        .red(),
        None => Line::from("press q to quit").dim(),
    };
    frame.render_widget(
        Paragraph::new(vec![Line::from(status.summary.clone()).bold(), age]),
        head,
    );

    frame.render_widget(ratio_gauge(&status.capacity), ratio);

    let grade = |grade: Grade| {
        let count = status.chunks.get(grade);
        let style = if count == 0 {
            Style::new().dim()
        } else {
            Style::new().fg(color(grade))
        };
        Span::styled(format!("{count} {}   ", grade.as_str()), style)
    };
    let mut line: Vec<Span<'_>> = Grade::ALL.map(grade).into();
    let repair = &status.repair;
    line.push(Span::raw(format!(
        "{} slots moving, {} queued",
        repair.moving, repair.waiting
    )));
    frame.render_widget(Line::from(line), chunks);

    frame.render_widget(findings_list(&findings), finding);

    let widths = [
        Constraint::Min(12),
        Constraint::Length(12),
        Constraint::Length(14),
        Constraint::Length(24),
        Constraint::Length(10),
    ];
    let columns =
        Row::new(["node", "zone", "state", "used", "missing"]).add_modifier(Modifier::DIM);
    let table = Table::new(status.nodes.iter().map(node_row), widths).header(columns);
    frame.render_widget(table.block(Block::bordered().title("data nodes")), nodes);
}

fn ratio_gauge(capacity: &CapacityReport) -> Gauge<'static> {
    let fill = capacity.ratio_ppm as f64 / 1e6;
    let level = match capacity.level {
        CapacityLevel::Safe => Color::Green,
        CapacityLevel::Warning => Color::Yellow,
        _ => Color::Red,
    };
    let gauge = Gauge::default()
        .block(Block::bordered().title("completeness ratio (how full), warning at 0.70"));
    gauge
        .gauge_style(level)
        .ratio(fill.clamp(0.0, 1.0))
        .label(format!("{fill:.2} ({})", capacity.fullness()))
}

fn findings_list(findings: &[Finding]) -> Paragraph<'static> {
    let row = |f: &Finding| {
        let style = match f.severity {
            _ if f.muted => Style::new().dim(),
            Severity::Warning => Style::new().fg(Color::Yellow),
            Severity::Error => Style::new().fg(Color::Red),
        };
        Line::from(vec![
            Span::styled(format!("{} ", f.code), style),
            Span::raw(f.what.clone()),
        ])
    };
    let mut lines: Vec<Line<'_>> = findings.iter().map(row).collect();
    if lines.is_empty() {
        lines.push(Line::from("nothing needs attention").green());
    }
    Paragraph::new(lines).block(Block::bordered().title("findings"))
}

fn node_row(node: &NodeStatus) -> Row<'static> {
    let style = match node.state {
        NodeState::Up => Style::new(),
        NodeState::Suspect => Style::new().fg(Color::Yellow),
        NodeState::Down => Style::new().fg(Color::Red),
    };
    let used = format!(
        "{} of {}",
        bytes(node.sum(|d| d.segment_bytes)),
        bytes(node.sum(|d| d.capacity_bytes))
    );
    let missing = node.sum(|d| d.tickets).to_string();
    Row::new([
        node.name.to_string(),
        node.zone.to_string(),
        node.state.as_str().into(),
        used,
        missing,
    ])
    .style(style)
}
