#!/usr/bin/env bash
# Packs the Python and TypeScript SDKs of a checkout, and installs them in the working directory: `install.sh CHECKOUT`.
# Tests share one installation for each content of the sources.
set -euo pipefail
clients=$(realpath "$1")/client
repository=$(realpath "$(dirname "$0")/../..")
sources() { tar -C "$clients" --sort=name --mtime=@0 --exclude={node_modules,dist,__pycache__} -c js python; }

installed=$repository/target/sdks/$(sources | sha256sum | cut -c1-16)
mkdir -p "$installed"
exec 9<"$installed"
flock 9
if [ ! -e "$installed/complete" ]; then
  (
    cd "$installed"
    rm -rf ./*
    # Packing writes to the package's directory, so it works on a copy.
    sources | tar -x --touch js
    pip wheel -q --no-deps --no-build-isolation "$clients/python"
    pip install -q --no-deps --target python wmall-*.whl

    ln -s "$repository/client/js/node_modules" js/
    npm pack --silent ./js
    echo '{"type": "module"}' >package.json
    npm install --silent --prefer-offline --no-audit --no-fund ./wmall-*.tgz
    touch complete
  )
fi
cp -a "$installed"/* .
