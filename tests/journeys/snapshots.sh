#!/usr/bin/env bash
# Follows the guide to snapshots, with a database that RocksDB writes and then opens.
# shellcheck source-path=SCRIPTDIR
source "$(dirname "$0")/reader.sh"

wmall devnet up --dir net --metadata 1 --data 3 --gateway --detach
export WMALL_CONFIG=net/client.toml
fill https://gateway.example.org "$(sed -n 's/.*AWS_ENDPOINT_URL=//p' net/gateway.env)"

# write_keys FIRST LAST: adds keys to the database, and takes a checkpoint.
write_keys() {
  seq "$1" "$2" | sed 's/.*/key& ==> value&/' | ldb --db=db --create_if_missing load
  rm -rf checkpoint
  ldb --db=db checkpoint --checkpoint_dir=checkpoint
}

typed 'snapshots: Publish' 1,3
fill KEY "$(last_line)"
write_keys 1 20000
typed 'snapshots: Publish' 4
fill OLD_CID "$(last_line)"
WMALL_CONFIG=absent typed 'snapshots: Start a new node'

write_keys 20001 20200
typed 'snapshots: Publish' 4,5
printed height=21000000
WMALL_CONFIG=absent typed 'snapshots: Start a new node'
typed 'snapshots: Without wmall'
typed 'snapshots: Inspect and remove'

for copy in chaindata unpacked; do
  ldb --db=$copy scan | cmp - <(ldb --db=db scan)
  [ "$(ldb --db=$copy get key20200)" = value20200 ]
done
