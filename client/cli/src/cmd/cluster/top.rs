//! `wmall top`: shows the cluster status in the terminal and refreshes it every second. It uses the same data
//! as the dashboard.

use std::io;
use std::time::{Duration, Instant};

use console::{Key, Style, Term, style, truncate_str};
use wmall_client_store::Client;
use wmall_proto::capacity::{CapacityLevel, CapacityReport};
use wmall_proto::grade::Grade;
use wmall_proto::health::{Finding, Severity, health};
use wmall_proto::status::{ClusterStatus, NodeState, NodeStatus};

use crate::cmd::context::Context;
use crate::exit::Failure;
use crate::output::{format_bytes, format_table, sanitize_for_terminal};

const REFRESH_INTERVAL: Duration = Duration::from_secs(1);
const MAX_HEALTH_FINDINGS_SHOWN: usize = 8;
const GAUGE_WIDTH_CHARS: usize = 40;

/// Switches to the alternate screen and hides the cursor.
const ANSI_ENTER_ALTERNATE_SCREEN: &str = "\x1b[?1049h\x1b[?25l";
const ANSI_LEAVE_ALTERNATE_SCREEN: &str = "\x1b[?25h\x1b[?1049l";
const ANSI_CURSOR_HOME: &str = "\x1b[H";
const ANSI_ERASE_LINE: &str = "\x1b[2K";
const ANSI_ERASE_BELOW: &str = "\x1b[J";

/// Shows the status until the user presses `q`, Escape or Ctrl-C.
pub(crate) async fn run(context: &Context) -> Result<(), Failure> {
    let terminal = Term::stdout();
    if !terminal.is_term() {
        return Err(Failure::usage("`top` needs a terminal")
            .hint("`wmall status` prints the same information once"));
    }

    let store = context.connect().await?;
    let status = store.status().await?;

    let failed = |e: io::Error| Failure::local("cannot draw on this terminal", &e);
    terminal
        .write_str(ANSI_ENTER_ALTERNATE_SCREEN)
        .map_err(failed)?;
    // Keys are read on another thread, so that the user can quit even while the leader does not
    // respond.
    let outcome = tokio::select! {
        biased;
        outcome = run_refresh_loop(&terminal, &store, status) => outcome,
        quit = wmall_tasks::blocking(wait_for_quit) => quit.map_err(io::Error::other).flatten(),
    };

    let restored = terminal.write_str(ANSI_LEAVE_ALTERNATE_SCREEN);
    store.close().await;
    outcome.and(restored).map_err(failed)
}

fn wait_for_quit() -> io::Result<()> {
    let terminal = Term::stdout();
    while !matches!(
        terminal.read_key_raw()?,
        Key::Char('q') | Key::Escape | Key::CtrlC
    ) {}
    Ok(())
}

/// Redraws the screen until writing to the terminal fails. If a request fails, the previous status
/// stays on the screen.
async fn run_refresh_loop(
    terminal: &Term,
    store: &Client,
    mut status: ClusterStatus,
) -> io::Result<()> {
    let mut received = Instant::now();
    let mut failure = None;
    loop {
        draw(terminal, &render_screen_lines(&status, failure.take()))?;
        tokio::time::sleep(REFRESH_INTERVAL).await;

        match store.status().await {
            Ok(newer) => {
                status = newer;
                received = Instant::now();
            }
            Err(error) => {
                let age = received.elapsed().as_secs();
                failure = Some(format!("last updated {age} s ago: {error}"));
            }
        }
    }
}

/// Overwrites the screen in one write, which avoids flicker.
fn draw(terminal: &Term, lines: &[String]) -> io::Result<()> {
    let (rows, columns) = terminal.size();
    let width = usize::from(columns.saturating_sub(1));
    let clip = |line: &String| format!("{ANSI_ERASE_LINE}{}", truncate_str(line, width, "…"));
    let visible = Vec::from_iter(lines.iter().take(rows.into()).map(clip));

    terminal.write_str(&format!(
        "{ANSI_CURSOR_HOME}{}{ANSI_ERASE_BELOW}",
        visible.join("\r\n")
    ))
}

