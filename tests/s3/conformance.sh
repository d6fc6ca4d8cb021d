#!/usr/bin/env bash
# Runs ceph/s3-tests against a devnet: `tests/s3/conformance.sh PROGRAM CHECKOUT RESULTS`. Fails if a test of
# passing.txt does not pass. The directory RESULTS gets the log and the list of the tests that passed.
# If PROGRAM is named `minio`, the tests run against MinIO, for comparison.
set -euo pipefail
program=$(realpath "$1") suite=$(realpath "$2") here=$(realpath "$(dirname "$0")")
mkdir -p "$3"
results=$(realpath "$3") work=$(mktemp -d)
export S3TEST_CONF=$work/s3tests.conf AWS_EC2_METADATA_DISABLED=true

# Each branch starts a server at `address`, and defines `add_user NAME SCOPE`, which prints the user's key.
if [ "${program##*/}" = minio ]; then
  expected=/dev/null
  export PYTHONPATH=$here PYTEST_PLUGINS=own_prefix
  address=127.0.0.1:$(python3 -c 'import socket; print(socket.create_server(("127.0.0.1", 0)).getsockname()[1])')
  HOME=$work MINIO_UPDATE=off MINIO_BROWSER=off "$program" server --address "$address" "$work/data" >"$results/server.log" 2>&1 &
  trap 'kill $!; wait; rm -rf "$work"' EXIT
  add_user() {
    python3 - "$address" "$@" <<'END'
import sys
import minio, urllib3

address, user, scope = sys.argv[1:]
root = minio.credentials.StaticProvider("minioadmin", "minioadmin")
pool = urllib3.PoolManager(retries=urllib3.Retry(8, backoff_factor=0.2, status_forcelist=[503]))
admin = minio.MinioAdmin(endpoint=address, credentials=root, secure=False, http_client=pool)
admin.user_add(user, "test-secret")
statement = {"Effect": "Allow", "Action": "s3:*" if scope == "*:admin" else "s3:ListAllMyBuckets", "Resource": "arn:aws:s3:::*"}
admin.policy_add(user, policy={"Version": "2012-10-17", "Statement": [statement]})
admin.policy_set(user, user=user)
print(f"access_key = {user}\nsecret_key = test-secret")
END
  }
else
  expected=$here/passing.txt
  trap '"$program" devnet down --dir "$work/net" >/dev/null 2>&1; rm -rf "$work"' EXIT
  "$program" devnet up --dir "$work/net" --metadata 1 --data 3 --gateway --detach >/dev/null
  export WMALL_CONFIG=$work/net/client.toml
  address=$(sed -n 's,^AWS_ENDPOINT_URL=http://,,p' "$work/net/gateway.env")
  add_user() {
    "$program" -q user set "$1" "$2"
    "$program" -q key create --user "$1" | sed 's/AWS_ACCESS_KEY_ID/access_key/; s/AWS_SECRET_ACCESS_KEY/secret_key/'
  }
fi

printf '[DEFAULT]\nhost = %s\nport = %s\nis_secure = False\n[fixtures]\n' "${address%:*}" "${address##*:}" >"$S3TEST_CONF"
for section in 's3 main' 's3 alt' 's3 tenant' iam 'iam root' 'iam alt root'; do
  user=${section// /-} scope=unused:read
  if [ "$user" = s3-main ] || [ "$user" = s3-tenant ]; then scope='*:admin'; fi
  printf '[%s]\ndisplay_name = %s\nuser_id = %s\n' "$section" "$user" "$user"
  printf 'email = %s@example.org\ntenant = none\n' "$user"
  add_user "$user" "$scope"
done >>"$S3TEST_CONF"

# The other files test IAM, STS, SNS and S3 Select. The deselected tests need a server whose day lasts ten seconds.
# The timeout allows for test_multipart_get_part, which spends minutes on copying strings in Python.
cd "$suite"
python3 -B -m pytest -p no:cacheprovider -q -rpf --tb=line --timeout 600 -m 'not (lifecycle and fails_on_aws)' \
  s3tests/functional/test_{s3,headers}.py >"$results/log.txt" 2>&1 || true
tail -n 1 "$results/log.txt"
sed -n 's,^PASSED s3tests/functional/,,p' "$results/log.txt" | LC_ALL=C sort >"$results/passing.txt"
failed=$(LC_ALL=C comm -23 "$expected" "$results/passing.txt")
if [ -n "$failed" ]; then
  printf 'these tests no longer pass; see %s:\n%s\n' "$results/log.txt" "$failed" >&2
  exit 1
fi
