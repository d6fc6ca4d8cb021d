#!/usr/bin/env bash
# Follows the documents that need only a devnet.
# shellcheck source-path=SCRIPTDIR
source "$(dirname "$0")/reader.sh"

typed 'README: Install and run' 3
head -c 3000000 /dev/urandom >block-1.blk
typed 'README: Try it by hand'
cmp block-1.blk back.blk

(
  PATH=$(dirname "$0")/../../target/tools/s3/bin:$PATH
  export AWS_EC2_METADATA_DISABLED=true no_proxy='*'
  typed 'gateway: Try it'
  cmp block-1.blk shared.blk
  cmp block-1.blk public.blk
)

(
  mkdir merchants && cd merchants
  fill 'dir shops' "dir $top/shops"
  fill '=shops/' "=$top/shops/"
  fill ' shops/' " $top/shops/"
  typed 'points: Try it' 1,3
  fill_account alice.key
  typed 'points: Try it' 4,8
  typed 'till: Import an export'
  eventually reports '"balance":"20"' points balance --member 1001
  typed 'points: Try it' 9
)

typed 'client: Before you start'
cp block-1.blk report.pdf
typed 'client: Store files'
cmp report.pdf downloads/report.pdf
mkdir -p era/a
cp report.pdf era/a/1.era
echo 1 >era/index.txt
typed 'client: Directories'
diff -r era restored
typed 'client: Accounts and transfers' 1,2
fill_account alice.key
typed 'client: Accounts and transfers' '3,$'
typed 'client: Records and proofs'

typed 'operate: Users and buckets' 1,2
fill '=TOKEN' "=$(last_line)"
typed 'operate: Users and buckets' 3,4
wmall --config ~/.config/wmall/client.toml put report.pdf ledger/first

browse() { curl -fsgL --noproxy '*' -m 20 -b cookies -c cookies -o page "$1"; }
shows() { browse "$1" && grep -q "$2" page; }
lacks() { browse "$1" && ! grep -q "$2" page; }
typed 'operate: Monitor'
typed 'capacity: Plan capacity'
typed 'operate: Rehearse an alert' 1,2
running[prometheus]=$!
link=$(grep -o 'http://[^ ]*' "$top/said" | sed -n 1p)
dashboard=${link%login*} alerts=http://$net.0.1:9090/api/v1/alerts
browse "$link"
typed 'operate: Rehearse an alert' 3
eventually shows "$dashboard" NODES_DOWN
eventually shows "$alerts" NODES_DOWN
typed 'operate: Rehearse an alert' 4
eventually lacks "$dashboard" 'NODES_DOWN\|CHUNKS_'
eventually lacks "$alerts" NODES_DOWN
