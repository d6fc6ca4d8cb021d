#!/usr/bin/env bash
# Builds the release artifacts: `deploy/dist.sh PROGRAM DIRECTORY` writes a tarball, a Debian package, a package
# of debug symbols, a software bill of materials (SBOM) and their checksums. PROGRAM can be any of the three builds.
set -euo pipefail
program=$(realpath "$1")
mkdir -p "$2"
out=$(realpath "$2")
cd "$(dirname "$0")/.."

# All builds are versions of one package, so changing the build is an upgrade or a downgrade, which stops no node.
read -r _ version _ build < <("$program" --version)
case $build in
  '') features=() ;;
  ledger) version+='~store+ledger' features=(--no-default-features --features ledger) ;;
  store) version+='~store' features=(--no-default-features) ;;
  *) echo "$program reports the unknown build '$build'" >&2; exit 1 ;;
esac

machine=$(uname -m)
architecture=$(dpkg --print-architecture)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
tree=$work/main

# Builds a Debian package from a staged tree: `build_package NAME TREE CONTROL-TEMPLATE`.
build_package() {
  mkdir -p "$2/DEBIAN"
  size=$(du -sk --exclude=DEBIAN "$2" | cut -f1)
  sed -e "s/@VERSION@/$version/" -e "s/@ARCHITECTURE@/$architecture/" -e "s/@SIZE@/$size/" "$3" >"$2/DEBIAN/control"
  chmod -R u=rwX,go=rX "$2"
  dpkg-deb --root-owner-group --build "$2" "$out/$1_${version}_$architecture.deb" >/dev/null
}

# Debuggers, profilers and the program's own backtraces find the symbols by the program's build id.
id=$(readelf --notes "$program" | sed -n 's/^ *Build ID: //p')
test -n "$id" || { echo "$program has no build id; link it with --build-id" >&2; exit 1; }
readelf --sections "$program" | grep -c debug_line >/dev/null \
  || echo "warning: $program has no line numbers for the debug package; \`make dist\` builds one that has them" >&2
symbols=$work/debug/usr/lib/debug/.build-id/${id:0:2}/${id:2}.debug
mkdir -p "$(dirname "$symbols")"
objcopy --only-keep-debug --compress-debug-sections=zlib "$program" "$symbols"
chmod a-x "$symbols"
build_package wmall-store-dbgsym "$work/debug" deploy/debian/control-dbgsym

# Stage the installed file tree.
install -D -m 755 "$program" "$tree/usr/bin/wmall"
strip --strip-unneeded "$tree/usr/bin/wmall"
left_out=()
for unit in deploy/systemd/*.service; do
  role=$(sed -E 's/.*wmall-(.*)@.*/\1/' <<<"$unit")
  # shellcheck disable=SC2086 # `evm-signer` runs the command `evm signer`.
  if "$program" ${role/evm-/evm } --help >/dev/null 2>&1; then
    install -D -m 644 -t "$tree/usr/lib/systemd/system" "$unit"
  else
    left_out+=("$role")
  fi
done
install -D -m 644 deploy/systemd/wmall.sysusers "$tree/usr/lib/sysusers.d/wmall.conf"
install -D -m 644 deploy/systemd/wmall.tmpfiles "$tree/usr/lib/tmpfiles.d/wmall.conf"
install -D -m 644 -t "$tree/usr/share/doc/wmall-store/prometheus" deploy/prometheus/*.yml
install -D -m 644 -t "$tree/usr/share/doc/wmall-store/grafana" deploy/grafana/*.json
install -D -m 644 -t "$tree/usr/share/doc/wmall-store/guides" docs/guides/*.md
install -D -m 644 -t "$tree/usr/share/doc/wmall-store" docs/*.md
install -D -m 644 -t "$tree/usr/share/doc/wmall-store/business/guides" docs/business/guides/*.md
install -D -m 644 -t "$tree/usr/share/doc/wmall-store/business" docs/business/*.md
# The format specifications keep their paths. The package has no docs/ level, so the links to and from them lose one.
find "$tree/usr/share/doc/wmall-store" -name '*.md' -exec sed -i -E 's|\]\(\.\./([^)]*FORMAT\.md)|](\1|g' {} +
for page in */FORMAT.md chain/*/FORMAT.md; do
  install -D -m 644 "$page" "$tree/usr/share/doc/wmall-store/$page"
  sed -i 's|\.\./docs/|../|g' "$tree/usr/share/doc/wmall-store/$page"
done
"$program" man "$tree/usr/share/man/man1"
gzip -9n "$tree"/usr/share/man/man1/*
for shell in bash:bash-completion/completions/wmall zsh:zsh/vendor-completions/_wmall fish:fish/vendor_completions.d/wmall.fish; do
  place="$tree/usr/share/${shell#*:}"
  mkdir -p "$(dirname "$place")"
  "$program" completions "${shell%%:*}" >"$place"
done

name="wmall-$version-$machine-linux"
tar -C "$tree" --owner=0 --group=0 --sort=name --transform "s,^\.,$name," -czf "$out/$name.tar.gz" .

# Build the Debian package.
install -D -m 644 deploy/debian/copyright "$tree/usr/share/doc/wmall-store/copyright"
gzip -9nc CHANGELOG.md >"$tree/usr/share/doc/wmall-store/changelog.gz"
install -D -m 755 -t "$tree/DEBIAN" deploy/debian/postinst deploy/debian/prerm deploy/debian/postrm
sed "s/@LEFT_OUT@/${left_out[*]}/" deploy/debian/preinst | install -m 755 /dev/stdin "$tree/DEBIAN/preinst"
build_package wmall-store "$tree" deploy/debian/control

# List the dependencies and their licences as CycloneDX (https://cyclonedx.org/docs/1.5/json/).
cargo tree --locked --offline -p wmall-cli "${features[@]}" -e normal --prefix none --format '{p}|{l}' | sed 's/ (\*)$//' | grep -v '^wmall-' | sort -u \
  | awk -F '[ |]' -v version="$version" '
    BEGIN {
      printf "{\"bomFormat\":\"CycloneDX\",\"specVersion\":\"1.5\",\"version\":1,"
      printf "\"metadata\":{\"component\":{\"type\":\"application\",\"name\":\"wmall\",\"version\":\"%s\"}},\"components\":[", version
    }
    {
      part = $1; number = substr($2, 2)
      licence = $0; sub(/^[^|]*\|/, "", licence); gsub(/ *\/ */, " OR ", licence)
      printf "%s\n{\"type\":\"library\",\"name\":\"%s\",\"version\":\"%s\",\"purl\":\"pkg:cargo/%s@%s\",", (NR > 1 ? "," : ""), part, number, part, number
      printf "\"licenses\":[{\"expression\":\"%s\"}]}", licence
    }
    END { print "\n]}" }' >"$out/$name.cdx.json"
(cd "$out" && sha256sum -- wmall* >SHA256SUMS)
ls "$out"
