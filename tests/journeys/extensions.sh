#!/usr/bin/env bash
# Follows the guides to the EVM bridge and to contracts, on one devnet.
# shellcheck source-path=SCRIPTDIR
source "$(dirname "$0")/reader.sh"
use_plain_devnets
modules=$(dirname "$0")/../../client/contracts/node_modules

# The package's launcher would leave its child running when it is killed.
anvil=("$modules"/@foundry-rs/anvil-*/bin/anvil)
"${anvil[0]}" --host "$net.0.1" --port 8546 --block-time 1 --slots-in-an-epoch 2 >anvil.log &
running[anvil]=$!
eventually grep -q Listening anvil.log
node "$modules/../test/provider.mjs" "http://$net.0.1:8546" 1 "$net.0.1" 8545 >provider.log &
running[provider]=$!
eventually grep -q http provider.log
fill 127.0.0.1:8545 "$net.0.1:8545"

typed 'evm: Try it' 1,8
# The signers must be jobs of this shell, and the waits below replace the guide's pauses.
fill 'wmall --config signer' "$WMALL_BIN --config signer"
fill 'sleep ' ': '
typed 'evm: Try it' 9,10
for job in $(jobs -p); do running[$job]=$job; done
eventually prints 'bridge +open' evm status
typed 'evm: Try it' 11,12
is_minted() { typed 'evm: Try it' 13,14 && grep -qE 'supply.* 250' "$top/said"; }
eventually is_minted
typed 'evm: Try it' 15
running=()

# The project's only dependency is installed in the checkout already.
fill 'npm install' "ln -s $modules ."
typed 'contracts: Create a project'

cp shops/accounts/merchant-1.key shop.key
wmall chain key new alice.key
alice=$(field account chain key show alice.key)
wmall chain transfer --key shop.key "$alice" --asset POINT --amount 20
typed 'contracts: Deploy it' 1,4
cmp deployed.wasm stamps/contract.wasm
ACCOUNT=$(field address contract show 1) typed 'contracts: Deploy it' 5
typed 'contracts: Call and query' 1,2
printed '^1$'
typed 'contracts: Call and query' 3
typed 'contracts: Stop a contract' 1,2
typed 'evm: Try it' 16
