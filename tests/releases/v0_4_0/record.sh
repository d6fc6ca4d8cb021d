#!/usr/bin/env bash
# Writes cluster.tar.xz with the binary of 20841479: `record.sh PROGRAM`. Needs jq, and `make test-tools`.
set -euo pipefail
program=$(realpath "$1")
here=$(realpath "$(dirname "$0")")
contracts=$here/../../../client/contracts
out=$here/cluster.tar.xz
work=$(mktemp -d)
trap 'jobs -p | xargs -r kill || true; "$program" devnet down --dir "$work/net"; rm -rf "$work"' EXIT
cd "$work"
wmall() { "$program" --quiet --timeout 120s "$@"; }
channel() { wmall --config net/channels/channel-1.toml "$@"; }
export WMALL_CONFIG=net/client.toml WMALL_KEY=net/accounts/operator.key
shop=net/accounts/merchant-1.key

# No other test uses this loopback address, so the recorded ports are free.
wmall devnet up --dir net --detach --ip 127.37.0.5 --metadata 1 --data 3 --pgs 16 --disk-bytes 256M \
  --scheme 3x --scheme rs:2+1 --validators 4 --segment-blocks 20 --snapshot-blocks 200 --merchants 2 --channels 1 --gateway --explorer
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

# Versions with tags, a retention, a legal hold and a delete marker.
s3 /vault -X PUT -H 'x-amz-bucket-object-lock-enabled: true'
s3 /vault/a -T saved/content -H 'x-amz-tagging: city=%E4%B8%8A%E6%B5%B7' \
  -H 'x-amz-object-lock-mode: COMPLIANCE' -H 'x-amz-object-lock-retain-until-date: 2100-01-01T00:00:00Z'
s3 /vault/a -T invoice -H 'x-amz-object-lock-legal-hold: ON'
wmall rm vault/a
wmall -o json ls vault --versions >saved/versions.json

# A bucket that has moved to another pool, its lifecycle rule, and its mirror.
wmall bucket create moved --pool 3x
seq 700 | wmall put - moved/first --ack all
wmall bucket move moved --pool rs-2-1 --wait
wmall bucket lifecycle set moved logs --prefix logs/ --older-than 50years --expire
CACHE_DIRECTORY=saved/cache wmall mirror moved copy --max-lag 1s

# A mailbox with a message and a follower.
WMALL_MAILBOX=$(cat net/explorer.url)
export WMALL_MAILBOX
wmall bucket lifecycle set mailbox messages --prefix messages/ --older-than 50years --expire
new_account() { wmall chain key new "saved/$1.key" | grep -o 'wmall1[a-z0-9]*'; }
buyer=$(new_account buyer)
wmall chain transfer "$buyer" --asset POINT --amount 10 --key $shop
wmall mall open --key $shop
for key in $shop saved/buyer.key; do wmall message register --key "$key"; done
wmall message send --to TEA '有蓝色的吗?' --key saved/buyer.key
wmall message follow TEA --key saved/buyer.key

# A stamp card with one of two stamps, and a staff key for each right.
wmall contract deploy "$contracts/build/stamp-card.wasm" 50000 2 20 --name 集点卡 --key $shop
wmall member staff set "$(wmall -o json contract show 1 | jq -r .address)" --right till --daily-limit 100 --key $shop
wmall contract call 1 buy --pay 5 --key saved/buyer.key
for right in till finance rates; do
  wmall member staff set "$(new_account $right)" --right $right --daily-limit 100000 --key $shop
done

# A phone's wallet, and a till screen that works for the shop.
BUYER=$buyer node "$here/record.mjs" "$program" "$work/net"

