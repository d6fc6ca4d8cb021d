#!/usr/bin/env bash
# Follows docs/guides/consortium.md. This script only changes machine, fills in placeholders, waits and asserts:
# every file is written and copied by a command of the guide.
# shellcheck source-path=SCRIPTDIR
source "$(dirname "$0")/reader.sh"

step() { typed "consortium: $1" "${2:-}"; }
key_of() { field key chain key show "$top/$1"; }
account_of() { field account chain key show "$top/$1"; }

# The guide's hosts are loopback addresses here.
for n in 1 2 3 4; do fill "v$n.example:8600\"" "$net.3.$n:8600\""; done
member() {
  on "v$1.example"
  fill validator-1 "validator-$1"
  fill shop "member-$1"
  fill 0.0.0.0 "$net.3.$1"
  for before in = DNS: '--address '; do fill "${before}v1.example" "${before/DNS/IP}$net.3.$1"; done
}
client() {
  on shop.example
  fill shop shop
}
# Waits until the node has read the genesis, which step 7 overwrites.
start_node() {
  step '6. Start the validators'
  eventually grep -q 'validator up' node.log
}
join_store() {
  member "$1"
  on store.example
  step '5. Give the validators access to the store' 3
  fill '=TOKEN' "=$(last_line)"
  member "$1"
  step '5. Give the validators access to the store' 4
}

on store.example
step 'Before you start' 1,2
on hub.example
step 'Before you start' 3

council=
for n in 1 2 3 4; do
  member $n
  step '1. Configure each validator'
  council+=" --council $(key_of "v$n.example/member.key")"
done
for n in 1 2 3 4; do
  member $n
  step '2. Create client tokens' 1,2
done
client
step '2. Create client tokens'

on hub.example
fill ' --council KEY --council KEY --council KEY --council KEY' "$council"
fill '"ACCOUNT"' "\"$(account_of shop.example/treasury.key)\""
step '3. Draft the genesis'
for n in 1 2 3 4; do
  member $n
  step '4. Sign the genesis' 1,3
done
for n in 1 2 3 4; do
  member $n
  step '4. Sign the genesis' 4,5
done

fill chain-0123456789abcdef "$(field buckets chain genesis verify --dir genesis)"
on store.example
step '5. Give the validators access to the store' 1,2
for n in 1 2 3 4; do
  join_store $n
  start_node
done
for n in 1 2 3 4; do
  member $n
  step '7. Configure the clients'
done
client
step '7. Configure the clients'
eventually reports '("state":"active".*){4}' chain status
fill 'ACCOUNT 250' "$(account_of v1.example/member.key) 250"
step '8. Use the chain'
reports '"balance":999750' chain account treasury.key
eventually reports '"persisted_height":[1-9]' chain status

# A fifth member starts as a follower, and then replaces the fourth.
member 5
step '1. Configure each validator'
step '2. Create client tokens' 1,2
step '4. Sign the genesis' 4,5
join_store 5
fill '"KEY"' "\"$(key_of v5.example/validator.key)\""
for n in 1 2 3 4; do
  member $n
  step '6. Start the validators' 1,2
  step 'Add a follower'
done
member 5
start_node
fill 'v4.example:8600"' "$net.3.5:8600\""
step '7. Configure the clients'
eventually reports '"state":"watching"' chain status

fill '--remove KEY' "--remove $(key_of v4.example/validator.key)"
step 'Change the validator set' 1,3
for n in 1 2 3; do
  member $n
  step 'Change the validator set' 4,6
done
step 'Change the validator set' 7
eventually reports "$net.3.5:7600" chain seats

fill 'snapshots --archive --council KEY' "snapshots --archive $council"
typed 'recover-chain: Start a successor chain'

client
step '7. Configure the clients'
eventually reports '("state":"active".*){4}' chain status
step '8. Use the chain'
reports '"balance":999500' chain account treasury.key
