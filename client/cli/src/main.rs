//! `wmall`: the command-line client and every kind of node in one binary, so that their versions always
//! match.
//!
//! Data goes to stdout, and progress and errors go to stderr. Exit codes are defined in `exit.rs`, and `areas` has the
//! parts that a build can leave out.

// The default build finds dead code. A smaller build keeps helpers that only the other areas use.
#![cfg_attr(not(feature = "business"), allow(dead_code, unused_imports))]

mod areas;
mod args;
mod builds;
mod cmd;
mod end;
mod exit;
mod format;
mod markdown;
mod output;
mod progress;
mod run;

use std::process::ExitCode;

/// The global allocator. With glibc's allocator, QUIC receive throughput is halved.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    wmall_runtime::memory::use_small_pages();
    let args = args::parse();
    let format = args.output;

    let runtime = match tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build()
    {
        Ok(runtime) => runtime,
        Err(error) => {
            return exit::Failure::local("cannot start the runtime", &error).report(format);
        }
    };

    let outcome = runtime.block_on(async {
        end::watch_exit_triggers(args.command.needs());
        run::run(args).await
    });

    // A blocking read from a terminal or pipe must not keep the process alive.
    runtime.shutdown_timeout(std::time::Duration::from_millis(200));
    // Flush traces only after the runtime has shut down, because its tasks keep the root span open.
    wmall_traces::finish();

    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => failure.report(format),
    }
}
