# shellcheck shell=bash
# A reader of the documents, for the scripts beside this one. tests/tests/readme.rs runs each in an empty folder,
# with the file `commands`. A machine is a folder there, and an address on loopback.
set -euo pipefail
exec 2>&1 </dev/null
top=$PWD
export HOME=$top
# Another checkout on this machine has another network, as a rule.
net=127.$((RANDOM % 250 + 1))
declare -A filled=([/tmp/net]=$top/net) running=()

finish() {
  local code=$?
  [ $code = 0 ] || find "$top" -name node.log -exec tail -v -n 8 {} +
  kill -KILL "${running[@]}" 2>/dev/null || true
  "$WMALL_BIN" devnet down --dir "$top/net" >/dev/null 2>&1 || true
  exit $code
}
trap finish EXIT
trap 'exit 1' TERM

# fill WORDS VALUE: the reader writes the value where a document has these words.
fill() { filled[$1]=$2; }

# typed 'DOCUMENT: HEADING' [LINES]: runs the commands below a heading; or some of them, as `sed` counts lines.
typed() {
  local all command written words
  mapfile -t all < <(awk -F '\t' -v place="$1" '$1 == place { print $2 }' "$top/commands" | sed -n "${2:-}p")
  [ ${#all[@]} -gt 0 ] || { echo "no commands at $*"; exit 1; }
  for command in "${all[@]}"; do
    echo "$command" >>"$top/typed"
    written=$command
    for words in "${!filled[@]}"; do
      # A random value may have such words by chance.
      [[ $written != *"$words"* ]] || command=${command//"$words"/${filled[$words]}}
    done
    echo "[$SECONDS s] $command"
    eval "$command" || exit
  done
}

# Repeats a command until it succeeds.
eventually() {
  local until=$((SECONDS + 120))
  until "$@" >"$top/last" 2>&1; do
    [ $SECONDS -lt $until ] || { echo "never: $*"; cat "$top/last"; exit 1; }
    sleep 0.2
  done
}

# says PATTERN ARGUMENTS: whether `wmall` prints this, whatever its exit code is.
says() {
  "$WMALL_BIN" "${@:2}" 2>&1 | tee "$top/said" || true
  grep -qE "$1" "$top/said"
}

# Stops the process of this folder.
stop() {
  kill "${running[$PWD]}"
  wait "${running[$PWD]}"
  unset 'running[$PWD]'
}

# The program is built already. Nodes run in the background, and other commands without an end are ended.
cargo() { :; }
briefly() { timeout -s INT 3 "$@" >/dev/null || [ $? -eq 124 ]; }
prometheus() { exec /usr/bin/prometheus --web.listen-address="$net.0.1:9090" "$@" &>node.log; }
wmall() {
  case "$*" in
    top) script -qec "timeout --foreground -s INT 3 $WMALL_BIN top" /dev/null >/dev/null || [ $? -eq 124 ] ;;
    "events -f" | *" --follow") briefly "$WMALL_BIN" "$@" ;;
    health | doctor*) "$WMALL_BIN" "$@" || [[ $? == [34] ]] ;;
    "chain key export "*) "$WMALL_BIN" "$@" --passphrase-file <(echo horse) ;;
    *" run")
      "$WMALL_BIN" "$@" >>node.log 2>&1 &
      running[$PWD]=$!
      ;;
    *) "$WMALL_BIN" "$@" | tee "$top/said" ;;
  esac
}

# The word behind this one in the last output, and that output's last line.
said() { awk -v name="$1" '$1 == name { print $2 }' "$top/said"; }
last_line() { tail -n 1 "$top/said"; }
