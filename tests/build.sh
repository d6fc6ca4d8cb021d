#!/usr/bin/env bash
# Builds the tests whose names match a pattern, or all tests: `tests/build.sh [PATTERN]`. Prints `DIRECTORY BINARY` for
# each test binary.
set -euo pipefail
cd "$(dirname "$0")/.."
export pattern=${1:-}

cargo() {
  tests/cargo.sh "$@" --message-format json-render-diagnostics \
    | sed -nE 's/.*"manifest_path":"([^"]*)\/Cargo.toml".*"test":true\},"features".*"executable":"([^"]*)".*/\1\t\2/p'
}

# Succeeds if a test in the sources matches: `has_match PREFIX DIRECTORY [CONDITION OF find...]`. Nothing is compiled
# yet, so a test's name is derived from its file, its inline module and its function.
has_match() {
  # shellcheck disable=SC2016 # It is an awk program.
  [ -n "$(cd "$2" && find . -name '*.rs' "${@:3}" -exec awk -v prefix="$1" '
    FNR == 1 { path = FILENAME; sub(/(\/(mod|lib|main))?\.rs$/, "", path); path = substr(path "/", 3); gsub("/", "::", path) }
    FNR == 1 || /^}/ { inline = "" }
    /^(pub[^ ]* )?mod [a-z_0-9]+ [{]/ { inline = $(NF - 1) "::" }
    /#\[(tokio::)?test/ { is_test = 1 }
    is_test && match($0, /fn [a-z_0-9]+/) {
      is_test = 0
      if (prefix path inline substr($0, RSTART + 3, RLENGTH - 3) ~ ENVIRON["pattern"]) { print; exit }
    }' {} +)" ]
}

if [ -z "$pattern" ]; then
  cargo build --workspace --tests --bin wmall --bin wmall-codegen
  exit
fi

targets=()
if has_match '' tests/tests ! -name repository.rs; then targets+=(--test cluster --bin wmall); fi
if has_match '' tests/tests -name repository.rs; then targets+=(--test repository); fi
if has_match '' chain/sim/tests; then targets+=(--test rbft); fi
if [ ${#targets[@]} != 0 ]; then cargo build --workspace "${targets[@]}"; fi

if has_match wmall:: client/cli/src; then cargo test --no-run --workspace --bin wmall; fi

packages=()
for library in */src/lib.rs */*/src/lib.rs; do
  package=$(sed -n '/^name = /{s/.*"\(.*\)"/\1/p;q}' "${library%src/lib.rs}Cargo.toml")
  if has_match "${package//-/_}::" "${library%/lib.rs}"; then packages+=(-p "$package"); fi
done
# The three programs have no library, so nothing of them is built. Selecting them enables the same features as
# `--workspace`, so that no dependency is compiled again. A test in tests/tests/repository.rs checks this.
if [ ${#packages[@]} != 0 ]; then
  cargo test --no-run --lib "${packages[@]}" -p wmall-cli -p wmall-benches -p wmall-codegen
fi
