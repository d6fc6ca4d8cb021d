#!/usr/bin/env bash
# Runs nodes in real containers: `deploy/containers.sh PROGRAM PACKAGE DEBIAN`. First runs the commands in the
# header of deploy/docker/compose.yaml, then installs the package with Ansible in a container that runs systemd.
# A registry may be unreachable, so the base image is imported from DEBIAN, a clean Debian root directory. PROGRAM is
# copied into the image instead of being rebuilt.
set -euo pipefail
program=$(realpath "$1") package=$(realpath "$2") debian=$(realpath "$3")
source=$(realpath "$(dirname "$0")/..")
work=$(mktemp -d)
export CONTAINERS_CONF=$work/containers.conf CONTAINERS_STORAGE_CONF=$work/storage.conf
export DOCKER_HOST=unix://$work/socket GATEWAY_PORT=27900
service=
clean() {
  status=$?
  if [ $status != 0 ]; then compose logs --tail=20 || true; fi
  compose --profile chain --profile gateway down --timeout 5 >/dev/null 2>&1 || true
  podman rm --force --time 1 wmall-machine >/dev/null 2>&1 || true
  if [ -n "$service" ] && kill "$service"; then wait "$service" || true; fi
  # Podman cleans up after a container in the background, and mounts its storage while it does.
  for _ in $(seq 30); do
    findmnt -rno TARGET | grep "^$work/" | sort -r | xargs -r umount --lazy || true
    if rm -rf "$work"; then break; fi
    sleep 1
  done
  exit $status
}
trap clean EXIT
compose() { docker-compose --project-directory "$work" -f "$source/deploy/docker/compose.yaml" "$@"; }

# Container ulimits cannot exceed this process's. Images are stored in the work directory and removed with it.
cat >"$work/storage.conf" <<END
[storage]
driver = "overlay"
graphroot = "$work/images"
runroot = "$work/run"
END
cat >"$CONTAINERS_CONF" <<END
[engine]
runtime = "runc"
[containers]
default_ulimits = ["nofile=$(ulimit -Hn):$(ulimit -Hn)", "nproc=4096:4096"]
END
mkdir "$work/image"
tar -C "$debian" -c . | podman import --quiet - debian:bookworm-slim >/dev/null
cp "$program" "$work/image/wmall"
sed -n '/^FROM debian/,$p' "$source/deploy/docker/Dockerfile" | sed 's,--from=build /source/target/dist/,,' \
  >"$work/image/Dockerfile"
if ! podman run --rm debian:bookworm-slim true; then
  echo "cannot run containers on this host; the images and deploy/docker/compose.yaml are NOT tested" >&2
  exit 0
fi
(cd / && exec podman system service --time=0 "$DOCKER_HOST") &
service=$!
podman build --quiet -t wmall-store "$work/image" >/dev/null

# The build context must exclude a cluster's directory, whatever its name.
mkdir -p "$work/context/proto" "$work/context/net/ca"
cp "$source/.dockerignore" "$work/context/"
touch "$work/context/proto/Cargo.toml" "$work/context/net/ca/secret"
printf '%s\n' 'FROM debian:bookworm-slim' 'COPY . /source' 'RUN test -f /source/proto/Cargo.toml && ! test -e /source/net' \
  | podman build --quiet -f - "$work/context" >/dev/null

# Run the documented commands, except `docker build`, without a terminal. Retry each one, because nodes take a moment
# to start.
sudo() { "$@"; }
docker() {
  local words=()
  for word in "$@"; do
    words+=("$word")
    if [ "$word" = exec ]; then words+=(-T); fi
  done
  set -- "${words[@]}"
  for _ in $(seq 30); do
    case $1 in
      build) return ;;
      compose) if docker-compose "${@:2}"; then return; fi ;;
      *) if podman "$@"; then return; fi ;;
    esac
    sleep 1
  done
  echo "failed after 30 attempts: docker $*" >&2
  return 1
}
mkdir "$work/deploy"
cp -r "$source/deploy/docker" "$work/deploy/"
cd "$work"
sed -n 's/^#   //p' deploy/docker/compose.yaml >commands
grep -q 'chain status' commands
# shellcheck disable=SC1091 # The file is generated above.
source ./commands
compose run --rm -T client bucket create public
compose run --rm -T client bucket set public --public
curl -fs --noproxy '*' --retry 30 --retry-all-errors --retry-delay 1 -m 10 -o index "http://127.0.0.1:$GATEWAY_PORT/public/"
grep -q '<html>' index
# Docker restarts containers with this policy after a reboot.
test "$(compose ps -q | xargs podman inspect --format '{{.HostConfig.RestartPolicy.Name}}' | sort -u)" = unless-stopped
compose --profile chain --profile gateway down --timeout 5 >/dev/null 2>&1

