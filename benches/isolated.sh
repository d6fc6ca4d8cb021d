#!/usr/bin/env bash
# Runs a command in a new network namespace with an MTU of 1500 and an address outside 127/8. On that address the
# transport uses the settings of a real network. Needs root.
set -euo pipefail
test "$(id -u)" = 0 || { echo "this benchmark needs root, for a network namespace and an empty page cache" >&2; exit 1; }

export WMALL_BENCH_IP=10.83.0.1
# shellcheck disable=SC2016 # The inner shell expands them.
exec unshare --net sh -ec 'ip link set lo mtu 1500 up; ip address add "$WMALL_BENCH_IP/24" dev lo; exec "$@"' sh "$@"
