#!/usr/bin/env bash
# Tests the smaller builds as a user would: `builds.sh STORE-PROGRAM LEDGER-PROGRAM [FILE...]`. The demo stores the files.
set -euo pipefail
store=$(realpath "$1")
ledger=$(realpath "$2")
shift 2
work=$(mktemp -d)
trap '"$store" devnet down --dir "$work/net" 2>/dev/null || true; rm -rf "$work"' EXIT
export WMALL_CONFIG=$work/net/client.toml

# Expects a command to fail with an exit code and a message: `fails CODE PATTERN COMMAND...`.
fails() {
  local status=0
  "${@:3}" >"$work/output" 2>&1 || status=$?
  if [ $status != "$1" ] || ! grep -qE "$2" "$work/output"; then
    echo "${*:3} exited with $status: $(cat "$work/output")" >&2
    exit 1
  fi
}

"$store" devnet demo "$@"
"$ledger" devnet demo "$@"

fails 2 'not_in_build.*feature .ledger' "$store" chain status
fails 2 'not_in_build.*feature .ledger' "$store" help validator
fails 2 'not_in_build.*feature .ledger' "$store" devnet up --dir "$work/net" --validators 4
fails 2 'not_in_build.*feature .ledger' "$store" devnet up --dir "$work/net" --merchants 2
fails 2 '"code":"not_in_build"' "$store" -o json node rewards
fails 2 'not_in_build.*feature .business' "$ledger" points ls
fails 2 'not_in_build.*feature .business' "$ledger" health --mailbox=http://localhost
fails 2 'not_in_build.*feature .business' "$ledger" devnet up --dir "$work/net" --validators 4 --explorer
test ! -e "$work/net"

# The store alone still guards the chain that it archives.
"$ledger" devnet up --dir "$work/net" --validators 4 --detach
grep -q 'starting.*build=.ledger' "$work/net/logs/data-1.log"
"$store" status | grep -c 'validator-4 *active' >/dev/null
"$store" devnet kill validator-4 --dir "$work/net"
fails 3 VALIDATORS_SILENT "$store" health
fails 5 unsafe "$store" node ok-to-stop validator-1
fails 2 not_in_build "$store" devnet start validator-4 --wipe --dir "$work/net"
test -d "$work/net/nodes/validator-4/data"
echo "the smaller builds work"
