#!/usr/bin/env bash
# Runs one real client against the gateway in AWS_ENDPOINT_URL: `tests/s3/clients.sh CLIENT DIRECTORY`. S3 clients
# upload the directory and restore it. HTTP clients download its file `large` from the public bucket `blocks`.
set -euxo pipefail
source=$2 url=$AWS_ENDPOINT_URL/blocks/large
case $1 in
  aws)
    aws s3 mb s3://aws
    aws s3 sync --no-progress "$source" s3://aws/in
    aws s3 mv --no-progress --recursive s3://aws/in s3://aws/moved
    aws s3 sync --no-progress s3://aws/moved out
    aws s3 rb --force s3://aws
    ;;
  boto3) python3 "$(dirname "$0")/boto3_client.py" "$source" out ;;
  every-operation) exec python3 "$(dirname "$0")/every_operation.py" ;;
  rclone)
    export RCLONE_CONFIG_W_TYPE=s3 RCLONE_CONFIG_W_PROVIDER=Other RCLONE_CONFIG_W_ENDPOINT=$AWS_ENDPOINT_URL
    export RCLONE_CONFIG_W_ACCESS_KEY_ID=$AWS_ACCESS_KEY_ID RCLONE_CONFIG_W_SECRET_ACCESS_KEY=$AWS_SECRET_ACCESS_KEY
    rclone sync --s3-upload-cutoff 6M "$source" w:rclone/in
    rclone check "$source" w:rclone/in
    rclone sync w:rclone/in out
    ;;
  restic)
    export RESTIC_REPOSITORY=s3:$AWS_ENDPOINT_URL/restic RESTIC_PASSWORD=test
    restic init
    (cd "$source" && restic backup .)
    restic check --read-data
    restic restore latest --target out
    ;;
  curl)
    # Each attempt continues where the last one ended.
    until curl -fsS --continue-at - -o large "$url"; do sleep 0.2; done
    exec cmp large "$source/large"
    ;;
  aria2)
    aria2c --quiet --split 4 --max-connection-per-server 4 --min-split-size 1M --retry-wait 1 "$url"
    exec cmp large "$source/large"
    ;;
esac
diff -r "$source" out
