#!/usr/bin/env bash
# Follows the commands in the guides to the explorer, the phone wallet and the till screen. tests/browser uses the pages.
# shellcheck source-path=SCRIPTDIR
source "$(dirname "$0")/reader.sh"
use_plain_devnets
wmall chain key new device.key
fill_account device.key

typed 'phone: Try it'
printed '900'
typed 'till-screen: Try it'
[ -s member.secret ]
curl -fsS -o till.html "$(cat shops/explorer.url)/app/till"
wmall devnet down --dir shops

typed 'explorer: Try it' 1,3
fill CHALLENGE "'$(curl -fsS "$(cat shops/explorer.url)/login" | grep -oE 'http://[][0-9a-f.:]+/login#[0-9a-f]+' | sed -n 1p)'"
typed 'explorer: Try it' 4
typed 'explorer: Roles for RPC tokens'
[ "$(wc -l <rpc.tokens)" = 3 ]