# Install all nodes of the inventory in one container, with Ansible's `local` connection instead of SSH.
mkdir "$work/machine"
cat >"$work/machine/Dockerfile" <<END
FROM debian:bookworm-slim
RUN apt-get update -qq && apt-get install -y -qq --no-install-recommends systemd-sysv dbus ansible-core python3-apt softhsm2 >/dev/null
CMD ["/lib/systemd/systemd"]
END
podman build --quiet --network host -t wmall-machine "$work/machine" >/dev/null
cp "$package" "$work/machine/package.deb"
cp -r "$source/deploy/ansible" "$work/machine/"
{
  grep -v '^package=\|^cluster=' "$source/deploy/ansible/inventory.example.ini"
  printf '%s\n' ansible_connection=local package=/machine/package.deb cluster=/machine/net
} >"$work/machine/inventory.ini"
cat >"$work/machine/test.sh" <<'END'
set -euo pipefail
cd /machine
play() { ansible-playbook -i inventory.ini "$@" >>ansible.log || { tail -50 ansible.log; journalctl --no-pager -n 50; exit 1; }; }
# systemd passes credentials to units through mounts.
mount --make-rshared /
dpkg -i package.deb >/dev/null
nodes=() validators=()
for i in 1 2 3; do nodes+=(--metadata "metadata-$i=127.0.0.1:740$i" --data "data-$i=127.0.0.1:750$i@$i"); done
for i in 1 2 3 4; do validators+=(--validator "validator-$i=127.0.0.1:760$i"); done
wmall cluster init --dir net "${nodes[@]}" >/dev/null
export WMALL_CONFIG=/machine/net/client.toml
play ansible/install.yml --limit metadata:data
wmall pool create 3x --scheme 3x
wmall chain init --dir net "${validators[@]}" >/dev/null
play ansible/install.yml --limit validators
record() { wmall --config /var/lib/wmall/validator-1/client.toml chain record --key net/council.key --topic test package.deb.hash; }
sha256sum package.deb >package.deb.hash
record
play ansible/upgrade.yml --limit meta-1.example,store-1.example,chain-1.example
record
token=$(wmall -q node token create --role gateway --name gateway-1)
wmall gateway init --join "$token" --dir /var/lib/wmall/gateway-1 --listen 127.0.0.1:9000
chown -R wmall:wmall /var/lib/wmall/gateway-1
systemctl start wmall-gateway@gateway-1
# Reloading must work without /bin/kill, which the package does not depend on.
rm -f /bin/kill
systemctl reload wmall-metadata-node@metadata-1 wmall-data-node@data-1 wmall-validator@validator-1 wmall-gateway@gateway-1
wmall health
test "$(systemctl list-units --plain --no-legend --state=running 'wmall-*' | wc -l)" = 11

# The steps of docs/guides/validator.md for an encrypted key, and for a follower's key in a token.
echo 4711 >pin
mkdir -p /etc/credstore.encrypted /etc/systemd/system/wmall-validator@{validator-2,token}.service.d /var/lib/wmall/token
systemd-creds encrypt --name=key-passphrase pin /etc/credstore.encrypted/wmall-pin
credential=$'[Service]\nLoadCredentialEncrypted=key-passphrase:/etc/credstore.encrypted/wmall-pin'
echo "$credential" >/etc/systemd/system/wmall-validator@validator-2.service.d/pin.conf
printf '%s\n' "$credential" ReadWritePaths=/var/lib/softhsm >/etc/systemd/system/wmall-validator@token.service.d/pin.conf
wmall chain key export /var/lib/wmall/validator-2/validator.key encrypted.key --passphrase-file pin >/dev/null
mv encrypted.key /var/lib/wmall/validator-2/validator.key

usermod -aG softhsm wmall
cd /var/lib/wmall/token
cp -r ../validator-1/genesis .
upstream="{ key = '$(wmall -o json chain key show ../validator-1/validator.key | grep -oP '"public_key": *"\K\w+')', address = '127.0.0.1:7601' }"
printf '%s\n' 'name = "token"' 'listen = "127.0.0.1:7605"' 'genesis = "genesis"' "upstream = [$upstream]" \
  '[rpc]' 'listen = "127.0.0.1:8605"' >validator.toml
printf '%s\n' '[chain]' 'genesis = "genesis"' 'validators = ["127.0.0.1:8605"]' >client.toml
chown -R wmall:wmall .
runuser -u wmall -- softhsm2-util --init-token --free --label bank --pin 4711 --so-pin 0815 >/dev/null
WMALL_KEY_PASSPHRASE_FILE=/machine/pin runuser -u wmall -- wmall --config validator.toml validator init \
  --pkcs11-module /usr/lib/softhsm/libsofthsm2.so --pkcs11-token bank >/dev/null
key=$(wmall -o json chain key show validator.key | grep -oP '"public_key": *"\K\w+')
cd /machine

systemctl daemon-reload
sed -i -e '/^allow = \[\]/d' -e "s/^\[followers\]/&\nallow = ['$key']/" /var/lib/wmall/validator-1/validator.toml
systemctl restart wmall-validator@validator-1 wmall-validator@validator-2
systemctl start wmall-validator@token
systemctl stop wmall-validator@validator-4
record
timeout 60 sh -c 'until wmall --config /var/lib/wmall/token/client.toml chain status | grep -q watching; do sleep 0.5; done'
END
podman run --detach --name wmall-machine --privileged --systemd=always -v "$work/machine:/machine" wmall-machine >/dev/null
timeout 60 podman exec wmall-machine sh -c 'until systemctl is-system-running --wait; do sleep 0.2; done'
podman exec wmall-machine bash /machine/test.sh
