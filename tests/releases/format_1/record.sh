#!/usr/bin/env bash
# Writes cluster.tar.gz with the binary of 2de30fd: `record.sh PROGRAM`.
set -euo pipefail
program=$(realpath "$1") here=$(realpath "$(dirname "$0")")
# The configurations name this directory.
work=/tmp/wmall-format-1
mkdir $work
trap '"$program" devnet down --dir $work/net; rm -rf $work' EXIT
cd $work
wmall() { "$program" --quiet --config net/client.toml "$@"; }

wmall devnet up --dir net --detach --metadata 1 --data 3 --disk-bytes 256M
"$here/fill.sh" "$program" net/client.toml
mkdir -p saved/files
wmall meta snapshot save saved/metadata.snap
for last in 0 100 200 201 300 400; do
  seq $last >content
  cp content "saved/files/$(wmall put content --pool 3x | tail -1)"
done
seq 30000 >content
cp content "saved/files/$(wmall put content --pool 3x --chunk-size 64K | tail -1)"

for node in data-1 data-2 data-3 metadata-1; do wmall devnet stop $node --dir net; done
find net -type f -size +64k -exec fallocate --dig-holes {} \;
tar --sparse --owner=0 --group=0 --exclude=ballast -czf "$here/cluster.tar.gz" net/client.toml net/nodes/{data,metadata}-1 saved
