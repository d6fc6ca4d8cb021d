#!/usr/bin/env bash
# Builds the `wmall` binary of an earlier release: `tests/older.sh COMMIT FILE`. PROFILE names the Cargo profile.
set -euo pipefail
cd "$(dirname "$0")/.."
source=$(mktemp -d)
trap 'git worktree remove --force "$source"' EXIT
git worktree add --quiet --detach "$source" "$1"
export CARGO_TARGET_DIR=$PWD/target/older/build
# The first release has no `demo` profile.
profile=${PROFILE:-demo} built=${PROFILE:-demo}
grep -q '^\[profile.demo]' "$source/Cargo.toml" || profile=dev built=debug
(cd "$source" && "${CARGO:-cargo}" build --locked --profile "$profile" -p wmall-cli)
install -D "$CARGO_TARGET_DIR/$built/wmall" "$2"
rm -rf "$CARGO_TARGET_DIR"
