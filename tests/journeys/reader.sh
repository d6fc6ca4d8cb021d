# shellcheck shell=bash
# Helpers with which the journeys in this directory follow the documentation. tests/tests/guides.rs runs each
# journey in an empty directory that holds the table `commands`. A machine is a directory and a loopback address.
set -euo pipefail
exec 2>&1 </dev/null
top=$PWD
export HOME=$top
unset WMALL_CONFIG
# A random subnet, so that concurrent runs rarely share addresses.
net=127.$((RANDOM % 250 + 1))
declare -A filled=([/tmp/net]=$top/net) running=() configs=()

finish() {
  local code=$?
  [ $code = 0 ] || find "$top" -name node.log -exec tail -v -n 8 {} +
  kill -KILL "${running[@]}" 2>/dev/null || true
  [ $code = 0 ] || cat "$top/heard" 2>/dev/null || true
  for devnet in net other s3net shops; do "$WMALL_BIN" devnet down --dir "$top/$devnet" >/dev/null 2>&1 || true; done
  exit $code
}
trap finish EXIT
trap 'exit 1' TERM

# fill PLACEHOLDER VALUE: substitutes the value in all commands that are typed from now on.
fill() { filled[$1]=$2; }

# fill_account KEY_FILE: substitutes that key's address for ACCOUNT.
fill_account() { fill ACCOUNT "$(field account chain key show "$1")"; }

# typed 'DOCUMENT: HEADING' [RANGE]: runs the commands below a heading, or those in a `sed` range such as 2,4.
typed() {
  local all command written words
  mapfile -t all < <(awk -F '\t' -v place="$1" '$1 == place { print $2 }' "$top/commands" | sed -n "${2:-}p")
  [ ${#all[@]} -gt 0 ] || { echo "no commands at $*"; exit 1; }
  for written in "${all[@]}"; do
    echo "$written" >>"$top/typed"
    # The table has vertical tabs for the line breaks of a here-document.
    command=${written//$'\v'/$'\n'}
    for words in "${!filled[@]}"; do
      # Tests the original text, because a substituted random value may contain a placeholder by chance.
      [[ $written != *"$words"* ]] || command=${command//"$words"/${filled[$words]}}
    done
    echo "[$SECONDS s] $command"
    eval "$command" || exit
  done
}

# on HOST: changes to that machine, which has its own directory and its own WMALL_CONFIG.
on() {
  configs[$PWD]=${WMALL_CONFIG:-}
  mkdir -p "$top/$1"
  cd "$top/$1" || exit
  export WMALL_CONFIG=${configs[$PWD]:-}
  [ -n "$WMALL_CONFIG" ] || unset WMALL_CONFIG
}

# Repeats a command until it succeeds.
eventually() {
  local until=$((SECONDS + 120))
  until "$@" >"$top/last" 2>&1; do
    [ $SECONDS -lt $until ] || { echo "never: $*"; cat "$top/last"; exit 1; }
    sleep 0.2
  done
}

# json ARGUMENTS: prints the JSON output of `wmall` without white space, whatever its exit code is.
json() { "$WMALL_BIN" "$@" -o json | tr -d ' \n' || true; }

# reports PATTERN ARGUMENTS: succeeds if that output matches the pattern.
reports() {
  local output
  output=$(json "${@:2}")
  echo "$output"
  [[ $output =~ $1 ]]
}

# field NAME ARGUMENTS: prints the first value of a field in that output.
field() { json "${@:2}" | grep -oE "\"$1\":\[?\"?[^]\",}]+" | sed -nE '1s/^[^:]*:\[?"?//p'; }

# The last line that a typed `wmall` command printed: a token or a CID.
last_line() { tail -n 1 "$top/said"; }

# printed PATTERN: fails unless the last `wmall` command printed a line that matches.
printed() { grep -qE "$1" "$top/said" || { echo "not printed: $1"; exit 1; }; }

# prints PATTERN ARGUMENTS: succeeds if `wmall` prints a line that matches.
prints() { wmall "${@:2}" && grep -qE "$1" "$top/said"; }

# says PATTERN ARGUMENTS: succeeds if `wmall` prints a line that matches, also as a notice.
says() { wmall "${@:2}" &>"$top/heard" && grep -E "$1" "$top/heard"; }

# refuses PATTERN ARGUMENTS: succeeds if `wmall` fails with a line that matches.
refuses() { ! wmall "${@:2}" &>"$top/heard" && grep -E "$1" "$top/heard"; }

# Stops the node that runs in the current directory.
stop() {
  kill "${running[$PWD]}"
  wait "${running[$PWD]}"
  unset 'running[$PWD]'
}

# Starts devnets as the document says, for guides in which one client configuration acts for every party.
use_plain_devnets() { start_chain=$WMALL_BIN; }
start_chain=production

# Starts a devnet with a consortium's settings, and links its keys to the paths that the documents use.
production() {
  local devnet party
  "$WMALL_BIN" "$@" --production | tee "$top/said"
  devnet=$(sed -E 's/.*--dir (\S+).*/\1/' <<<"$*")
  mkdir "$devnet/accounts"
  for party in "$devnet"/parties/*; do ln -sr "$party/account.key" "$devnet/accounts/${party##*/}.key"; done
}

# On a production devnet, runs a command that names a key with that account's own token.
as_signer() {
  local devnet name
  devnet=$(dirname "${WMALL_CONFIG:-.}")
  local key=${WMALL_KEY:-}
  [[ ! $* =~ ([^ ]+[.]key)( |$) ]] || key=${BASH_REMATCH[1]}
  # The operator also administers the store and audits the chain.
  if [[ -d $devnet/parties && -f $key && $key != */operator.key ]]; then
    name=$(basename "$key" .key)
    [ -d "$devnet/parties/$name" ] || "$WMALL_BIN" -q devnet party "$name" --dir "$devnet" --account "$key" >/dev/null
    local -x WMALL_CONFIG=$devnet/parties/$name/client.toml
  fi
  "$WMALL_BIN" "$@"
}

# Stand-ins for the programs that the documents use. `wmall` is already built. Nodes run in the background, and
# other commands that never exit are interrupted.
cargo() { :; }
scp() { cp "${@/#hub.example:/$top/hub.example/}"; }
systemctl() { [ "$1" = reload ] && kill -HUP "${running[$PWD]}"; }
briefly() { timeout -s INT 3 "$@" >/dev/null || [ $? -eq 124 ]; }
prometheus() { exec /usr/bin/prometheus --web.listen-address="$net.0.1:9090" "$@" &>node.log; }
wmall() {
  case "$*" in
    top) script -qec "timeout --foreground -s INT 3 $WMALL_BIN top" /dev/null >/dev/null || [ $? -eq 124 ] ;;
    "events -f" | *" --follow") briefly "$WMALL_BIN" "$@" ;;
    health | doctor*) "$WMALL_BIN" "$@" || [[ $? == [34] ]] ;;
    "chain key export "*) "$WMALL_BIN" "$@" --passphrase-file <(echo horse) ;;
    *" run" | *" --watch"*)
      "$WMALL_BIN" "$@" >>node.log 2>&1 &
      running[$PWD]=$!
      ;;
    "devnet up "*--validators*) "$start_chain" "$@" ;;
    *) as_signer "$@" | tee "$top/said" ;;
  esac
}
