#!/usr/bin/env bash
# The life of a cluster on an operator's own machines, down to the loss of all its metadata.
# shellcheck source-path=SCRIPTDIR
source "$(dirname "$0")/reader.sh"

fill meta-1.example "$net.0.1"
fill '[fd00::3]' "$net.0.3"
fill '=10.0.' "=$net."
fill ' 10.0.' " $net."
fill '--dir DIR' '--dir .'
fill /srv/wmall "$top/mycluster/nodes/data-4"
# Goes to the machine of a node.
at() { cd "$top/mycluster/nodes/$1" || exit; }
is_whole() {
  eventually says 'chunks +[1-9][0-9]* stable, 0 warning, 0 danger, 0 unavailable, 0 lost' status
  wmall get "$file" -O "$top/back"
  cmp "$top/commands" "$top/back"
}

typed 'node-operator: A new cluster' 1
typed 'README: For a node operator' 2
for n in 1 2 3; do
  at metadata-$n
  # As a cluster that an earlier release has made: there is an upgrade to finalize.
  sed -i '1i first_feature_level = 1' metadata-node.toml
  typed 'node-operator: A new cluster' 2
  at data-$n
  typed 'node-operator: A new cluster' 3
done
export WMALL_CONFIG=$top/mycluster/client.toml
eventually wmall pool create 3x --scheme 3x --pgs 16
wmall put "$top/commands" --ack all
file=$(last_line)

cd "$top" || exit
typed 'validator: A chain on machines of your own'
typed 'runbook: CERTIFICATE_ENDS'
typed 'runbook: REPAIR_HALTED'

mkdir mycluster/nodes/data-4
at data-4
typed 'node-operator: Another node' 1
fill '=TOKEN' "=$(last_line)"
typed 'node-operator: Another node' 2,4
unset WMALL_TOKEN
eventually says 'data-4 .* up' status
eventually says 'every process knows level' upgrade status
# These are asked again as long as the new node is being given its share.
again() { (typed "$@"); }
eventually again 'node-operator: An upgrade' 2
typed 'node-operator: An upgrade' 3,4
eventually again 'node-operator: An upgrade' 1

# The node gets another disk, and moves to another zone.
stop
sed -i 's/hall-a/hall-b/; /disk-1/ { p; s/disk-1/disk-2/g }' data-node.toml
wmall --config data-node.toml data-node init
wmall --config data-node.toml data-node run
eventually says LAYOUT_WAITING health
typed 'runbook: LAYOUT_WAITING' 1,2
fill '--draft 7' "$(grep -oE -- '--draft [0-9]+' "$top/said")"
typed 'runbook: LAYOUT_WAITING' 3
typed 'node-operator: Taking nodes and disks out of service' 3
stop
sed -i /disk-1/d data-node.toml
wmall --config data-node.toml data-node run
eventually again 'node-operator: Taking nodes and disks out of service' 4
typed 'node-operator: Taking nodes and disks out of service' 1,2

at data-1
stop
rm -r disk-1
typed 'runbook: DISKS_FAILED'
wmall --config data-node.toml data-node run
eventually wmall verify "$file" --deep

# All metadata nodes are lost, and so is every backup.
for n in 1 2 3; do
  at metadata-$n
  stop
  rm -r data
done
cd "$top" || exit
typed 'node-operator: Every backup is lost as well'
fill FILE "$top/lost.snap"
at metadata-1
typed 'node-operator: All metadata nodes are lost' 1
fill HEX "$(grep -oE -- '--life [0-9a-f]+' "$top/said" | cut -d ' ' -f 2)"
for n in 2 3; do
  at metadata-$n
  typed 'node-operator: All metadata nodes are lost' 2
done
for n in 1 2 3; do
  at metadata-$n
  wmall --config metadata-node.toml metadata-node run
done
is_whole
eventually again 'runbook: DELETION_HELD'

for n in 3 2 1; do
  at metadata-$n
  stop
done
typed 'node-operator: A majority of the metadata nodes is lost'
sed -i '/id = [23],/d' metadata-node.toml
wmall --config metadata-node.toml metadata-node run
is_whole
