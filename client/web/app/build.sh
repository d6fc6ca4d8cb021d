#!/usr/bin/env bash
# Bundles the phone wallet and the till screen into a directory: `client/web/app/build.sh DIRECTORY`.
set -euo pipefail
out=$(realpath -m "$1")
cd "$(dirname "$0")"
# @hpke/common imports `crypto` only where the platform has no Web Crypto.
node_modules/.bin/esbuild main.tsx worker.ts style.css --bundle --minify --format=esm --charset=utf8 \
  --target=chrome110,safari16.4,firefox115 --external:crypto --legal-comments=none --log-level=warning --outdir="$out" \
  --banner:js='// Built from client/web/app by "make app". The licences of its libraries are in licences.txt.'
for package in ../../js/node_modules/{@hpke/{common,core},@noble/{curves,hashes},@scure/base} node_modules/{@scure/bip39,preact,qr}; do
  licences=("$package"/LICENSE*)
  printf '== %s\n\n%s\n\n' "${package#*node_modules/}" "$(cat "${licences[-1]}")"
done >"$out/licences.txt"
