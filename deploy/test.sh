#!/usr/bin/env bash
# Tests the release artifacts and deployment files: `deploy/test.sh PROGRAM`. Needs root to install the package
# in a Debian chroot. `make test-deploy` installs the required tools.
set -euo pipefail
program=$(realpath "$1")
cd "$(dirname "$0")/.."
work=$(mktemp -d)
root=$work/debian
node=
clean() {
  status=$?
  if [ -n "$node" ]; then kill -9 "$node" 2>/dev/null || true; fi
  # Processes left in the chroot would keep its directories busy.
  for pid in $(lsof -t +D "$root" 2>/dev/null); do kill -9 "$pid" 2>/dev/null || true; done
  umount "$root/proc" 2>/dev/null || true
  rm -rf "$work"
  exit $status
}
trap clean EXIT
says() { printf '\n== %s\n' "$*"; }

# Retries a command until it succeeds, for up to a minute.
await() {
  for _ in $(seq 120); do
    if "$@" >/dev/null 2>&1; then return; fi
    sleep 0.5
  done
  echo "timed out after a minute: $*" >&2
  return 1
}

says scripts
mapfile -t scripts < <(git ls-files '*.sh' .ci/run deploy/debian/post* deploy/debian/pre*)
shellcheck "${scripts[@]}"
hadolint deploy/docker/Dockerfile
ansible-playbook -i deploy/ansible/inventory.example.ini --syntax-check deploy/ansible/*.yml >/dev/null

says Helm chart
helm lint --quiet --strict deploy/helm
chmod 755 "$work"
mkdir "$work/bin" "$work/volume" "$work/secret"
"$program" cluster init --dir "$work/net" --metadata metadata-1=127.0.0.1:27400 --data data-1=127.0.0.1:27402@a >/dev/null
tar -C "$work/net/nodes/metadata-1" -cf "$work/secret/node.tar" .
helm template wmall deploy/helm --set monitoring.serviceMonitor=true,monitoring.rules=true >"$work/chart.yaml"
nodes=(--set 'validators[0].name=validator-1' --set 'validators[0].size=1Gi'
  --set 'gateways[0].name=gateway-1' --set gatewayService.tlsSecret=s3)
helm template wmall deploy/helm "${nodes[@]}" >"$work/objects.yaml"
./deploy/kubernetes.sh "$work/objects.yaml" 8
promtool check rules deploy/helm/files/wmall.rules.yml >/dev/null
# A data node takes the size of its volume from the chart's variable.
size=$(sed -n 's/.*WMALL__DISKS__0__MAX_BYTES, value: "\(.*\)".*/\1/p' "$work/chart.yaml" | sort -u)
WMALL__DISKS__0__MAX_BYTES=$size "$program" --config "$work/net/nodes/data-1/data-node.toml" config show >"$work/shown"
grep -q 'max_bytes = "100GiB"' "$work/shown"
# Run the chart's start script for a metadata node locally.
awk '/^ +- \|$/ { found = 1; next } found && /workingDir/ { exit } found' "$work/chart.yaml" \
  | sed -e "s,/secret/,$work/secret/," >"$work/start"
cp "$program" "$work/bin/wmall"
# Mimic a Kubernetes volume: owned by root and writable by the node's group.
chgrp 7400 "$work/volume"
chmod 2775 "$work/volume"
for _ in first second; do
  (cd "$work/volume" && PATH=$work/bin:$PATH WMALL__OPS__LISTEN=127.0.0.1:27401 \
    exec setpriv --reuid 7400 --regid 7400 --clear-groups sh "$work/start") 2>>"$work/node.log" &
  node=$!
  await curl -fs http://127.0.0.1:27401/readyz || { cat "$work/node.log"; exit 1; }
  kill $node
  wait $node
done

