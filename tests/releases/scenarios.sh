#!/usr/bin/env bash
# Runs a release's own cluster tests and guides with another program: `scenarios.sh COMMIT PROGRAM [PATTERN]`.
#
# The release's tests know what its commands meant, which a list of their names cannot tell. PATTERN is a regular
# expression that selects tests. `superseded.txt` in this directory lists those that cannot pass any more.
set -euo pipefail
program=$(realpath "$2")
cd "$(dirname "$0")/../.."
superseded=$(grep -vE '^(#|$)' tests/releases/superseded.txt | paste -sd'|')

release=$(./tests/older.sh "$1")
test -n "$release" || exit 1
# The release's tests run the release before it, and find it in the cache.
./tests/older.sh "$(git show "$1:Makefile" | sed -n 's/^LAST *:= //p')" >/dev/null
# A test compares this generated page with the metrics of the program.
cp docs/metrics.md "$release/source/docs"
cd "$release/source"
make tool-cache sdk-tools

export WMALL_BIN=$program
"${CARGO:-cargo}" nextest run --workspace --test cluster --profile all --run-ignored all \
  -E "test(/${3:-.}/) - test(/^($superseded)\$/)"
