#!/usr/bin/env bash
# The journeys that need one machine.
# shellcheck source-path=SCRIPTDIR
source "$(dirname "$0")/reader.sh"

head -c 3000000 /dev/urandom >block-1.blk
typed 'README: Try it by hand'
cmp block-1.blk back.blk

fill FILE block-1.blk
typed 'README: For a validator' 1,4
fill ACCOUNT "$(said account)"
typed 'README: For a validator' '5,$'

browse() { curl -fsgL --noproxy '*' -m 20 -b cookies -c cookies -o page "$1"; }
shows() { browse "$1" && grep -q "$2" page; }
lacks() { browse "$1" && ! grep -q "$2" page; }
typed 'README: For an ops team' 1,7
running[prometheus]=$!
link=$(grep -o 'http://[^ ]*' "$top/said" | sed -n 1p)
dashboard=${link%login*} alerts=http://$net.0.1:9090/api/v1/alerts
browse "$link"
typed 'README: For an ops team' 8
eventually shows "$dashboard" NODES_DOWN
eventually shows "$alerts" NODES_DOWN
typed 'README: For an ops team' 9
eventually lacks "$dashboard" 'NODES_DOWN\|CHUNKS_'
eventually lacks "$alerts" NODES_DOWN

# The guide begins as the README does.
rm -r proof
typed 'validator: For a validator' '7,$'
