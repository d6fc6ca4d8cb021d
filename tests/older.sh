#!/usr/bin/env bash
# Builds an earlier release from the Git history: `tests/older.sh COMMIT`. target/older/COMMIT then has its `source`, its
# `wmall` and, for 0.2.0, the `program` of tests/releases/ on its SDK. With PROFILE=release, the directory is
# COMMIT-release, and the build is that of a release.
set -euo pipefail
cd "$(dirname "$0")/.."
repository=$PWD
out=$PWD/target/older/$1${PROFILE:+-$PROFILE}
is_built() { [ "$out/wmall" -nt tests/releases/v0_2_0/program.rs ]; }
if is_built; then exit; fi
# Concurrent tests may need the same release.
exec 9<tests/older.sh
flock 9
if is_built; then exit; fi
if ! problem=$(git cat-file -e "$1^{commit}" 2>&1); then
  echo "SKIPPED: building $1 needs the whole Git history: $problem" >&2
  # A test can be skipped, but a benchmark cannot.
  if [ -z "${PROFILE:-}" ]; then exit 0; else exit 1; fi
fi
rm -rf "$out"
mkdir -p "$out/source"
# Two releases share a version number, and Cargo tells their sources apart only by the files' times.
git archive "$1" | tar -x --touch -C "$out/source"
cd "$out/source"
export AWS_LC_SYS_NO_JITTER_ENTROPY=1 WMALL_COMMIT=$1 CARGO_TARGET_DIR=$out/build CARGO_INCREMENTAL=0
export CARGO_BUILD_BUILD_DIR=$repository/target
targets=(-p wmall-cli)
if [ -z "${PROFILE:-}" ]; then
  # With the current profile, the test build's dependencies are reused. The release's own crates are not optimised.
  sed -i '/^\[profile/,$d' Cargo.toml
  sed -n '/^\[profile/,$p' "$repository/Cargo.toml" | grep -v '^wmall-' >>Cargo.toml
  sed -n 's/^name = "\(wmall-.*\)"/[profile.ci.package.\1]\nopt-level = 0/p' Cargo.lock >>Cargo.toml
  if [ "$1" = 929e7272 ]; then cp "$repository/tests/releases/v0_2_0/program.rs" client/examples/; fi
  targets=(--workspace --bin wmall --examples)
fi
"${CARGO:-cargo}" build --locked --profile "${PROFILE:-ci}" "${targets[@]}"
if [ -e client/examples/program.rs ]; then cp ../build/*/examples/program ..; fi
cp ../build/*/wmall ../wmall.new
mv ../wmall.new ../wmall
rm -rf ../build
