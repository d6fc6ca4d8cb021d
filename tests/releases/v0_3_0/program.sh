#!/usr/bin/env bash
# A script written against the command line of 90a1761a. It must keep working unchanged.
#
# `program.sh PROGRAM DEVNET NAME` runs after the script of 0.2.0, in its directory and with its name. The devnet needs
# an explorer.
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
WMALL_MAILBOX=$(cat "$net/explorer.url")
export WMALL_CONFIG=$net/client.toml WMALL_KEY=$net/accounts/merchant-1.key WMALL_MAILBOX CACHE_DIRECTORY=cache

wmall pool create "$name-cold" --scheme rs:2+1 --pgs 8
wmall bucket create "$name-old" --pool 3x
wmall put content "$name-old/区块" --ack all
wmall bucket move "$name-old" --pool "$name-cold" --wait
says "$name-cold" file show "$name-old/区块"
wmall bucket lifecycle set "$name-old" logs --prefix logs/ --older-than 90d --expire
says logs/ bucket lifecycle ls "$name-old"
says 区块 ls "$name-old" --versions
says '"copied": 1\b' -o json mirror "$name-old" "$name-copy"
wmall get "$name-copy/区块" -O - | cmp - content

bob=$(wmall chain key new first.key | grep -o 'wmall1[a-z0-9]*')
sends chain transfer "$bob" --asset POINT --amount 10
sends chain key rotate -O bob.key --key first.key
sends member staff set "$bob" --right rates
says rates member staff ls TEA
sends member staff rm "$bob"

sends message register
sends message register --key bob.key
wmall message send --to TEA "$name 好" --key bob.key
says "$name 好" message ls

card=$(sends -o json contract deploy "$(dirname "$0")/stamp-card.wasm" 9 5 1 --name "$name" | grep -oP '^  "contract": \K[0-9]+')
says '"output": "1"' -o json contract call "$card" buy --pay 1 --key bob.key
soon says "$bob" contract state "$card"

wmall data export --shop TEA --dir tables
grep -rq "$bob" tables
wmall chain audit
