#!/usr/bin/env bash
# Builds the release artifacts: `deploy/dist.sh PROGRAM DIRECTORY` writes a tarball, a Debian package, a software
# bill of materials (SBOM) and their checksums.
set -euo pipefail
program=$(realpath "$1")
mkdir -p "$2"
out=$(realpath "$2")
cd "$(dirname "$0")/.."

version=$("$program" --version | cut -d' ' -f2)
machine=$(uname -m)
tree=$(mktemp -d)
trap 'rm -rf "$tree"' EXIT

# Stage the installed file tree.
install -D -m 755 "$program" "$tree/usr/bin/wmall"
strip --strip-unneeded "$tree/usr/bin/wmall"
install -D -m 644 -t "$tree/usr/lib/systemd/system" deploy/systemd/*.service
install -D -m 644 deploy/systemd/wmall.sysusers "$tree/usr/lib/sysusers.d/wmall.conf"
install -D -m 644 deploy/systemd/wmall.tmpfiles "$tree/usr/lib/tmpfiles.d/wmall.conf"
install -D -m 644 -t "$tree/usr/share/doc/wmall-store/prometheus" deploy/prometheus/*.yml
install -D -m 644 -t "$tree/usr/share/doc/wmall-store/grafana" deploy/grafana/*.json
install -D -m 644 -t "$tree/usr/share/doc/wmall-store/guides" docs/guides/*.md
install -D -m 644 -t "$tree/usr/share/doc/wmall-store" docs/*.md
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
size=$(du -sk --exclude=DEBIAN "$tree" | cut -f1)
architecture=$(dpkg --print-architecture)
sed -e "s/@VERSION@/$version/" -e "s/@ARCHITECTURE@/$architecture/" -e "s/@SIZE@/$size/" deploy/debian/control >"$tree/DEBIAN/control"
chmod -R u=rwX,go=rX "$tree"
dpkg-deb --root-owner-group --build "$tree" "$out/wmall-store_${version}_$architecture.deb" >/dev/null

# List the dependencies and their licences as CycloneDX (https://cyclonedx.org/docs/1.5/json/).
cargo tree --locked --offline -p wmall-cli -e normal --prefix none --format '{p}|{l}' | sed 's/ (\*)$//' | grep -v '^wmall-' | sort -u \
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
(cd "$out" && sha256sum "$name.tar.gz" "$name.cdx.json" "wmall-store_${version}_$architecture.deb" >SHA256SUMS)
ls "$out"
