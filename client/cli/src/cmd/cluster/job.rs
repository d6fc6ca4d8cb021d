//! `wmall job`: lists, watches and controls the jobs that move data off disks or to another pool.

use std::time::{Duration, Instant};

use clap::Subcommand;
use wmall_client_store::Client;
use wmall_insight::progress::JobProgress;
use wmall_proto::job::{JobChange, JobKind, JobState, JobView, Operation};

use super::insight::fetch_status_and_reports;
use crate::cmd::context::Context;
use crate::cmd::parse::parse_duration;
use crate::exit::Failure;
use crate::output::{format_bytes, format_table, format_timestamp, sanitize_for_terminal};

#[derive(Debug, Subcommand)]
pub(crate) enum JobCommand {
    /// List all jobs, newest first.
    Ls,
    /// Show a job's state and progress.
    Show {
        /// Job number, as shown by `wmall job ls`.
        number: u64,
    },
    /// Wait for a job to finish.
    Watch {
        /// Job number, as shown by `wmall job ls`.
        number: u64,
        /// Maximum time to wait. The job keeps running if the wait times out.
        #[arg(long, value_parser = parse_duration, value_name = "TIME", default_value = "1day")]
        wait: std::time::Duration,
    },
    /// Pause a job, so that it starts no new data moves.
    Pause {
        /// Job number, as shown by `wmall job ls`.
        number: u64,
    },
    /// Resume a paused job.
    Resume {
        /// Job number, as shown by `wmall job ls`.
        number: u64,
    },
    /// Cancel a job. What it has moved stays moved, and drained disks accept new data again.
    Cancel {
        /// Job number, as shown by `wmall job ls`.
        number: u64,
    },
}

/// Interval between polls of a job's state.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Interval between progress lines on stderr.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(30);

pub(crate) async fn run(context: &Context, command: JobCommand) -> Result<(), Failure> {
    let store = context.connect().await?;
    let change = async |number, change| {
        store.operate(Operation::Job { number, change }).await?;
        store.job(number).await
    };

    let job = match command {
        JobCommand::Ls => {
            let survey = fetch_status_and_reports(&store).await?;
            let jobs = Vec::from_iter(
                store
                    .jobs()
                    .await?
                    .into_iter()
                    .map(|view| JobProgress::of(view, &survey)),
            );
            store.close().await;
            return context.format.print(&jobs, |jobs| job_table(jobs));
        }
        JobCommand::Show { number } => store.job(number).await?,
        JobCommand::Watch { number, wait } => wait_for_job(context, &store, number, wait).await?,
        JobCommand::Pause { number } => change(number, JobChange::Pause).await?,
        JobCommand::Resume { number } => change(number, JobChange::Resume).await?,
        JobCommand::Cancel { number } => change(number, JobChange::Cancel).await?,
    };

    let job = job_progress(&store, job).await;
    store.close().await;
    context.format.print(&job, describe_job)
}

/// Returns a job's progress. If the leader responds, this includes the reason why a stalled job is
/// not advancing.
pub(crate) async fn job_progress(store: &Client, view: JobView) -> JobProgress {
    JobProgress::of(
        view,
        &fetch_status_and_reports(store).await.unwrap_or_default(),
    )
}

async fn describe_job_progress_and_state(store: &Client, view: JobView) -> String {
    let job = job_progress(store, view).await;
    format!(
        "{}; {}",
        describe_progress(&job.view),
        sanitize_for_terminal(&job.state())
    )
}

/// Waits up to `limit` for a job to finish. Fails on timeout, and if the job was cancelled, because its work
/// was not completed.
pub(crate) async fn wait_for_job(
    context: &Context,
    store: &Client,
    number: u64,
    limit: Duration,
) -> Result<JobView, Failure> {
    let started = Instant::now();
    let mut last_report = started;
    loop {
        let view = store.job(number).await?;
        match view.job.state {
            JobState::Done => return Ok(view),
            JobState::Cancelled => {
                return Err(Failure::with_error_code(
                    "cancelled",
                    format!("job {number} was cancelled"),
                ));
            }
            JobState::Running | JobState::Paused => {}
        }

        if started.elapsed() >= limit {
            let reason = format!(
                "timed out waiting for job {number}: {}",
                describe_job_progress_and_state(store, view).await
            );
            return Err(Failure::still_running(reason)
                .hint(format!("keep waiting with `wmall job watch {number}`")));
        }

        if last_report.elapsed() >= PROGRESS_INTERVAL && !context.quiet {
            last_report = Instant::now();
            eprintln!(
                "job {number}: {}",
                describe_job_progress_and_state(store, view).await
            );
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

fn describe_progress(view: &JobView) -> String {
    let left = view.slots_left + view.leaving;
    let eta = view.eta_ms.map_or_else(String::new, |ms| {
        format!(", about {} left", format_duration_ms(ms))
    });
    let permille = view.permille();
    let unit = if view.job.kind == JobKind::Move {
        "objects"
    } else {
        "slots"
    };

    format!(
        "{}.{}%, {left} of {} {unit} left{eta}",
        permille / 10,
        permille % 10,
        view.job.slots
    )
}

fn format_duration_ms(ms: u64) -> String {
    humantime::format_duration(Duration::from_secs(ms.div_ceil(1000))).to_string()
}

fn job_table(jobs: &[JobProgress]) -> String {
    let row = |job: &JobProgress| {
        let v = &job.view;
        let permille = v.permille();
        vec![
            v.job.number.to_string(),
            v.job.kind.as_str().into(),
            v.job.what.clone(),
            sanitize_for_terminal(&job.state()),
            format!("{}.{}%", permille / 10, permille % 10),
            v.eta_ms.map_or_else(|| "-".into(), format_duration_ms),
            format_timestamp(v.job.created_ms),
        ]
    };
    format_table(
        &["job", "kind", "what", "state", "done", "left", "begun"],
        jobs.iter().map(row),
    )
}

pub(crate) fn describe_job(explained: &JobProgress) -> String {
    let view = &explained.view;
    let job = &view.job;
    let ended = job.ended_ms.map_or_else(|| "-".into(), format_timestamp);
    format!(
        "job       {} ({} {})\nstate     {}\nprogress  {}\nbytes     {} in total (estimated)\nbegun     \
         {}\nended     {ended}",
        job.number,
        job.kind.as_str(),
        job.what,
        sanitize_for_terminal(&explained.state()),
        describe_progress(view),
        format_bytes(job.bytes),
        format_timestamp(job.created_ms),
    )
}
