# Three nodes that demand TLS and a token, with the users of examples/local-closed.yaml.
# It needs Compose 2.26 and Docker 26, or newer ones.
#   export COMPOSE_FILE=compose.closed.yaml
#   docker compose up --build --detach
#   docker compose run --rm cli put greeting hello
# This fetches the credentials of a user, for a client on this machine:
#   docker compose cp secure:/var/lib/driftkv/users/shop shop
# Run this monthly, and after each change of the manifest until it says "done". The nodes share their folder with it,
# so there is nothing to copy:
#   docker compose run --rm -e DRIFTKV_ENDPOINTS=n0,n1,n2 secure
name: driftkv-closed

x-node: &node
  image: driftkv
  depends_on:
    secure: {condition: service_completed_successfully}
  environment:
    DRIFTKV_REPLICAS: "3"
    DRIFTKV_SECURITY_DIR: /keys
    DRIFTKV_ADMIN_TOKEN_FILE: /keys/accepted
  read_only: true
  restart: unless-stopped
  stop_grace_period: 20s

# A node sees only its own folder of the volume, and not the key of the CA.
x-node-keys: &node-keys {type: volume, source: keys, target: /keys, read_only: true, volume: {subpath: node, nocopy: true}}

services:
  secure:
    image: driftkv
    build: . # once, for all services: they would otherwise build the same image at the same time
    entrypoint: [/usr/local/bin/driftkv]
    command: [secure, -f, /cluster.yaml, --out, /var/lib/driftkv]
    # The image's user owns a new volume only at this place.
    volumes: ["keys:/var/lib/driftkv", "./examples/local-closed.yaml:/cluster.yaml:ro"]

  n0:
    <<: *node
    command: [--name, n0]
    volumes: ["n0:/var/lib/driftkv", *node-keys]
    ports: ["127.0.0.1:7400:7400"]
  n1:
    <<: *node
    command: [--name, n1]
    volumes: ["n1:/var/lib/driftkv", *node-keys]
    ports: ["127.0.0.1:7410:7400"]
  n2:
    <<: *node
    command: [--name, n2]
    volumes: ["n2:/var/lib/driftkv", *node-keys]
    ports: ["127.0.0.1:7420:7400"]

  # Does nothing when the nodes are a cluster already.
  bootstrap: &command
    image: driftkv
    depends_on: [n0, n1, n2]
    entrypoint: [/usr/local/bin/driftkv]
    environment:
      DRIFTKV_ENDPOINTS: n0,n1,n2
      DRIFTKV_CREDENTIALS: /keys
    volumes:
    - {type: volume, source: keys, target: /keys, read_only: true, volume: {subpath: admin, nocopy: true}}
    command: [bootstrap]

  cli:
    <<: *command
    depends_on:
      # A bootstrap fails while a node is broken, and the command is needed most then.
      bootstrap: {condition: service_completed_successfully, required: false}
    command: [--help]
    profiles: [tools]

volumes:
  keys:
  n0:
  n1:
  n2:
