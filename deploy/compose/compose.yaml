# Three datacenters on one machine, to try Beam out. docs/deploy/containers.md is the manual.
name: beam

x-container: &container
  # No image is published. Build it from deploy/Containerfile.
  image: ${BEAM_IMAGE:-beam}
  pull_policy: never
  restart: unless-stopped
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-environment: &environment
  BEAM_TOPOLOGY: /etc/beam/config/topology.toml
  BEAM_CERTS: /etc/beam/certs
  BEAM_TOKENS: /etc/beam/certs/tokens.json

x-config: &config ./config:/etc/beam/config:ro,z
x-certs: &certs certs:/etc/beam/certs:ro

x-member: &member
  <<: *container
  depends_on:
    admin: {condition: service_healthy}
  stop_grace_period: 70s
  healthcheck:
    test: [CMD, bash, /etc/beam/config/healthy.sh]
    interval: 5s
    start_period: 5m

x-node: &node
  <<: *member
  environment:
    <<: *environment
    BEAM_METRICS: 0.0.0.0:7080

x-gateway: &gateway
  <<: *member
  environment: *environment
  volumes: [*config, *certs]

services:
  # This service makes and renews the certificates, and alone has the key of the authority. Run commands in it.
  admin:
    <<: *container
    init: true
    entrypoint: [bash, /etc/beam/config/admin.sh]
    environment:
      <<: *environment
      BEAM_CERTS: /var/lib/beam/certs
    volumes: [*config, "certs:/etc/beam/certs", "admin:/var/lib/beam"]
    healthcheck:
      test: [CMD, test, -e, /tmp/ready]
      interval: 2s
      start_period: 1m

  va-log:
    <<: *node
    command: node --name va-log --data /var/lib/beam
    volumes: [*config, *certs, "va-log:/var/lib/beam"]
  va-1:
    <<: *node
    command: node --name va-1 --data /var/lib/beam
    volumes: [*config, *certs, "va-1:/var/lib/beam"]
  va-2:
    <<: *node
    command: node --name va-2 --data /var/lib/beam
    volumes: [*config, *certs, "va-2:/var/lib/beam"]
  va-gateway:
    <<: *gateway
    command: http --client gateway --datacenter va --listen 0.0.0.0:7080 --behind-proxy --drain-delay 0
    ports: ["127.0.0.1:7080:7080"]

  or-log:
    <<: *node
    command: node --name or-log --data /var/lib/beam
    volumes: [*config, *certs, "or-log:/var/lib/beam"]
  or-1:
    <<: *node
    command: node --name or-1 --data /var/lib/beam
    volumes: [*config, *certs, "or-1:/var/lib/beam"]
  or-2:
    <<: *node
    command: node --name or-2 --data /var/lib/beam
    volumes: [*config, *certs, "or-2:/var/lib/beam"]
  or-gateway:
    <<: *gateway
    command: http --client gateway --datacenter or --listen 0.0.0.0:7080 --behind-proxy --drain-delay 0
    ports: ["127.0.0.1:7081:7080"]

  ie-log:
    <<: *node
    command: node --name ie-log --data /var/lib/beam
    volumes: [*config, *certs, "ie-log:/var/lib/beam"]
  ie-1:
    <<: *node
    command: node --name ie-1 --data /var/lib/beam
    volumes: [*config, *certs, "ie-1:/var/lib/beam"]
  ie-2:
    <<: *node
    command: node --name ie-2 --data /var/lib/beam
    volumes: [*config, *certs, "ie-2:/var/lib/beam"]
  ie-gateway:
    <<: *gateway
    command: http --client gateway --datacenter ie --listen 0.0.0.0:7080 --behind-proxy --drain-delay 0
    ports: ["127.0.0.1:7082:7080"]

volumes:
  admin:
  certs:
  va-log:
  va-1:
  va-2:
  or-log:
  or-1:
  or-2:
  ie-log:
  ie-1:
  ie-2:
