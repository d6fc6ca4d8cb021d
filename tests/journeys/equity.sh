#!/usr/bin/env bash
# Follows the guides to WMALL and to the association.
# shellcheck source-path=SCRIPTDIR
source "$(dirname "$0")/reader.sh"
use_plain_devnets

typed 'equity: Try it' 1,6
eventually prints 'sell +0\.5 +60' market book WMALL
typed 'equity: Try it' 7,11
eventually prints 'dividends +0\.0*[1-9]' equity earnings shops/accounts/merchant-1.key
typed 'equity: Try it' 12
printed 'POINT from \(dividends\)'
typed 'equity: Try it' 13

address_of() { field account chain key show "$1"; }
decide() { wmall chain council sign --key shops/accounts/operator.key decision && wmall chain submit decision; }

typed 'association: Try it' 1,2
for name in certifier alice chair one two three; do wmall chain key new $name.key; done
fill ISSUER_ACCOUNT "$(address_of certifier.key)"
fill CONSUMER_ACCOUNT "$(address_of alice.key)"
fill CHAIR_ACCOUNT "$(address_of chair.key)"
fill MEMBER_ACCOUNT "$(address_of shops/accounts/merchant-2.key)"
for name in one two three; do fill "KEY_${name^^}" "$(field key chain key show $name.key)"; done

typed 'association: Let consumers vote' 1,2
decide
typed 'association: Let consumers vote' 3
wmall chain transfer "$(address_of alice.key)" --amount 400 --asset WMALL --key shops/accounts/merchant-2.key
wmall gov lock --total 400 --key alice.key

for step in 1 2; do typed 'association: Reserve seats for a class' $step && decide; done
eventually prints 'academic +1 +0 WMALL' gov classes
eventually prints 'class +academic' member show NOODLE

committee="association: Elect the foundation's committee"
typed "$committee" 1
decide
foundation=$(json equity show | grep -oE '"foundation","beneficiary":"[^"]+' | sed 's/.*"//')
wmall chain transfer "$foundation" --amount 200 --asset POINT --key shops/accounts/merchant-2.key
typed "$committee" 2,5
eventually prints 'paid today +120\.0000 POINT' equity term

typed 'association: Try it' 3,10
wmall gov vote 1 yes --key alice.key
eventually reports '"executed".*"yes":520' gov proposals 1
typed 'association: Try it' 11