fn render_screen_lines(status: &ClusterStatus, failure: Option<String>) -> Vec<String> {
    let notice = match failure {
        Some(failure) => style(sanitize_for_terminal(&failure)).red().to_string(),
        None => style("press q to quit").dim().to_string(),
    };
    let sections = [
        vec![
            style(sanitize_for_terminal(&status.summary))
                .bold()
                .to_string(),
            notice,
        ],
        render_capacity_gauge(&status.capacity),
        vec![render_chunk_counts(status)],
        render_health_findings(&health(status)),
        node_table(&status.nodes),
    ];
    sections.join(&String::new())
}

fn render_capacity_gauge(capacity: &CapacityReport) -> Vec<String> {
    let color = match capacity.level {
        CapacityLevel::Safe => Style::new().green(),
        CapacityLevel::Warning => Style::new().yellow(),
        _ => Style::new().red(),
    };
    let ratio = capacity.ratio_ppm as f64 / 1e6;
    let filled = "█".repeat((ratio.min(1.0) * GAUGE_WIDTH_CHARS as f64) as usize);
    let bar = color.apply_to(format!("{filled:░<GAUGE_WIDTH_CHARS$}"));

    vec![
        "completeness ratio (how full), warning at 0.70".into(),
        format!("{bar} {ratio:.2} ({})", capacity.fullness()),
    ]
}

fn render_chunk_counts(status: &ClusterStatus) -> String {
    let counts = Grade::ALL.map(|grade| {
        let count = status.chunks.get(grade);
        let text = style(format!("{count} {}", grade.as_str()));
        let colored = match grade {
            _ if count == 0 => text.dim(),
            Grade::Stable => text.green(),
            Grade::Warning => text.yellow(),
            Grade::Danger | Grade::Unavailable | Grade::Lost => text.red(),
        };
        colored.to_string()
    });

    let repair = &status.repair;
    format!(
        "{}   {} slots moving, {} queued",
        counts.join("   "),
        repair.moving,
        repair.waiting
    )
}

fn render_health_findings(findings: &[Finding]) -> Vec<String> {
    if findings.is_empty() {
        return vec![style("nothing needs attention").green().to_string()];
    }

    let line = |finding: &Finding| {
        let code = match finding.severity {
            _ if finding.muted => style(&finding.code).dim(),
            Severity::Warning => style(&finding.code).yellow(),
            Severity::Error => style(&finding.code).red(),
        };
        format!("{code} {}", sanitize_for_terminal(&finding.what))
    };
    findings
        .iter()
        .take(MAX_HEALTH_FINDINGS_SHOWN)
        .map(line)
        .collect()
}

fn node_table(nodes: &[NodeStatus]) -> Vec<String> {
    let text = format_table(
        &["node", "zone", "state", "used", "missing"],
        nodes.iter().map(node_row),
    );
    let colors = nodes.iter().map(|node| match node.state {
        NodeState::Up => Style::new(),
        NodeState::Suspect => Style::new().yellow(),
        NodeState::Down => Style::new().red(),
    });

    let with_header = std::iter::once(Style::new().dim()).chain(colors);
    with_header
        .zip(text.lines())
        .map(|(color, line)| color.apply_to(line).to_string())
        .collect()
}

fn node_row(node: &NodeStatus) -> Vec<String> {
    let used = format!(
        "{} of {}",
        format_bytes(node.sum(|d| d.segment_bytes)),
        format_bytes(node.sum(|d| d.capacity_bytes))
    );
    let missing = node.sum(|d| d.tickets).to_string();
    vec![
        node.name.to_string(),
        node.zone.to_string(),
        node.state.as_str().into(),
        used,
        missing,
    ]
}
