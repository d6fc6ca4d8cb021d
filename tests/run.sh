#!/usr/bin/env bash
# Runs every test and ends with the time of each test binary. WMALL_BIN names the program under test.
#
# Clusters wait a lot. Beside them runs, with the processor time that they leave, all that moves little data:
# the simulator of consensus, then the tests of the crates, of the chain and of the documents.
set -euo pipefail
cd "$(dirname "$0")/.."

# A shell has its background jobs ignore SIGINT, which some tests send.
run() { env --default-signal=INT "${CARGO:-cargo}" test --profile ci --workspace --no-fail-fast "$@" 2>&1; }
beside=(rbft chain readme)
tests=()
for file in tests/tests/*.rs; do
  name=$(basename "$file" .rs)
  [[ " ${beside[*]} " == *" $name "* ]] || tests+=(--test "$name")
done

others() {
  failed=0
  nice -n 19 bash -c "run --test rbft" || failed=1
  nice -n 10 bash -c "run --lib --bins --test chain" || failed=1
  run --test readme || failed=1
  # To look through all crates for examples takes a minute.
  if grep -rqE '^ *//[/!] ```' --include='*.rs' --exclude-dir=target .; then run --doc || failed=1; fi
  return $failed
}
export -f run
others >target/test-beside.log &
other=$!
failed=0
run "${tests[@]}" | tee target/test.log || failed=1
wait $other || failed=1
cat target/test-beside.log
cat target/test{,-beside}.log | awk -f tests/times.awk
exit $failed
