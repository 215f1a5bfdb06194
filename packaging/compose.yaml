# Two shards with a replica each, their sentinels, and a proxy on 127.0.0.1:6379 (docs/operations/containers.md):
#
#     docker build -t torc .
#     TORC_PASSWORD=secret docker compose -f packaging/compose.yaml up --wait
name: torc

services:
  torc:
    image: torc
    pull_policy: never
    command: torc-ctl up --shards 2 --replicas 1 --password-file /run/secrets/password
    secrets: [password]
    ports: ["127.0.0.1:${TORC_PORT:-6379}:6379"]
    volumes: ["data:/data", "server1:/data-0.2.0:ro"]  # the second only stops a start that would hide the data of release 0.2.0
    user: redis
    cap_drop: [ALL]
    restart: unless-stopped
    stop_grace_period: 60s
    healthcheck:
      test: REDISCLI_AUTH=$$(cat /run/secrets/password) redis-cli INFO shards | grep -q proxy_state:ok
      interval: 5s
      start_period: 60s

secrets: {password: {environment: TORC_PASSWORD}}
volumes: {data: {}, server1: {}}
