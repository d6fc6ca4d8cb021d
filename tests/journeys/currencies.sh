#!/usr/bin/env bash
# Follows the guide to currencies.
# shellcheck source-path=SCRIPTDIR
source "$(dirname "$0")/reader.sh"

address_of() { field account chain key show "$1"; }

typed 'currencies: Use several currencies'
typed 'currencies: Name the currencies'

typed 'currencies: Post exchange rates' 1
fill FIRST "$(address_of one.key)"
fill SECOND "$(address_of two.key)"
fill THIRD "$(address_of three.key)"
typed 'currencies: Post exchange rates' 2,4
eventually prints 'SGD +S\$ +5\.2 +5\.174 +5\.226 +valid' currency show
typed 'currencies: Post exchange rates' 5
wmall chain key new stranger.key
refuses 'wmall currency reporters' currency post rates.csv --key stranger.key

gateway='currencies: Run a gateway in a foreign currency'
typed "$gateway" 1
fill BANK_ACCOUNT "$(address_of bank.key)"
typed "$gateway" 2,4
fill ALICE_ACCOUNT "$(address_of alice.key)"
typed "$gateway" 5
printed '¥5174\.00'
wmall chain allowance grant "$(address_of alice.key)" --key shops/accounts/operator.key
typed "$gateway" 6
eventually prints '100\.0000 SGD for 522\.6000 POINT' reserve withdrawals bank.key

typed "$gateway" 7,9
eventually reports BACKING_SHORT health
eventually prints '439\.4000 POINT short' reserve show

# The amounts of a foreign gateway cannot be mistaken for POINT, and a retry at another rate pays nothing.
bank=$(address_of bank.key)
refuses 'attests SGD, but --amount is in POINT' reserve correct "$bank" --reference wire-1 --amount 900 --key bank.key
refuses 'does not pay USD' reserve withdraw "$bank" --amount 1 --currency USD --reference other --key alice.key
says 'reference was used before' reserve withdraw "$bank" --amount 100 --currency SGD --reference payout-1 --key alice.key

typed "$gateway" 10,15
eventually reports '"held":"11993000".*"gap":"0"' reserve show

typed 'currencies: Sell in your own currency' 1,5
eventually prints 'BOWL.* 58\.7925' mall ls NOODLE
eventually prints 'BOWL.* S.12\.50' mall ls NOODLE --shop-currency
typed 'currencies: Sell in your own currency' 6

shop=shops/accounts/merchant-2.key
refuses 'current rate is in SGD' exchange rate 0.008 --key $shop
printf 'sku,name,price,stock\nBOWL,Noodle bowl,CNY 60,20\n' >yuan.csv
refuses "the price is in CNY, but the shop's currency is SGD" mall import yuan.csv --key $shop

decide currency reporters --none
eventually says 'no orders until SGD has a valid exchange rate' mall product 1
typed 'currencies: Sell in your own currency' 7
