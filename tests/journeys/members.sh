#!/usr/bin/env bash
# A chain of several members, from its genesis to its successor.
# shellcheck source-path=SCRIPTDIR
source "$(dirname "$0")/reader.sh"

wmall devnet up --dir "$top/net" --metadata 1 --data 1 --scheme 1x --detach
export WMALL_CONFIG=$top/net/client.toml
for member in 1 2 3 4 5; do
  mkdir "$member"
  ln -s ../genesis "$member/genesis"
  printf 'name = "validator-%s"\nlisten = "%s"\narchive = "store/client.toml"\n[rpc]\nlisten = "%s"\n' \
    "$member" "$net.3.$member:7600" "$net.3.$member:7700" >"$member/validator.toml"
done
# Goes to the machine of a member.
at() {
  cd "$top/$1" || exit
  fill HOST:PORT "$net.3.$1:7600"
  fill validator-1 "validator-$1"
}

council=
for member in 1 2; do
  wmall chain key new "$member/member.key"
  council+=" --council $(said key)"
done
fill 'genesis --archive --council KEY --council KEY' "genesis --archive $council"
typed 'validator: A chain of several members' 1
for member in 1 2 3 4; do
  at $member
  typed 'validator: A chain of several members' 2,3
done
typed 'validator: A chain of several members' 4
fill chain-0123456789abcdef "$(grep -oE 'chain-[0-9a-f]{16}' "$top/said" | sed -n 1p)"
typed 'validator: The archive' 1,2
at 5
wmall --config validator.toml validator init
wmall chain key show validator.key
for member in 1 2 3 4; do
  printf '[followers]\nallow = ["%s"]\n' "$(said key)" >>"$top/$member/validator.toml"
done
for member in 1 2 3 4 5; do
  at $member
  typed 'validator: The archive' 3
  fill TOKEN "$(last_line)"
  typed 'validator: The archive' 4,5
done
printf '[chain]\ngenesis = "../genesis"\nvalidators = ["%s"]\n' "$net.3.1:7700" >>"$WMALL_CONFIG"
eventually says active chain status

fill ' decision' ' ../decision'
wmall chain key show ../4/validator.key
fill '--remove KEY' "--remove $(said key)"
typed 'validator: Other validators and parameters' 1,2
for member in 1 2; do
  at $member
  typed 'validator: Other validators and parameters' 3
done
typed 'validator: Other validators and parameters' 4
eventually says "$net.3.5" chain seats

at 1
fill 'snapshots --archive --council KEY' "snapshots --archive $council"
typed 'validator: A quorum is lost for good'

fill validator-1 shop
typed 'validator: Files in the store' 1,2
fill TOKEN "$(last_line)"
typed 'validator: Files in the store' 3,4
wmall --config ~/.config/wmall/client.toml put validator.toml ledger/first
