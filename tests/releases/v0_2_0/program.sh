#!/usr/bin/env bash
# A script written against the command line of 929e7272. It must keep working unchanged.
#
# `program.sh PROGRAM DEVNET NAME` runs in an empty directory, against a devnet with two merchants and WMALL. NAME must
# differ between runs.
set -euxo pipefail
program=$1
net=$2
name=$3
wmall() { "$program" --quiet --timeout 120s "$@"; }
says() { wmall "${@:2}" >output && grep -qE "$1" output; }
soon() { for _ in $(seq 100); do "$@" && return; sleep 0.2; done; cat output; false; }
heights() { wmall -o json chain status | grep -oP '"final_height": \K[0-9]+' | sort -n; }
all_reached() { [ "$(heights | sed -n 1p)" -ge "$1" ]; }
# Waits until every validator has the transaction, because any of them may serve the next command.
sends() { wmall "$@" && soon all_reached "$(heights | tail -1)"; }
export WMALL_CONFIG=$net/client.toml WMALL_KEY=$net/accounts/merchant-1.key

seq 3000 >content
wmall bucket create "$name"
wmall bucket create "$name-sealed" --sealed
for bucket in "$name" "$name-sealed"; do
  wmall put content "$bucket/区块/1" --ack all
  says 区块/1 ls "$bucket/区块/"
  wmall get "$bucket/区块/1" -O - | cmp - content
done
wmall rm "$name/区块/1"
wmall undelete "$name/区块/1"
wmall verify "$name/区块/1" --deep
wmall user init --join "$(wmall node token create --role client --name "$name" --scope "$name:read" | tail -1)" --dir user
wmall --config user/client.toml get "$name/区块/1" -O - | cmp - content
says data-1 -o json status
says "$name" user ls
says validator-1 upgrade status
wmall events
wmall capacity

says validator-1 chain status
wmall chain genesis verify --dir "$net/genesis"
alice=$(wmall chain key new alice.key | grep -o 'wmall1[a-z0-9]*')
sends chain transfer "$alice" 25 --memo 茶 --reference "$name" --key "$net/accounts/operator.key"
sends reserve attest "$alice" --amount 20 --reference "$name" --key "$net/accounts/gateway.key"
sends points award --to "$alice" --points 500 --reference "$name"
sends exchange convert TEA NOODLE --points 400 --key alice.key
soon says NOODLE chain account "$alice"
soon says '"balance": 100\b' -o json chain statement "$alice" --asset TEA
wmall chain statement "$net/accounts/operator.key"
wmall chain statement "$WMALL_KEY" --asset POINT
wmall chain history "$alice"
wmall settlement show TEA

sends mall open --address-bucket "$name"
printf 'sku,name,category,price,stock\n%s,绿茶,Drinks,4.50,20\n' "$name" >catalogue.csv
sends mall import catalogue.csv
echo 1 High Street >home.txt
sends order place TEA "$name=2" --address home.txt --key alice.key
soon says '9\.0' order ls --shop TEA --open
wmall chain statement "$alice" --asset POINT

sends private create "$name" --bucket "$name"
record=$(sends private put "$name" content | tail -1 | grep -oE '[0-9a-f]{64}')
wmall private get "$name" "$record" -O record
cmp record content

wmall chain export --height 5 -O export
wmall chain verify --height 5 --from export
wmall chain audit
