#!/usr/bin/env bash
# Follows the guide to privacy.
# shellcheck source-path=SCRIPTDIR
source "$(dirname "$0")/reader.sh"
use_plain_devnets

typed 'privacy: Keep data private' 1,3
for name in bob shop bank members relay auditor; do wmall chain key new $name.key; done
fill_account alice.key
typed 'privacy: Keep data private' 4
fill_account shop.key
typed 'privacy: Keep data private' 5

seq 1000 >orders.csv
typed 'privacy: Sealed buckets' 1,3
cmp copy.csv <(head -c 100 orders.csv)
typed 'privacy: Sealed buckets' 4
# The gateway stands in for the new reader.
typed 'privacy: Sealed buckets' 11
fill "\$READER" "$(last_line)"
typed 'privacy: Sealed buckets' '5,$'
wmall get orders/2026/orders.csv -O reencrypted.csv
cmp orders.csv reencrypted.csv

fill_account bob.key
typed 'privacy: Bridges'
eventually prints 'locks 20\.0+ POINT' bridge ls
kill "${running[$PWD]}"
unset 'running[$PWD]'

head -c 5000 /dev/urandom >invoice.pdf
fill_account bank.key
typed 'privacy: Private records' 1,5
fill "\$ID" "$(last_line)"
typed 'privacy: Private records' 6,7
cmp invoice.pdf copy.pdf
rm invoice.pdf
typed 'privacy: Private records' '8,$'
cmp invoice.pdf copy.pdf

# A certificate expires at the end of Sunday in UTC.
while [[ $(date -u +%u%H%M) == 7235[89] ]]; do sleep 5; done
typed 'privacy: Anonymous credentials'
printed '1 for tea'

fill_account bob.key
typed 'privacy: Hidden amounts'
prints 'hidden balance: 2\.50 ' hidden balance --key bob.key
fill_account auditor.key
typed 'privacy: Auditors'
printed 'hidden balance: 50\.0+ POINT'
