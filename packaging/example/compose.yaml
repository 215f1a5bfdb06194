# One shard on three machines, an application, and its local proxy (docs/operations/containers.md):
#
#     docker build -t torc .
#     TORC_PASSWORD_FILE=~/.torc/password docker compose -f packaging/example/compose.yaml up
name: torc-example

x-container: &container
  image: torc
  pull_policy: never
  secrets: [password]
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  restart: unless-stopped

x-machine: &machine
  <<: *container
  command: torc-ctl up
  stop_grace_period: 60s

services:
  torc1:
    <<: *machine
    environment: {TORC_MACHINE: torc1}
    volumes: ["torc1:/data", "./deployment.yaml:/etc/torc/deployment.yaml:ro"]
  torc2:
    <<: *machine
    environment: {TORC_MACHINE: torc2}
    volumes: ["torc2:/data", "./deployment.yaml:/etc/torc/deployment.yaml:ro"]
  torc3:
    <<: *machine
    environment: {TORC_MACHINE: torc3}
    volumes: ["torc3:/data", "./deployment.yaml:/etc/torc/deployment.yaml:ro"]

  # In production, these two run on each application machine, and `attach` names the Torc machines' addresses.
  proxy:
    <<: *container
    command: torc-ctl attach torc1 torc2 torc3 --password-file /run/secrets/password --bind 0.0.0.0 --foreground
    volumes: ["proxy:/data"]
    healthcheck:
      test: REDISCLI_AUTH=$$(head -n 1 /run/secrets/password) redis-cli INFO shards | grep -q proxy_state:ok
      interval: 5s
      start_period: 60s
  application: # it counts once a second over one connection, and would exit at an error
    <<: *container
    command: [sh, -c, "REDISCLI_AUTH=$$(head -n 1 /run/secrets/password) exec redis-cli -e -h proxy -r -1 -i 1 INCR visits"]
    depends_on: {proxy: {condition: service_healthy}}

# A file, because Compose cannot put a secret from a variable into a read-only container. The user 6379 must be able to read it.
secrets: {password: {file: "${TORC_PASSWORD_FILE:?name a file with the password}"}}
volumes: {torc1: {}, torc2: {}, torc3: {}, proxy: {}}
