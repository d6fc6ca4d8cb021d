#!/usr/bin/env bash
# Runs each fuzz target for SECONDS (default 60): `tests/fuzz/run.sh [SECONDS]`. Called by `make fuzz`.
set -euo pipefail
cd "$(dirname "$0")"
seconds=${1:-60}
install -D -m 644 -t corpus/contract ../../client/contracts/build/*.wasm
for target in codec request journal segment proof join consensus ledger validator rpc sealed zero_knowledge contract; do
  mkdir -p corpus/"$target" regressions/"$target"
  # cargo-fuzz needs nightly flags; RUSTC_BOOTSTRAP makes the stable compiler accept them.
  RUSTC_BOOTSTRAP=1 cargo fuzz run --fuzz-dir . --features libfuzzer -s none "$target" corpus/"$target" regressions/"$target" -- \
    -max_total_time="$seconds" -max_len=80000 -timeout=10 -rss_limit_mb=2048
done
