#!/usr/bin/env bash
# Runs Cargo on the build that the demo and all tests share: `tests/cargo.sh COMMAND [ARGUMENT...]`.
set -euo pipefail
# As in the Makefile; another value would rebuild most crates.
export AWS_LC_SYS_NO_JITTER_ENTROPY=1
RUSTC_WORKSPACE_WRAPPER=$(realpath "$(dirname "$0")")/rustc.sh
export RUSTC_WORKSPACE_WRAPPER
exec "${CARGO:-cargo}" "$1" --profile ci "${@:2}"
