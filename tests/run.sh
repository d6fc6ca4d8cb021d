#!/usr/bin/env bash
# Runs every test and ends with the time of each test binary. WMALL_BIN names the program under test.
#
# Clusters wait a lot, so two test binaries run at once, or WMALL_LANES. The simulator of consensus has no
# deadlines, and takes the processor time that they leave.
set -euo pipefail
cd "$(dirname "$0")/.."
export logs=target/test-logs
rm -rf $logs
mkdir -p $logs

# Runs the tests of a name, and prints their output in one piece.
# shellcheck disable=SC2317 # Other shells call it.
run() {
  case $1 in
    crates) set -- "$1" --lib --bins ;;
    doc) set -- "$1" --doc ;;
    *) set -- "$1" --test "$1" ;;
  esac
  local failed=0 turn=()
  # A new namespace copies all mounts, and would keep a file system alive whose power is cut (tests/src/power.rs).
  case $1 in power | addresses | linearizable) turn=(flock --close "$logs/mounts") ;; esac
  # A shell has its background jobs ignore SIGINT, which some tests send.
  "${turn[@]}" env --default-signal=INT "${CARGO:-cargo}" test --profile ci --workspace --no-fail-fast "${@:2}" \
    >"$logs/$1.log" 2>&1 || failed=1
  cat "$logs/$1.log"
  return "$failed"
}
export -f run

# The longest begin, so that all lanes end together. Those that take turns are far apart.
names=(crates power monitoring archive survive chain scrub)
for file in tests/tests/*.rs; do
  name=$(basename "$file" .rs)
  [[ " ${names[*]} " == *" $name "* ]] || names+=("$name")
done
# To look through all crates for examples takes a minute.
if grep -rqE '^ *//[/!] ```' --include='*.rs' --exclude-dir=target .; then names+=(doc); fi

nice -n 19 bash -c 'run rbft' &
simulator=$!
failed=0
printf '%s\n' "${names[@]}" | xargs -P "${WMALL_LANES:-2}" -I NAME bash -c 'run NAME' || failed=1
wait $simulator || failed=1
awk -f tests/times.awk $logs/*.log
exit $failed
