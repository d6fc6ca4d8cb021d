#!/usr/bin/env bash
# Runs rustdoc with JSON output, which is unstable. Setting RUSTC_BOOTSTRAP for Cargo itself would rebuild most crates.
case " $* " in *' --crate-name '*) set -- "$@" -Z unstable-options --output-format json ;; esac
RUSTC_BOOTSTRAP=1 exec rustdoc "$@"
