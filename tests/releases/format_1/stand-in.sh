#!/usr/bin/env bash
# Responds to `wmall migrate` as the binary of 2de30fd did. Its configuration is the fixture's `saved` directory.
set -eu
saved=$2
case "$4" in
  meta) cp "$saved/metadata.snap" "$7" ;;
  get) cat "$saved/files/$5" 2>/dev/null || { echo "error[unavailable]: no data node delivers $5" >&2; exit 6; } ;;
  *) exit 2 ;;
esac
