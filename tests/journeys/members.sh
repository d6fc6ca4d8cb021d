#!/usr/bin/env bash
# Follows docs/guides/consortium.md. This script only changes machine, fills in placeholders, waits and asserts:
# every file is written and copied by a command of the guide.
# shellcheck source-path=SCRIPTDIR
source "$(dirname "$0")/reader.sh"

step() { typed "consortium: $1" "${2:-}"; }
key_of() { field key chain key show "$top/$1"; }
account_of() { field account chain key show "$top/$1"; }

# Gives the machine a PKCS#11 token, in which the guide's commands generate its keys.
use_token() {
  export SOFTHSM2_CONF=$PWD/softhsm.conf WMALL_KEY_PASSPHRASE_FILE=$PWD/pin
  [ ! -d softhsm ] || return 0
  mkdir softhsm
  echo "directories.tokendir = $PWD/softhsm" >softhsm.conf
  echo 4711 >pin
  softhsm2-util --init-token --free --label bank --so-pin 4711 --pin 4711 >/dev/null
}
for command in 'validator init' 'key new member.key' 'key new treasury.key'; do
  fill "$command" "$command --pkcs11-module /usr/lib/softhsm/libsofthsm2.so --pkcs11-token bank"
done

# The guide's hosts are loopback addresses here.
for n in 2 5; do fill "v$n.example" "$net.3.$n"; done
member() {
  on "v$1.example"
  use_token
  fill validator-1 "validator-$1"
  fill shop "member-$1"
  fill 0.0.0.0 "$net.3.$1"
  fill v1.example "$net.3.$1"
}
client() {
  on shop.example
  use_token
}
# configure_client SIGNER MACHINE...: a member signs a token, and sends it to another machine.
configure_client() {
  member "$1"
  step '7. Configure the clients' 1
  "${@:2}"
  mv "$top/v$1.example/token" token.new
  mv token.new token
  step '7. Configure the clients' 2,5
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

council=
for n in 1 2 3 4; do
  member $n
  step '1. Configure each validator'
  step '2. Create the accounts' 1
  council+=" --council $(key_of "v$n.example/member.key")"
done
client
step '2. Create the accounts' 2

on hub.example
fill ' --council KEY --council KEY --council KEY --council KEY' "$council"
fill :ACCOUNT: ":$(account_of shop.example/treasury.key):"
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
for n in 1 2 3 4; do configure_client $n member $n; done
mv "$top/v1.example/token" "$top/v1.example/own-token"
configure_client 1 member 5
configure_client 1 client
mv "$top/v1.example/own-token" "$top/v1.example/token"
eventually reports '("state":"active".*){4}' chain status
fill 'ACCOUNT 250' "$(account_of v1.example/member.key) 250"
step '8. Use the chain'
reports '"balance":999750' chain account treasury.key
eventually reports '"persisted_height":[1-9]' chain status

# Other TLS libraries trust the same keys.
wmall chain authorities >validators.pem
call() {
  curl -sS --fail --cacert "$top/shop.example/validators.pem" -H "authorization: Bearer $(cat "$2")" \
    --json '{"jsonrpc":"2.0","id":1,"method":"chain_status"}' "https://$net.3.$1:8600"
}
call 2 token | grep validator-2

# A fifth member starts as a follower, and then replaces the fourth.
member 5
step '1. Configure each validator'
join_store 5
for command in allow authorities; do fill "$command KEY" "$command $(key_of v5.example/validator.key)"; done
for n in 1 2 3 4; do
  member $n
  step 'Add a follower' 1,2
done
member 5
start_node
step 'Add a follower' 3,4
eventually reports '"state":"watching"' chain status
step 'Add a follower' 5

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

# The shop's client finds the new validator, and drops the old one, without a change to its configuration.
member 4
stop
client
eventually reports '("state":"active".*){4}' chain status
reports '"name":"validator-5"' chain status
eventually prints 'ok to stop' node ok-to-stop validator-3
step '8. Use the chain'
reports '"balance":999500' chain account treasury.key

# The removed member's token no longer works, and neither does a revoked one.
call 2 ../v3.example/token
if call 2 ../v4.example/token; then exit 1; fi
member 3
wmall --config validator.toml validator revoke member-3
is_rejected() { [[ $(call "$1" token 2>&1) == *'error: 401'* ]]; }
eventually is_rejected 2

stop
client
eventually reports 'VALIDATOR_DOWN[^}]*validator-3' health
refuses 'could not form|quorum' node ok-to-stop validator-2
