#!/usr/bin/env bash
# Follows a shop and its customers through the guides of the mall.
# shellcheck source-path=SCRIPTDIR
source "$(dirname "$0")/reader.sh"
use_plain_devnets

typed 'shop: Try it'
typed 'buy: Try it' 1
fill_account alice.key
typed 'buy: Try it' '2,$'
reports '"state":"closed"' order show 1

typed 'messages: Try it'
printed 'Does the mug come in blue'
printed Yes
typed 'messages: Follow and block'

typed 'data: Export tables'
grep -rq GREEN-100 tables/order_lines

typed 'rewards: Try it' 1,6
fill_account bob.key
typed 'rewards: Try it' 7,8
fill_account alice.key
typed 'rewards: Try it' 9,14
printed '0\.60* POINT'
typed 'rewards: Try it' 15

typed 'shop: Advertise'
typed 'shop: Stock by location'
typed 'shop: Delivery, pick-up and services'
printed Collect
typed 'shop: Customers'
typed 'shop: Import a catalogue'

wmall chain key new guardian.key
fill_account guardian.key
typed 'keys: Guardians' 1
fill_account alice.key
typed 'keys: Guardians' 2
fill KEY "$(field public_key chain key show alice-2.key)"
typed 'keys: Guardians' '3,$'

# Alice has cancelled that recovery, so her first key still works.
rm alice-2.key
typed 'keys: Rotate a key'
wmall message ls --order 1 --key alice-2.key
printed Yes
