# Three metadata nodes and three data nodes on one machine, one container each. The `chain` profile adds four
# validators that archive their chain in this cluster, and the `gateway` profile serves S3 at http://127.0.0.1:9000.
#
#   docker build -f deploy/docker/Dockerfile -t wmall-store .
#   mkdir cluster && sudo chown 7400:7400 cluster
#   docker run --rm -v "$PWD/cluster:/var/lib/wmall" wmall-store cluster init --dir . \
#     --metadata metadata-1=metadata-1:7400 --metadata metadata-2=metadata-2:7400 --metadata metadata-3=metadata-3:7400 \
#     --data data-1=data-1:7400@a --data data-2=data-2:7400@b --data data-3=data-3:7400@c
#   docker compose --project-directory . -f deploy/docker/compose.yaml up -d
#   docker compose --project-directory . -f deploy/docker/compose.yaml run --rm client status
#   docker compose --project-directory . -f deploy/docker/compose.yaml run --rm client pool create 3x --scheme 3x
#
#   docker compose --project-directory . -f deploy/docker/compose.yaml run --rm client chain init --dir . \
#     --validator validator-1=validator-1:7600 --validator validator-2=validator-2:7600 \
#     --validator validator-3=validator-3:7600 --validator validator-4=validator-4:7600
#   docker compose --project-directory . -f deploy/docker/compose.yaml --profile chain up -d
#   docker compose --project-directory . -f deploy/docker/compose.yaml exec validator-1 wmall --config client.toml chain status
#
#   WMALL_TOKEN=$(docker compose --project-directory . -f deploy/docker/compose.yaml run --rm -T client -q \
#     node token create --role gateway --name gateway-1) && export WMALL_TOKEN
#   docker compose --project-directory . -f deploy/docker/compose.yaml --profile gateway up -d
x-node: &node
  image: wmall-store
  restart: unless-stopped
  stop_grace_period: 60s

x-metadata: &metadata
  <<: *node
  entrypoint:
    - sh
    - -c
    - test -d data || wmall --config metadata-node.toml metadata-node init; exec wmall --config metadata-node.toml metadata-node run

x-data: &data
  <<: *node
  entrypoint:
    - sh
    - -c
    - test -d disk-1 || wmall --config data-node.toml data-node init; exec wmall --config data-node.toml data-node run

x-validator: &validator
  <<: *node
  profiles: [chain]
  entrypoint: [wmall, --config, validator.toml, validator, run]

services:
  metadata-1:
    <<: *metadata
    volumes: ["${CLUSTER:-./cluster}/nodes/metadata-1:/var/lib/wmall"]
  metadata-2:
    <<: *metadata
    volumes: ["${CLUSTER:-./cluster}/nodes/metadata-2:/var/lib/wmall"]
  metadata-3:
    <<: *metadata
    volumes: ["${CLUSTER:-./cluster}/nodes/metadata-3:/var/lib/wmall"]
  data-1:
    <<: *data
    volumes: ["${CLUSTER:-./cluster}/nodes/data-1:/var/lib/wmall"]
  data-2:
    <<: *data
    volumes: ["${CLUSTER:-./cluster}/nodes/data-2:/var/lib/wmall"]
  data-3:
    <<: *data
    volumes: ["${CLUSTER:-./cluster}/nodes/data-3:/var/lib/wmall"]
  validator-1:
    <<: *validator
    volumes: ["${CLUSTER:-./cluster}/nodes/validator-1:/var/lib/wmall"]
  validator-2:
    <<: *validator
    volumes: ["${CLUSTER:-./cluster}/nodes/validator-2:/var/lib/wmall"]
  validator-3:
    <<: *validator
    volumes: ["${CLUSTER:-./cluster}/nodes/validator-3:/var/lib/wmall"]
  validator-4:
    <<: *validator
    volumes: ["${CLUSTER:-./cluster}/nodes/validator-4:/var/lib/wmall"]
  gateway-1:
    <<: *node
    profiles: [gateway]
    # Only the first start uses the token.
    environment: [WMALL_TOKEN]
    entrypoint:
      - sh
      - -c
      - test -f gateway.toml || wmall gateway init --dir . --listen 0.0.0.0:9000 --allow-plain-http; exec wmall --config gateway.toml gateway run
    ports: ["127.0.0.1:${GATEWAY_PORT:-9000}:9000"]
    volumes: ["gateway-1:/var/lib/wmall"]
  client:
    image: wmall-store
    profiles: [client]
    entrypoint: [wmall, --config, client.toml]
    volumes: ["${CLUSTER:-./cluster}:/var/lib/wmall"]

volumes:
  gateway-1:
