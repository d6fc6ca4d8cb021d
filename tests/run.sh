#!/usr/bin/env bash
# Runs one tier of tests: `tests/run.sh test|test-all|soak [PATTERN]`. WMALL_BIN names the program under test.
#
# A test belongs to `test` unless it has `#[ignore = "TIER: reason"]`. Each cluster test is a job, and so is each
# crate's set of unit tests. Cluster tests mostly wait, so WMALL_LANES jobs (default 3) run concurrently.
set -euo pipefail
cd "$(dirname "$0")/.."
# As in the Makefile; another value would rebuild most crates.
export AWS_LC_SYS_NO_JITTER_ENTROPY=1
export tier=$1 logs=$PWD/target/test-logs/$1
pattern=${2:-}
rm -rf "$logs"
mkdir -p "$logs"

# Prints `DIRECTORY BINARY` for each test binary, building it if necessary.
binaries() {
  "${CARGO:-cargo}" build --profile ci --workspace --tests --message-format json-render-diagnostics \
    | sed -nE 's/.*"manifest_path":"([^"]*)\/Cargo.toml".*"test":true\},"features".*"executable":"([^"]*)".*/\1\t\2/p'
}

# Prints `NAME REASON` for each test of a binary that is in the tier.
tests_of() {
  local ignored
  mapfile -t ignored < <("$1" --list --ignored | sed -n 's/: test$//p')
  if [ "$tier" = test ]; then
    "$1" --list | sed -n 's/: test$//p' | { grep -vxFf <(printf '%s\n' "${ignored[@]}") || true; }
  elif [ ${#ignored[@]} != 0 ]; then
    # Without --ignored, this runs nothing and prints the reasons.
    "$1" --exact "${ignored[@]}" | sed -nE "s/^test (\S+) \.\.\. ignored, $tier: /\1 /p"
  fi
}

# Prints `JOB DIRECTORY BINARY TEST REASON` for each job. The test `-` stands for all that are not ignored.
list_jobs() {
  while IFS=$'\t' read -r directory binary; do
    name=$(basename "${binary%-*}")
    if [ "$tier" = test ] && [[ $directory != */tests && $name != rbft || $name = repository ]]; then
      printf '%s\t%s\t%s\t-\n' "$name" "$directory" "$binary"
      continue
    fi
    tests_of "$binary" | while read -r test reason; do
      printf '%s\t%s\t%s\t%s\t%s\n' "$name::$test" "$directory" "$binary" "$test" "$reason"
    done
  done <"$logs/binaries"
}

# shellcheck disable=SC2317 # xargs calls it.
run() {
  local job directory binary test outcome=ok start=$SECONDS select=()
  IFS=$'\t' read -r job directory binary test _ <<<"$1"
  [ "$test" = - ] || select=(--include-ignored --exact "$test" --nocapture)
  # Background jobs of a shell ignore SIGINT, which some tests send.
  (cd "$directory" && exec env --default-signal=INT "$binary" "${select[@]}") >"$logs/$job.log" 2>&1 </dev/null \
    || outcome=FAILED
  printf '%5d s  %-6s %s\n' $((SECONDS - start)) $outcome "$job" | tee -a "$logs/times"
  if [ "$tier" = soak ]; then cat "$logs/$job.log"; fi
}
export -f run
# shellcheck disable=SC2016 # The inner shell expands it.
in_lanes() { xargs -r -d '\n' -n 1 -P "$1" bash -c 'run "$1"' run; }

binaries >"$logs/binaries"
# The longest jobs start first, so that the workers finish at about the same time.
list_jobs | awk -F '\t' -v pattern="$pattern" '$1 ~ pattern { print ($1 ~ /^(monitoring|readme|archive|crash|upgrade|capacity|chain::sdk|chain::explorer|wmall_chain$)/ ? 0 : 1) "\t" $0 }' \
  | sort -s -k1,1n | cut -f2- >"$logs/jobs"
test -s "$logs/jobs" || { echo "no test of the tier $tier matches '$pattern'" >&2; exit 2; }

# Tests that need root run one at a time: a new namespace copies all mounts, and would keep a file system mounted
# during another test's simulated power loss (tests/src/power.rs).
sed -n '/\tneeds root/p' "$logs/jobs" | in_lanes 1 &
sed '/\tneeds root/d' "$logs/jobs" | in_lanes "${WMALL_LANES:-3}"
wait $!

mapfile -t failed < <(awk '$3 == "FAILED" { print $4 }' "$logs/times")
for job in "${failed[@]}"; do printf '\n== %s\n' "$job" && cat "$logs/$job.log"; done
printf '\n%s: %d jobs in %d s, %d failed. Logs are in %s\n' "$tier" "$(wc -l <"$logs/times")" $SECONDS ${#failed[@]} "$logs"
printf '%s\n' "${failed[@]}"
[ ${#failed[@]} = 0 ] && [ "$(wc -l <"$logs/times")" = "$(wc -l <"$logs/jobs")" ]
