#!/usr/bin/env bash
# Bundles the web application into a directory: `client/web/app/build.sh DIRECTORY`.
set -euo pipefail
out=$(realpath -m "$1")
cd "$(dirname "$0")"
node bundle.mjs "$out"
for package in ../../js/node_modules/{@hpke/{common,core,dhkem-x25519},@noble/{curves,hashes},@scure/base} node_modules/{@scure/bip39,preact,qr}; do
  licences=("$package"/LICENSE*)
  printf '== %s\n\n%s\n\n' "${package#*node_modules/}" "$(cat "${licences[-1]}")"
done >"$out/licences.txt"
