#!/usr/bin/env bash
# Runs ceph/s3-tests against a devnet: `tests/s3/conformance.sh PROGRAM CHECKOUT RESULTS`. Fails if a test of
# passing.txt does not pass. The directory RESULTS gets the log and the list of the tests that passed.
set -euo pipefail
wmall=$(realpath "$1") suite=$(realpath "$2") here=$(realpath "$(dirname "$0")")
mkdir -p "$3"
results=$(realpath "$3") work=$(mktemp -d)
trap '"$wmall" devnet down --dir "$work/net" >/dev/null 2>&1; rm -rf "$work"' EXIT
"$wmall" devnet up --dir "$work/net" --metadata 1 --data 3 --gateway --detach >/dev/null
export WMALL_CONFIG=$work/net/client.toml S3TEST_CONF=$work/s3tests.conf AWS_EC2_METADATA_DISABLED=true
for pool in standard-ia glacier-ir; do "$wmall" -q pool create $pool --scheme rs:2+1 --pgs 16; done
address=$(sed -n 's,^AWS_ENDPOINT_URL=http://,,p' "$work/net/gateway.env")

printf '[DEFAULT]\nhost = %s\nport = %s\nis_secure = False\n[fixtures]\n' "${address%:*}" "${address##*:}" >"$S3TEST_CONF"
for section in 's3 main' 's3 alt' 's3 tenant' iam 'iam root' 'iam alt root'; do
  user=${section// /-} scope=unused:read
  if [ "$user" = s3-main ] || [ "$user" = s3-tenant ]; then scope='*:admin'; fi
  "$wmall" -q user set "$user" "$scope"
  printf '[%s]\ndisplay_name = %s\nuser_id = %s\n' "$section" "$user" "$user"
  printf 'email = %s@example.org\ntenant = none\nstorage_classes = STANDARD_IA GLACIER_IR\n' "$user"
  "$wmall" -q key create --user "$user" | sed 's/AWS_ACCESS_KEY_ID/access_key/; s/AWS_SECRET_ACCESS_KEY/secret_key/'
done >>"$S3TEST_CONF"

# The other files test IAM, STS, SNS and S3 Select. The deselected tests need a server whose day lasts ten seconds.
cd "$suite"
python3 -B -m pytest -p no:cacheprovider -q -rpf --tb=line --timeout 120 -m 'not (lifecycle and fails_on_aws)' \
  s3tests/functional/test_{s3,headers}.py >"$results/log.txt" 2>&1 || true
tail -n 1 "$results/log.txt"
sed -n 's,^PASSED s3tests/functional/,,p' "$results/log.txt" | LC_ALL=C sort >"$results/passing.txt"
failed=$(LC_ALL=C comm -23 "$here/passing.txt" "$results/passing.txt")
if [ -n "$failed" ]; then
  printf 'these tests no longer pass; see %s:\n%s\n' "$results/log.txt" "$failed" >&2
  exit 1
fi
