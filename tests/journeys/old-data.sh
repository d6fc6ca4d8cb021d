#!/usr/bin/env bash
# Follows the guides that move, expire and mirror objects.
# shellcheck source-path=SCRIPTDIR
source "$(dirname "$0")/reader.sh"

wmall devnet up --dir net --metadata 1 --data 6 --detach
wmall devnet up --dir other --metadata 1 --data 3 --detach
export WMALL_CONFIG=net/client.toml
head -c 300000 /dev/urandom >block
wmall bucket create logs
wmall bucket create blocks
wmall put block blocks/0001

fill 30d 1s
eventually prints 'moves +1 object' bucket move blocks --pool rs-4-2 --older-than 1s --dry-run
typed 'archive: Move objects to another pool'
printed cold
typed 'archive: Move and expire objects by age'

typed 'mirror: Mirror a bucket'
eventually "$WMALL_BIN" --config other/client.toml get blocks/0001 -O copy
cmp block copy