says tarball and Debian package
# The default compression takes a minute for each package of the large test binary.
export DPKG_DEB_COMPRESSOR_LEVEL=0
./deploy/dist.sh "$program" "$work/out"
(cd "$work/out" && sha256sum --quiet -c SHA256SUMS)
package=$(echo "$work"/out/wmall-store_*.deb)
# Rendering the hundreds of generated manual pages would take minutes.
lintian --fail-on error --dont-check-part documentation/manual "$package"

says Debian chroot
# Use the host's package mirror.
mirror=$(grep -rhoE 'https?://[^ ]+/debian/?( |$)' /etc/apt/sources.list* | head -1 || true)
codename=$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)
base=target/tools/debian-$codename.tar
if [ -f "$base" ]; then
  tar -C "$work" --numeric-owner -xf "$base"
else
  debootstrap --variant=minbase --include=systemd "$codename" "$root" "${mirror:-}" >"$work/debootstrap.log" \
    || { tail "$work/debootstrap.log"; exit 1; }
  tar -C "$work" --numeric-owner -cf "$base.new" debian
  mv "$base.new" "$base"
fi
says containers
./deploy/containers.sh "$program" "$package" "$root"
says package installation
cp "$package" "$root/package.deb"
mount -t proc proc "$root/proc"
inside() { chroot "$root" "$@"; }
inside dpkg -i /package.deb
inside id wmall
# The debug package has the symbols that the installed program lacks.
dpkg-deb -x "$work"/out/wmall-store-dbgsym_*.deb "$work/debug"
id=$(readelf --notes "$root/usr/bin/wmall" | sed -n 's/^ *Build ID: //p')
nm "$work/debug/usr/lib/debug/.build-id/${id:0:2}/${id:2}.debug" | grep -cw main >/dev/null
inside wmall cluster init --dir /tmp/net --metadata metadata-1=127.0.0.1:27500 >/dev/null
inside cp -r /tmp/net/nodes/metadata-1 /var/lib/wmall/
inside chown -R wmall:wmall /var/lib/wmall
as_wmall=(chroot "$root" setpriv --reuid wmall --regid wmall --clear-groups sh -c)
"${as_wmall[@]}" 'cd /var/lib/wmall/metadata-1 && wmall --config metadata-node.toml metadata-node init'
"${as_wmall[@]}" 'cd /var/lib/wmall/metadata-1 && exec wmall --config metadata-node.toml metadata-node run' \
  2>"$work/installed.log" &
node=$!
await inside wmall --config /tmp/net/client.toml status || { cat "$work/installed.log"; exit 1; }
# Upgrading the package must leave the node running.
dpkg-deb -R "$package" "$work/next"
sed -i 's/^Version: .*/Version: 99.0.0/' "$work/next/DEBIAN/control"
dpkg-deb --root-owner-group -Znone -b "$work/next" "$root/next.deb" >/dev/null
inside dpkg -i /next.deb >/dev/null
inside dpkg -s wmall-store | grep -qx 'Version: 99.0.0'
inside wmall --config /tmp/net/client.toml status >/dev/null
# A build without validators is refused while one is enabled, and accepted afterwards.
sed -i 's/^Version: .*/Version: 99.0.0~store/' "$work/next/DEBIAN/control"
sed -i 's/^left_out=.*/left_out=validator/' "$work/next/DEBIAN/preinst"
dpkg-deb --root-owner-group -Znone -b "$work/next" "$root/next.deb" >/dev/null
inside systemctl --quiet enable wmall-validator@validator-1
if inside dpkg -i /next.deb >"$work/refused" 2>&1; then echo "a validator's program was replaced" >&2; exit 1; fi
grep -q 'cannot run wmall-validator@validator-1' "$work/refused"
inside systemctl --quiet disable wmall-validator@validator-1
inside dpkg -i /next.deb >/dev/null 2>&1
kill $node
wait $node
inside dpkg --purge wmall-store
if inside test -e /usr/bin/wmall; then echo "/usr/bin/wmall still exists after the purge" >&2; exit 1; fi
inside test -d /var/lib/wmall/metadata-1
says "all deployment tests passed"
