#!/usr/bin/env bash
# Runs one real client against the gateway in AWS_ENDPOINT_URL: `tests/s3/clients.sh CLIENT DIRECTORY`. S3 clients
# upload the directory and restore it. HTTP clients download its file `large` from the public bucket `blocks`.
set -euxo pipefail
source=$2 url=$AWS_ENDPOINT_URL/blocks/large
here=$(dirname "$0")
tools=$here/../../target/tools/s3-clients
case $1 in
  aws)
    aws s3 mb s3://aws
    aws s3 sync --no-progress "$source" s3://aws/in
    aws s3 mv --no-progress --recursive s3://aws/in s3://aws/moved
    aws s3 sync --no-progress s3://aws/moved out
    aws s3 rb --force s3://aws
    ;;
  aws2) PATH=$tools/bin:$PATH exec "$0" aws "$source" ;;
  s3cmd)
    printf '[default]\nhost_base = %s\nhost_bucket = %s\nuse_https = False\n' "${AWS_ENDPOINT_URL#*//}"{,} >.s3cfg
    export PATH=$tools/bin:$PATH LANG=C.UTF-8
    s3cmd ls | grep s3://blocks
    s3cmd mb s3://s3cmd
    s3cmd sync "$source/" s3://s3cmd/in/
    s3cmd info s3://s3cmd/in/large
    s3cmd mv --recursive s3://s3cmd/in/ s3://s3cmd/moved/
    s3cmd sync s3://s3cmd/moved/ out/
    s3cmd rb --recursive --force s3://s3cmd
    ;;
  mc)
    export PATH=$tools/bin:$PATH MC_CONFIG_DIR=$PWD/.mc
    export MC_HOST_store=http://$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY@${AWS_ENDPOINT_URL#*//}
    mc mb --with-lock store/minio
    mc mirror --quiet "$source" store/minio/in
    mc rm --recursive --force store/minio/in/
    mc undo --recursive --force store/minio/in/
    mc mirror --quiet store/minio/in out

    mc ilm rule add --prefix tmp/ --expire-days 7 store/minio
    mc ilm rule add --noncurrent-expire-days 30 store/minio
    mc ilm rule export store/minio >rules.json
    mc ilm rule import store/minio <rules.json
    mc ilm rule export store/minio | cmp - rules.json

    mc tag set store/minio/in/large tea=green
    mc tag list store/minio/in/large | grep green
    mc retention set governance 1d store/minio/in/large
    mc retention info store/minio/in/large | grep GOVERNANCE
    mc legalhold set store/minio/in/large
    mc anonymous set download store/minio/in
    mc anonymous get store/minio/in | grep download
    ;;
  nginx)
    # The guide's settings, on a free port and without TLS.
    port=$(python3 -c 'import socket; print(socket.create_server(("127.0.0.1", 0)).getsockname()[1])')
    {
      echo "user $(id -un) $(id -gn); daemon off; master_process off; pid nginx.pid; events {} http { access_log off;"
      printf '%s_temp_path tmp;\n' client_body proxy fastcgi uwsgi scgi
      sed -n '/^server {/,/^}/p' "$here/../../docs/guides/gateway.md" |
        sed "/ssl_certificate/d; s,listen .*;,listen 127.0.0.1:$port;,; s,http://127.0.0.1:9000,$AWS_ENDPOINT_URL,"
      echo '}'
    } >nginx.conf
    "$tools/sbin/nginx" -p "$PWD" -c nginx.conf -e stderr &
    trap 'kill $!' EXIT
    export AWS_ENDPOINT_URL=http://127.0.0.1:$port
    curl -sS --retry 20 --retry-delay 1 --retry-connrefused -o /dev/null "$AWS_ENDPOINT_URL"
    aws s3 sync --no-progress --metadata block_height=7,chain.id=1 "$source" s3://blocks/proxied//in
    aws s3api head-object --bucket blocks --key proxied//in/large | grep block_height
    aws s3 sync --no-progress s3://blocks/proxied//in out
    ;;
  presigned) exec python3 "$here/presigned.py" ;;
  javascript) exec node "$here/../browser/s3.mjs" ;;
  boto3) python3 "$here/boto3_client.py" "$source" out ;;
  every-operation) exec python3 "$here/every_operation.py" ;;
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
