#!/usr/bin/env bash
# Builds and runs tests: `tests/run.sh TIER[,TIER...] [PATTERN]`, with the tiers `test`, `test-all`, `soak` and `real`.
#
# A test belongs to `test` unless it has `#[ignore = "TIER: reason"]`. Each cluster test is a job, and so is each
# crate's set of unit tests. Cluster tests mostly wait, so WMALL_LANES jobs (default 4) run concurrently.
# WMALL_SHARE=I/N selects every Nth test of `soak` and `real`, from the Ith on, except those that are `too long for CI`.
# WMALL_PART=I/N likewise selects every Nth test of `test-all`.
# WMALL_BIN replaces the program under test.
set -euo pipefail
cd "$(dirname "$0")/.."
target=$PWD/target
export tiers=${1:?usage: tests/run.sh TIER[,TIER...] [PATTERN]} pattern=${2:-}
export logs=${WMALL_LOGS:-$target/test-logs/${tiers//,/+}} WMALL_BIN=${WMALL_BIN:-$target/ci/wmall}
awk 'BEGIN { exit ("" ~ ENVIRON["pattern"]) > 1 }' || { echo "'$pattern' is not a regular expression" >&2; exit 2; }
mkdir -p "$logs"
rm -f "$logs"/*.log "$logs/times"

# Prints `NAME TIER REASON` for each test of a binary.
tests_of() {
  local ignored tiered
  mapfile -t ignored < <("$1" --list --ignored | sed -n 's/: test$//p')
  "$1" --list | sed -n 's/: test$//p' | { grep -vxFf <(printf '%s\n' "${ignored[@]}") || true; } | sed 's/$/\ttest\t-/'
  if [ ${#ignored[@]} != 0 ]; then
    # Without --ignored, this runs nothing and prints the reasons.
    tiered=$("$1" --exact "${ignored[@]}" | sed -nE 's/^test (\S+) \.\.\. ignored, (test-all|soak|real|manual): /\1\t\2\t/p')
    [ "$(grep -c . <<<"$tiered")" = ${#ignored[@]} ] || { echo "an ignored test of $1 has no known tier" >&2; exit 2; }
    echo "$tiered"
  fi
}

# Prints `JOB TIER REASON DIRECTORY PROGRAM ARGUMENTS` for each job.
list_jobs() {
  while IFS=$'\t' read -r directory binary; do
    tests_of "$binary" | awk -F '\t' -v OFS='\t' -v name="$(basename "${binary%-*}")" -v place="$directory\t$binary" '
      { job = name == "cluster" ? $1 : name "::" $1 }
      job !~ ENVIRON["pattern"] || !index("," ENVIRON["tiers"] ",", "," $2 ",") { next }
      $2 == "test" && name != "cluster" && name != "rbft" { together = together " " $1; next }
      { print job, $2, $3, place, "--include-ignored --nocapture --exact " $1 }
      END { if (together) print name, "test", "-", place, "--exact" together }'
  done <"$logs/binaries"
  if [[ -z $pattern && ,$tiers, = *,test,* ]]; then
    printf '%s\ttest\t-\t.\t%s\t%s\n' codecs "$target/ci/wmall-codegen" --check doctests tests/cargo.sh 'test --workspace --doc'
  fi
}

# shellcheck disable=SC2317 # xargs calls it.
run() {
  local job tier directory program arguments outcome=ok start=$SECONDS
  IFS=$'\t' read -r job tier _ directory program arguments <<<"$1"
  # Background jobs of a shell ignore SIGINT, which some tests send.
  # shellcheck disable=SC2086 # The arguments are separate words.
  if ! (cd "$directory" && exec env --default-signal=INT "$program" $arguments) >"$logs/$job.log" 2>&1 </dev/null; then
    outcome=FAILED
  elif grep -q '^SKIPPED: ' "$logs/$job.log"; then
    outcome=SKIPPED
  fi
  printf '%5d s  %-7s %s\n' $((SECONDS - start)) $outcome "$job" | tee -a "$logs/times"
  if [[ $tier = soak || $tier = real ]]; then cat "$logs/$job.log"; fi
}
export -f run
# shellcheck disable=SC2016 # The inner shell expands it.
in_lanes() { xargs -r -d '\n' -n 1 -P "$1" bash -c 'run "$1"' run; }

tests/build.sh "$pattern" >"$logs/binaries"
SECONDS=0
# The longest jobs start first, so that the workers finish at about the same time.
list_jobs | LC_ALL=C sort | awk -F '\t' -v share="${WMALL_SHARE:-0/1}" -v of_all="${WMALL_PART:-0/1}" '
  BEGIN { split(share, part, "/"); split(of_all, turn, "/") }
  $2 == "test-all" && counted++ % turn[2] != turn[1] % turn[2] { next }
  part[2] > 1 && $3 ~ /^too long for CI/ { next }
  ($2 == "soak" || $2 == "real") && shared++ % part[2] != part[1] % part[2] { next }
  { print ($2 != "test" || $1 ~ /^(archive|crash|upgrade|capacity|releases|wmall_(chain|chain_runtime|state)$)/ ? 0 : 1) "\t" $0 }' \
  | sort -s -k1,1n | cut -f2- >"$logs/jobs"
test -s "$logs/jobs" || { echo "no test of $tiers matches '$pattern'; docs/testing.md explains names and tiers" >&2; exit 2; }

# Tests that need root run one at a time: a new namespace copies all mounts, and would keep a file system mounted
# during another test's simulated power loss (tests/src/power.rs).
sed -n '/\tneeds root/p' "$logs/jobs" | in_lanes 1 &
sed '/\tneeds root/d' "$logs/jobs" | in_lanes "${WMALL_LANES:-4}"
wait $!

mapfile -t failed < <(awk '$3 == "FAILED" { print $4 }' "$logs/times")
mapfile -t skipped < <(awk '$3 == "SKIPPED" { print $4 }' "$logs/times")
for job in "${failed[@]}"; do printf '\n== %s\n' "$job" && cat "$logs/$job.log"; done
printf '\n%s: %d jobs in %d s, %d failed, %d skipped. Logs are in %s\n' \
  "$tiers" "$(wc -l <"$logs/times")" $SECONDS ${#failed[@]} ${#skipped[@]} "$logs"
for job in "${skipped[@]}"; do sed -n "s/^SKIPPED: /SKIPPED $job: /p" "$logs/$job.log" | sort -u; done
for job in "${failed[@]}"; do echo "FAILED $job"; done
[ ${#failed[@]} = 0 ] && [ "$(wc -l <"$logs/times")" = "$(wc -l <"$logs/jobs")" ]
