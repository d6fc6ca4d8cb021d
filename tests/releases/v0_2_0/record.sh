#!/usr/bin/env bash
# Writes cluster.tar.xz with the binary of 929e7272: `record.sh PROGRAM`. Needs curl, jq and openssl.
set -euo pipefail
program=$(realpath "$1")
out=$(realpath "$(dirname "$0")")/cluster.tar.xz
work=$(mktemp -d)
trap 'jobs -p | xargs -r kill || true; "$program" devnet down --dir "$work/net"; rm -rf "$work"' EXIT
cd "$work"
wmall() { "$program" --quiet --timeout 120s "$@"; }
channel() { wmall --config net/channels/channel-1.toml "$@"; }
export WMALL_CONFIG=net/client.toml WMALL_KEY=net/accounts/operator.key
shop=net/accounts/merchant-1.key

# No other test uses this loopback address, so the recorded ports are free.
wmall devnet up --dir net --detach --ip 127.37.0.3 --metadata 1 --data 3 --pgs 16 --disk-bytes 256M \
  --scheme 3x --scheme rs:2+1 --validators 4 --segment-blocks 20 --snapshot-blocks 200 --merchants 2 --channels 1 --gateway
mkdir saved

# The kinds of data that format 2 had.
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
wmall chain key new saved/payee.key
wmall -o json chain key show saved/payee.key | jq -r .account >saved/payee.account
echo fixture passphrase >saved/passphrase
wmall chain key export saved/payee.key saved/payee.pem --passphrase-file saved/passphrase
for _ in $(seq 5); do wmall chain transfer "$(cat saved/payee.account)" 2; done

# An object with attributes, and an unfinished multipart upload.
# shellcheck source=/dev/null
. net/gateway.env
s3() {
  curl -fsS --aws-sigv4 aws:amz:us-east-1:s3 --user "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" \
    -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' "$AWS_ENDPOINT_URL$1" "${@:2}"
}
wmall bucket create web
s3 /web/page -T saved/content -H 'content-type: text/csv' -H 'cache-control: max-age=60' -H 'x-amz-meta-height: 17'
s3 '/web/parts?uploads=' -X POST -H 'content-type: text/plain' | grep -oP '(?<=<UploadId>)[^<]*' >saved/upload.id
s3 "/web/parts?partNumber=1&uploadId=$(cat saved/upload.id)" -T saved/content

# A sealed bucket with two keys.
wmall bucket create sealed --sealed
seq 100 | wmall put - sealed/first --ack all
wmall seal rotate sealed
seq 200 | wmall put - sealed/订单 --ack all

# A private record, and a hidden balance.
wmall chain key new saved/bank.key
bank=$(wmall -o json chain key show saved/bank.key | jq -r .account)
wmall bucket create invoices --undelete 0s
wmall private create invoices --bucket invoices --key $shop
wmall private register --key saved/bank.key
wmall private grant invoices "$bank" --key $shop
seq 300 >invoice
wmall private put invoices invoice --key $shop | tail -1 | grep -oE '[0-9a-f]{64}' >saved/record.id
wmall private disclose invoices "$(cat saved/record.id)" -O saved/disclosure --key saved/bank.key
wmall hidden enable --asset 0
wmall hidden shield --amount 100
wmall hidden transfer "$bank" --amount 12.50

# A keystore that the wallet's own page creates, and points for its account.
"$program" wallet open --keystore saved/wallet.keystore >wallet.out &
until link=$(grep -om1 'http://[^ ]*' wallet.out); do sleep 0.2; done
curl -fsS -c cookies "$link"
curl -fsS -b cookies -H "Origin: ${link%/open*}" "${link%/open*}/keystore/create" -o /dev/null \
  -d 'passphrase=fixture+passphrase&again=fixture+passphrase'
kill $!
wmall chain key import saved/wallet.keystore wallet.key --passphrase-file saved/passphrase
wmall points award --key $shop --to "$(wmall -o json chain key show wallet.key | jq -r .account)" --points 4321 --reference wallet

# Both chains have archived blocks.
for _ in $(seq 3); do channel chain transfer "$bank" 7; done
for client in wmall channel; do
  until $client -o json chain status | jq -e '.persisted_height >= 20' >/dev/null; do sleep 1; done
done
wmall chain export --height 5 -O saved/export
wmall chain verify --height 5 --from saved/export --save saved/checkpoint
wmall meta snapshot save saved/backup.snap

# A connector accepts two sales after the validators have stopped, and is killed.
echo sixteen bytes or more >webhook.secret
"$program" points connector run --key $shop --per 2 --dir queue --webhook-secret webhook.secret --listen 127.0.0.1:0 >till.out &
until url=$(grep -om1 'http://[^/]*' till.out); do sleep 0.2; done
stop() { for node; do wmall devnet stop "$(basename "$node")" --dir net; done; }
stop net/nodes/*validator*
for body in '{"reference": "R-1", "member": "7", "amount": "10.00"}' '{"reference": "小票-2", "member": "7", "amount": "6"}'; do
  signature=$(printf %s "$body" | openssl dgst -sha256 -hmac "$(cat webhook.secret)" -r | cut -d' ' -f1)
  curl -fsS "$url/sales" -H "X-Wmall-Signature: sha256=$signature" -d "$body"
done
kill -9 $!

stop net/nodes/gateway-* net/nodes/data-* net/nodes/metadata-*
find net -type f -size +64k -exec fallocate --dig-holes {} \;
tar --sparse --owner=0 --group=0 --exclude=ballast --exclude=control --exclude="*.log" --exclude=net/prometheus \
  --sort=name -cJf "$out" net saved queue
