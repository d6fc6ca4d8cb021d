#!/usr/bin/env bash
# Follows the guides to installing, operating and recovering a cluster on separate machines.
# shellcheck source-path=SCRIPTDIR
source "$(dirname "$0")/reader.sh"

fill meta-1.example "$net.0.1"
fill '[fd00::3]' "$net.0.3"
fill '=10.0.' "=$net."
fill ' 10.0.' " $net."
fill /srv/wmall "$top/mycluster/nodes/data-4"
# Changes to a node's machine.
at() { cd "$top/mycluster/nodes/$1" || exit; }
is_whole() {
  eventually reports '"stable":[1-9][0-9]*,"warning":0,"danger":0,"unavailable":0,"lost":0' status
  wmall get "$file" -O "$top/back"
  cmp "$top/commands" "$top/back"
}
# Runs commands in a subshell, so that `eventually` can retry them.
again() { (typed "$@"); }

typed 'install: Create a cluster'
typed 'install: Start the nodes' 1
for n in 1 2 3; do
  at metadata-$n
  # Starts at an old feature level, so that there is an upgrade to finalize.
  sed -i '1i first_feature_level = 1' metadata-node.toml
  typed 'install: Start the nodes' 2
  at data-$n
  typed 'install: Start the nodes' 3
done
cd "$top" || exit
typed 'install: Create a pool' 1
fill '--scheme 3x' '--scheme 3x --pgs 16'
eventually again 'install: Create a pool' 2
typed 'install: Create a pool' 3
wmall put "$top/commands" --ack all
file=$(last_line)

typed 'recover-metadata: Back up the metadata'
typed 'validator: Create a chain'
typed 'runbook: CERTIFICATE_ENDS'

mkdir mycluster/nodes/data-4
at data-4
typed 'operate: Add a data node' 1
fill '=TOKEN' "=$(last_line)"
typed 'operate: Add a data node' 2,4
unset WMALL_TOKEN
eventually reports '"name":"data-4","zone":[^[]*"state":"up"' status
eventually reports '"known_by_all":[2-9]' upgrade status
# These checks fail while data moves to the new node.
eventually again 'operate: Upgrade' 2
typed 'operate: Upgrade' 3,4
eventually again 'operate: Upgrade' 1
typed 'runbook: REPAIR_HALTED'
fill '--dir mycluster' "--dir $top/mycluster"
typed 'operate: Replace the CA' 1,2
eventually again 'operate: Replace the CA' 3

# The node moves to another zone, and its disk is replaced.
stop
sed -i 's/hall-a/hall-b/' data-node.toml
wmall --config data-node.toml data-node run
eventually reports LAYOUT_WAITING health
typed 'runbook: LAYOUT_WAITING' 1,2
fill '--draft 7' "--draft $(field version layout show)"
typed 'runbook: LAYOUT_WAITING' 3
fill /mnt/disk-2 "$PWD/disk-2"
typed 'operate: Add a disk'
eventually reports '"name":"disk-2"' status
typed 'operate: Replace a disk' 1,2
eventually again 'operate: Replace a disk' 3
typed 'operate: Change weights and zones'
typed 'operate: Drain or remove a node'

at data-1
stop
rm -r disk-1
typed 'runbook: WRITES_FENCED'
rm -r disk-1
typed 'runbook: DISKS_FAILED'
wmall --config data-node.toml data-node run
eventually wmall verify "$file" --deep

# All metadata nodes are lost. The restored one is not started, because the next steps need three.
for n in 1 2 3; do
  at metadata-$n
  stop
done
cd "$top" || exit
cp -a mycluster/nodes/metadata-1 kept
typed 'recover: Restore the metadata'
rm -r mycluster/nodes/metadata-1
mv kept mycluster/nodes/metadata-1
for n in 1 2 3; do
  at metadata-$n
  wmall --config metadata-node.toml metadata-node run
done

# All metadata nodes are lost, and so is every backup. By then the moves have ended, and every data node has heard of it.
eventually reports '"moving":0,"waiting":0' status
sleep 3
for n in 1 2 3; do
  at metadata-$n
  stop
  rm -r data
done
cd "$top" || exit
typed 'recover-metadata: Rebuild the metadata without a backup'
fill FILE "$top/lost.snap"
at metadata-1
typed 'recover-metadata: Restore the metadata from a backup' 1
fill HEX "$(grep -oE -- '--life [0-9a-f]+' "$top/said" | cut -d ' ' -f 2)"
for n in 2 3; do
  at metadata-$n
  typed 'recover-metadata: Restore the metadata from a backup' 2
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
typed 'recover-metadata: Recover from a surviving metadata node'
sed -i '/id = [23],/d' metadata-node.toml
wmall --config metadata-node.toml metadata-node run
is_whole
