#!/usr/bin/env bash
# Fills an empty cluster of 2de30fd with every kind of content: `fill.sh PROGRAM CLIENT_CONFIG`.
# tests/tests/migrate.rs expects this content.
set -euo pipefail
program=$1
export WMALL_CONFIG=$2
wmall() { "$program" --quiet "$@"; }
# Stores the numbers from 1 to $1, a line each.
put() { seq "$1" | wmall put - --ack all "${@:2}"; }

wmall pool create coded --scheme rs:2+1 --pgs 16
wmall bucket create kept --pool 3x --retain 50years --max-objects 100 --max-bytes 1G
wmall bucket create plain --pool coded --undelete 50years
wmall bucket create empty --pool 3x
put 100 kept/blocks/1
put 100 'plain/same bytes, é'
put 0 plain/empty
put 30000 plain/chunks --chunk-size 64K
put 200 plain/replaced
put 201 plain/replaced
put 300 plain/removed
wmall rm plain/removed
put 400 --pool 3x
wmall user set alice kept:read plain:write
