#!/usr/bin/env bash
# Writes cluster.tar.gz with the binary of 11ddd0a: `record.sh PROGRAM`.
set -euo pipefail
program=$(realpath "$1") out=$(realpath "$(dirname "$0")")/cluster.tar.gz
work=$(mktemp -d)
trap '"$program" devnet down --dir "$work/net"; rm -rf "$work"' EXIT
cd "$work"
wmall() { "$program" --quiet "$@"; }
export WMALL_CONFIG=net/client.toml WMALL_KEY=net/accounts/operator.key

# No other test uses this loopback address, so the recorded ports are free.
wmall devnet up --dir net --detach --ip 127.37.0.2 --metadata 1 --data 3 --pgs 16 --disk-bytes 256M \
  --scheme 3x --scheme rs:2+1 --validators 4 --segment-blocks 10 --snapshot-blocks 20
mkdir saved
seq 3000 >saved/content
wmall bucket create kept --retain 50years --max-objects 100
wmall bucket create coded --pool rs-2-1 --undelete 50years
wmall put saved/content kept/blocks/1 --ack all
seq 4000 | wmall put - coded/live --ack all
seq 500 | wmall put - coded/removed --ack all
wmall rm coded/removed
seq 600 | wmall put - --ack all | tail -1 >saved/pinned.cid
wmall proof "$(cat saved/pinned.cid)" --chunk 0 >saved/proof.json
wmall node token create --role client --name alice --scope kept:read | tail -1 >alice.token
wmall user init --join "$(cat alice.token)" --dir saved/alice

wmall chain key new saved/payee.key | sed -n 's/^account *//p' >saved/payee.account
echo fixture >saved/passphrase
wmall chain key export saved/payee.key saved/payee.pem --passphrase-file saved/passphrase
wmall chain token saved/rpc-tokens till >saved/till.token
for _ in $(seq 5); do wmall chain transfer "$(cat saved/payee.account)" 2 >/dev/null; done
until wmall -o json chain status | tr -d ' ' | grep -m1 '"persisted_height"' | grep -q ':[3-9][0-9]'; do sleep 1; done
wmall chain export --height 5 -O saved/export
wmall chain verify --height 5 --from saved/export --save saved/checkpoint
wmall meta snapshot save saved/backup.snap

for node in net/nodes/validator-* net/nodes/data-* net/nodes/metadata-*; do
  wmall devnet stop "$(basename "$node")" --dir net
done
find net -type f -size +64k -exec fallocate --dig-holes {} \;
tar --sparse --owner=0 --group=0 --exclude=ballast --exclude=control --exclude="*.log" --exclude=net/prometheus -czf "$out" net saved
