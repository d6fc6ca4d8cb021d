#!/usr/bin/env bash
# Builds a release from the Git history into the cache, and prints its directory: `tests/older.sh COMMIT`.
#
# The directory has the release's `source` and `wmall`, and each Rust program of tests/releases/ that its SDK can run.
# With PROFILE=release, it has an optimised `wmall` and no programs. Without the history, nothing is printed.
set -euo pipefail
cd "$(dirname "$0")/.."
repository=$PWD
commit=${1:?usage: tests/older.sh COMMIT}
case $commit${PROFILE:-} in
  929e7272) programs=(v0_2_0) ;;
  90a1761a) programs=(v0_2_0 v0_3_0) ;;
  20841479) programs=(v0_2_0 v0_3_0 v0_4_0) ;;
  *) programs=() ;;
esac

# Releases and their programs never change, so the commit identifies the result.
out=${CARGO_HOME:-$HOME/.cargo}/wmall/releases/$commit${PROFILE:+-$PROFILE}
mkdir -p "$out"
# Concurrent tests may need the same release.
exec 9<"$out"
flock 9
if (cd "$out" && ls wmall "${programs[@]}" &>/dev/null); then
  echo "$out"
  exit
fi
if ! problem=$(git cat-file -e "$commit^{commit}" 2>&1); then
  echo "building $commit needs the whole Git history: $problem" >&2
  exit 0
fi

rm -rf "$out/source"
mkdir "$out/source"
git archive "$commit" | tar -x -C "$out/source"
cp -r .cargo rust-toolchain.toml "$out/source"
cd "$out/source"
targets=(-p wmall-cli)
if [ -z "${PROFILE:-}" ]; then
  # The release keeps its own versions of the dependencies, so little of the cache fits. To compile quickly, it
  # optimises only the dependencies that test-profile.toml names.
  sed -i '/^\[profile/,$d' Cargo.toml
  sed -n '/^\[profile/,$p' "$repository/Cargo.toml" >>Cargo.toml
  sed -i '/^wmall-/d' .cargo/test-profile.toml
  export CARGO_PROFILE_DEV_OPT_LEVEL=0
  targets=(--workspace --bin wmall)
fi
# As examples, the programs would also need the test harness.
for program in "${programs[@]}"; do
  install -Dpm 644 "$repository/tests/releases/$program/program.rs" "client/cli/src/bin/$program.rs"
  targets+=(--bin "$program")
done

WMALL_COMMIT=$commit CARGO_INCREMENTAL=0 \
  "${CARGO:-cargo}" build --locked --profile "${PROFILE:-dev}" --target-dir target "${targets[@]}"
for program in "${programs[@]}"; do mv "target/debug/$program" "$out"; done
mv target/*/wmall "$out"
rm -rf target
echo "$out"
