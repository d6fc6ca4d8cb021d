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

typed 'association: Try it' 1,10
eventually reports '"executed"' gov proposals 1
typed 'association: Try it' 11
