#!/usr/bin/env bash
# Bundles the phone wallet and the till screen into a directory: `client/web/app/build.sh DIRECTORY`.
set -euo pipefail
out=$(realpath -m "$1")
cd "$(dirname "$0")/.."
# @hpke/common imports `crypto` only where the platform has no Web Crypto.
node_modules/.bin/esbuild app/main.tsx app/worker.ts app/style.css --bundle --minify --format=esm --charset=utf8 \
  --target=chrome110,safari16.4,firefox115 --external:crypto --legal-comments=none --log-level=warning --outdir="$out" \
  --banner:js='// Built from client/web/app by "make app". The licences of its libraries are in licences.txt.'
for package in @hpke/common @hpke/core @noble/curves @noble/hashes @scure/base @scure/bip39 preact qr; do
  licences=("node_modules/$package"/LICENSE*)
  printf '== %s\n\n%s\n\n' "$package" "$(cat "${licences[-1]}")"
done >"$out/licences.txt"
