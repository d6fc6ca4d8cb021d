//! Terminates a command when it receives a signal or when its stdout is closed.
//!
//! In both cases, unfinished output files are removed first. A closed stdout is detected immediately, even
//! while the command has nothing to print. Running nodes and a foreground devnet are exempt from both,
//! because they shut down gracefully by themselves. Commands that modify local directories ignore a
//! closed stdout, so that they are not interrupted halfway.

use std::io::IsTerminal;
use std::os::fd::AsFd;

use rustix::event::{PollFd, PollFlags, poll};
use tokio::signal::unix::{SignalKind, signal};

use crate::areas::ProcessNeeds;
use crate::exit::{EXIT_STDOUT_CLOSED, exit_code_for_signal};

/// Starts watching for the events that terminate a command with these needs. Must be called inside a tokio runtime.
pub(crate) fn watch_exit_triggers(needs: ProcessNeeds) {
    if !needs.handles_signals {
        watch_signals();
    }
    if !needs.modifies_directories {
        std::thread::spawn(watch_stdout);
    }
}

/// Removes unfinished output files and exits the process. May be called from any thread.
fn clean_up_and_exit(code: u8) -> ! {
    wmall_runtime::out_file::remove_all();
    std::process::exit(i32::from(code))
}

fn watch_signals() {
    let ignored =
        ignored_signals(&std::fs::read_to_string("/proc/self/status").unwrap_or_default());
    for kind in [
        SignalKind::interrupt(),
        SignalKind::terminate(),
        SignalKind::hangup(),
    ] {
        let number = kind.as_raw_value();
        // If the process was started with this signal ignored, as by `nohup`, keep ignoring it.
        if ignored & 1 << (number - 1) != 0 {
            continue;
        }

        // If no handler can be installed, the signal still terminates the process, but leaves unfinished
        // files behind.
        if let Ok(mut signal) = signal(kind) {
            wmall_tasks::spawn(async move {
                signal.recv().await;
                wmall_runtime::out_file::remove_all();
                // Die from the signal instead of exiting, because a shell aborts a loop only if a
                // signal killed its child.
                let _ = signal_hook::low_level::emulate_default_handler(number);
                std::process::exit(i32::from(exit_code_for_signal(number)))
            });
        }
    }
}

/// Returns the bit mask of ignored signals, given the contents of `/proc/self/status`.
fn ignored_signals(status: &str) -> u64 {
    let line = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    line.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok())
        .unwrap_or(0)
}

/// Exits the process once the reader of stdout has gone. If stdout is a regular file, blocks forever.
fn watch_stdout() {
    let stdout = std::io::stdout();
    // A terminal needs no watching: when it closes, the processes that should exit with it receive
    // SIGHUP.
    if stdout.is_terminal() {
        return;
    }

    loop {
        // `poll` always reports errors and hang-ups, so no events are requested.
        let mut fds = [PollFd::from_borrowed_fd(stdout.as_fd(), PollFlags::empty())];
        match poll(&mut fds, None) {
            Ok(_) if fds[0].revents().intersects(PollFlags::ERR | PollFlags::HUP) => {
                clean_up_and_exit(EXIT_STDOUT_CLOSED)
            }
            Err(rustix::io::Errno::INTR) => {}
            // Stdout cannot be polled. The next write will detect that it is closed.
            _ => return,
        }
    }
}

#[cfg(feature = "ledger")]
#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    /// The events that terminate a command.
    #[derive(Debug, PartialEq)]
    struct ExitTriggers {
        signals: bool,
        stdout: bool,
    }

    fn exit_triggers_for_command_line(line: &str) -> ExitTriggers {
        let needs = crate::args::Args::parse_from(line.split(' '))
            .command
            .needs();
        ExitTriggers {
            signals: !needs.handles_signals,
            stdout: !needs.modifies_directories,
        }
    }

    #[test]
    fn exit_triggers_depend_on_the_command() {
        for line in [
            "wmall events -f",
            "wmall ls b",
            "wmall put f",
            "wmall meta snapshot save f",
        ] {
            assert_eq!(
                exit_triggers_for_command_line(line),
                ExitTriggers {
                    signals: true,
                    stdout: true
                },
                "{line}"
            );
        }

        for line in [
            "wmall data-node init",
            "wmall validator snapshot",
            "wmall devnet down --dir d",
            "wmall meta recover",
        ] {
            assert_eq!(
                exit_triggers_for_command_line(line),
                ExitTriggers {
                    signals: true,
                    stdout: false
                },
                "{line}"
            );
        }

        for line in [
            "wmall data-node run",
            "wmall metadata-node run",
            "wmall validator run",
            "wmall devnet up --dir d",
        ] {
            assert_eq!(
                exit_triggers_for_command_line(line),
                ExitTriggers {
                    signals: false,
                    stdout: false
                },
                "{line}"
            );
        }
    }

    #[test]
    fn ignored_signals_are_read_from_proc_status() {
        let status =
            "Name:\twmall\nSigBlk:\t0000000000000000\nSigIgn:\t0000000000001001\nSigCgt:\t0\n";
        assert_eq!(ignored_signals(status), 1 << 12 | 1, "SIGPIPE and SIGHUP");
        assert_eq!(ignored_signals(""), 0);
    }
}