# A stablecoin gateway is killed with one deposit credited, one waiting, and a payout that was burnt but not paid.
"$contracts/node_modules/.bin/anvil" --host 127.37.0.5 --port 8545 --slots-in-an-epoch 8 --silent &
evm_url=http://127.37.0.5:8545
rpc() { curl -fsS $evm_url --json "{\"jsonrpc\": \"2.0\", \"id\": 1, \"method\": \"$1\", \"params\": [${2:-}]}" | jq -r .result; }
evm() { wmall -o json evm "$@" --rpc $evm_url; }
mine_until() { until "$@" >/dev/null; do rpc anvil_mine 17 && sleep 1; done; }
until rpc eth_chainId; do sleep 0.2; done
own=$(wmall -o json evm key new saved/own.evm | jq -r .address)
evm gateway init --dir coins >gateway.json
printf 'client = "../net/client.toml"\npoll = "1s"\nresend = "2s"\n' >coins/evm.toml
for address in "$own" "$(jq -r .address gateway.json)"; do rpc anvil_setBalance "\"$address\", \"0xffffffffffffffffff\""; done
node "$contracts/test/ethers.mjs" $evm_url >saved/coin.address
node "$contracts/test/ethers.mjs" $evm_url "$(cat saved/coin.address)" transfer "$own" 500000000000000000000
wmall member admit "$(jq -r .account gateway.json)" --name Coins --role gateway --out decision
wmall chain council sign decision
wmall chain submit decision
"$program" --config coins/evm.toml evm vault --coin "$(cat saved/coin.address)" --price 1 --owner "$own" --daily-limit 1000 --minimum 2 &
mine_until test ! -d /proc/$!
wait $!
"$program" --config coins/evm.toml evm gateway run &
depositor=$(new_account depositor)
evm deposit "$depositor" --amount 100 --evm-key saved/own.evm
mine_until jq -e '.deposits == {next: 1, open: []}' coins/queue.json
evm deposit "$depositor" --amount 50 --evm-key saved/own.evm
# The saved EVM chain lacks the payment, as after a reorganisation.
rpc anvil_dumpState >saved/anvil.state
wmall evm withdraw 0x1111111111111111111111111111111111111111 --amount 10 --reference out --key saved/depositor.key
until jq -e '.payouts == {next: 1, open: [0]}' coins/queue.json >/dev/null; do sleep 0.2; done
kill -9 $!

# A mirror's copies of versions, and a lifecycle configuration as an S3 client wrote it.
CACHE_DIRECTORY=saved/cache wmall mirror vault vault-copy
rule='<ID>parts</ID><Filter><Prefix>tmp/</Prefix></Filter><Status>Disabled</Status><Expiration><Days>18000</Days></Expiration>'
s3 '/web?lifecycle=' -X PUT -H 'content-type: application/xml' -d "<LifecycleConfiguration><Rule>$rule</Rule></LifecycleConfiguration>"

# Currencies with reported rates, and a gateway in SGD that owes a payout.
decide() { wmall "$@" --out decision && wmall chain council sign decision && wmall chain submit decision && rm decision; }
rm decision
decide currency name CNY
decide currency list SGD
decide currency reporters "$(new_account reporter-1)" "$(new_account reporter-2)" "$(new_account reporter-3)"
printf 'Date,CNY,SGD\n%s,7.80,1.50\n' "$(date -u +%F)" >rates.csv
for key in saved/reporter-?.key; do wmall currency post rates.csv --key "$key"; done
straits=$(new_account straits)
traveller=$(new_account traveller)
decide member admit "$straits" --name 'Straits Bank' --role gateway
wmall reserve currency SGD --held 0 --key saved/straits.key
wmall reserve attest "$traveller" --amount 1000 --currency SGD --reference wire --key saved/straits.key
wmall reserve withdraw "$straits" --amount 100 --currency SGD --reference payout --key saved/traveller.key

# A manager, and a closed order of which a part is refunded.
wmall member staff set "$(new_account manager)" --right manager --daily-limit 100 --daily-points 100 --key $shop
printf 'sku,name,price,stock\nMUG,Mug,12.00,8\n' >catalogue.csv
wmall mall import catalogue.csv --key $shop
wmall order place TEA MUG=2 --key saved/traveller.key
wmall order accept 1 --key $shop
wmall order ship 1 --key $shop
wmall order receive 1 --key saved/traveller.key
wmall order refund 1 --amount 5 --reference chipped --key $shop
wmall -o json chain account "$traveller" >saved/traveller.json

# A stopped contract, and a frozen merchant.
wmall contract deploy "$contracts/build/stamp-card.wasm" 50000 2 20 --name Stopped --key $shop
wmall contract stop 2 --key $shop
decide member suspend NOODLE

# A key in a PKCS#11 token, and an encrypted key.
mkdir saved/tokens
echo "directories.tokendir = $work/saved/tokens" >softhsm.conf
export SOFTHSM2_CONF=$work/softhsm.conf WMALL_KEY_PASSPHRASE_FILE=saved/passphrase
softhsm2-util --init-token --free --label bank --so-pin 4711 --pin "$(cat saved/passphrase)"
wmall chain key new saved/token.key --pkcs11-module /usr/lib/softhsm/libsofthsm2.so --pkcs11-token bank
wmall chain key new saved/encrypted.key --encrypt
for kind in token encrypted; do wmall chain ready --key saved/$kind.key --address 127.0.0.1:7600 --out saved/$kind.ready; done

# Both chains have archived blocks.
for _ in $(seq 21); do channel chain transfer "$bank" 1; done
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

stop net/nodes/explorer-* net/nodes/gateway-* net/nodes/data-* net/nodes/metadata-*
find net -type f -size +64k -exec fallocate --dig-holes {} \;
tar --sparse --owner=0 --group=0 --exclude=ballast --exclude=control --exclude="*.log" --exclude=net/prometheus \
  --sort=name -cJf "$out" net saved queue coins
