#!/usr/bin/env bash
# A script written against the command line of 20841479. It must keep working unchanged.
#
# `program.sh PROGRAM DEVNET NAME` runs after the scripts of 0.2.0 and 0.3.0, in their directory and with their name.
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
decides() {
  wmall "$@" --out decision
  wmall chain council sign decision --key "$net/accounts/operator.key"
  sends chain submit decision
  rm decision
}
export WMALL_CONFIG=$net/client.toml WMALL_KEY=$net/accounts/merchant-1.key CACHE_DIRECTORY=cache

says '"copied": 0\b' -o json mirror "$name-old" "$name-copy" --repair
says '"unchanged": 1\b' -o json mirror "$name-old" "$name-copy" --if-newer replace
says "$name-cold" capacity
says 0.70 capacity plan --add 1x16T@zone-1
wmall capacity history
wmall meta review
wmall node ok-to-stop validator-1

if ! says CNY currency show; then
  decides currency name CNY
  decides currency list SGD
fi
says SGD currency show

carol=$(wmall chain key new carol.key | grep -o 'wmall1[a-z0-9]*')
sends chain transfer "$carol" --asset POINT --amount 10
order=$(sends -o json order place TEA "$name=1" --address home.txt --key carol.key | grep -oP '^  "order": \K[0-9]+')
says '4\.5' chain positions "$carol"
sends order accept "$order"
sends order ship "$order"
sends order receive "$order" --key carol.key
for _ in 1 2; do sends order refund "$order" --amount 1.25 --reference "$name"; done
soon says '"balance": 67500\b' -o json chain statement "$carol" --asset POINT

sends member staff set "$carol" --right manager --daily-limit 10 --daily-points 100
says manager member staff ls TEA
sends member staff rm "$carol"

echo passphrase of a test >passphrase
export WMALL_KEY_PASSPHRASE_FILE=passphrase
wmall chain key new encrypted.key --encrypt
wmall chain ready --key encrypted.key --address 127.0.0.1:7600 --out ready
wmall chain audit
