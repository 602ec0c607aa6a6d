# Five nodes in containers, made one cluster by a sixth that ends when it is done.
#   docker compose up --build --detach
#   docker compose run --rm cli put greeting hello
#   docker compose run --rm cli status
# The nodes know each other by the names in this file, so the command runs inside; a client outside can reach the
# client ports 7400, 7410, 7420, 7430 and 7440 of this machine.
# The fault plans in examples/ call the nodes demo-0 to demo-4, so translate their names:
#   sed s/demo-/n/g examples/cut.yaml | docker compose run --rm -T cli chaos apply -f -
# Do not rename the nodes instead. Their names are part of the data in the volumes.
name: driftkv

x-node: &node
  image: driftkv
  environment:
    DRIFTKV_REPLICAS: "5"
    DRIFTKV_ALLOW_FAULTS: "true" # for `chaos apply`; never where the data matters
  read_only: true
  restart: unless-stopped
  stop_grace_period: 20s

services:
  n0:
    <<: *node
    build: . # once, for all services: they would otherwise build the same image at the same time
    command: [--name, n0]
    volumes: ["n0:/var/lib/driftkv"]
    ports: ["127.0.0.1:7400:7400"]
  n1:
    <<: *node
    command: [--name, n1]
    volumes: ["n1:/var/lib/driftkv"]
    ports: ["127.0.0.1:7410:7400"]
  n2:
    <<: *node
    command: [--name, n2]
    volumes: ["n2:/var/lib/driftkv"]
    ports: ["127.0.0.1:7420:7400"]
  n3:
    <<: *node
    command: [--name, n3]
    volumes: ["n3:/var/lib/driftkv"]
    ports: ["127.0.0.1:7430:7400"]
  n4:
    <<: *node
    command: [--name, n4]
    volumes: ["n4:/var/lib/driftkv"]
    ports: ["127.0.0.1:7440:7400"]

  # Does nothing when the nodes are a cluster already.
  bootstrap: &command
    image: driftkv
    depends_on: [n0, n1, n2, n3, n4]
    entrypoint: [/usr/local/bin/driftkv]
    environment:
      DRIFTKV_ENDPOINTS: n0,n1,n2,n3,n4
    command: [bootstrap]

  cli:
    <<: *command
    depends_on:
      # A bootstrap fails while a node is broken, and the command is needed most then.
      bootstrap: {condition: service_completed_successfully, required: false}
    command: [--help]
    profiles: [tools]

volumes:
  n0:
  n1:
  n2:
  n3:
  n4:
