# How ten public projects use Redis's or Valkey's official image, re-created with variables filled in. Thanks to their authors.
#
# source   the GitHub repository, the file and the commit that was read
# service  its settings that reach the process
# files    the text of each file that is mounted
# volume   how /data arrives: "named" (the other image wrote it), "bind" (a folder that the engine created for root), or absent
# expect   options that must be in force
mastodon:
  source: mastodon/mastodon docker-compose.yml 004f3aa2
  service: {healthcheck: {test: [CMD, redis-cli, ping]}}
  volume: bind
sentry:
  source: getsentry/self-hosted docker-compose.yml 005c4931
  service: {healthcheck: {test: redis-cli ping}, ulimits: {nofile: 10032}}
  volume: named
  expect: {maxclients: "10000"}
searxng:
  source: searxng/searxng-docker docker-compose.yaml 0a1db38e
  service: {command: 'redis-server --save "" --appendonly "no"', cap_drop: [ALL], cap_add: [SETGID, SETUID, DAC_OVERRIDE]}
  expect: {save: ""}
netbox:
  source: netbox-community/netbox-docker docker-compose.yml 013f81b7
  service: {command: redis-server --appendonly yes}
  volume: named
  expect: {appendonly: "yes"}
chatwoot:
  source: chatwoot/chatwoot docker-compose.production.yaml 02149493
  service: {command: [sh, -c, 'redis-server --requirepass "$REDIS_PASSWORD"'], environment: {REDIS_PASSWORD: two words}}
  volume: named
  expect: {requirepass: two words}
authentik:
  source: goauthentik/authentik docker-compose.yml 00c1e17b
  service: {command: --save 60 1 --loglevel warning, healthcheck: {test: [CMD-SHELL, redis-cli ping | grep PONG]}}
  volume: named
  expect: {save: 60 1, loglevel: warning}
langfuse:
  source: langfuse/langfuse docker-compose.dev.yml 091cabea
  service: {command: --requirepass secret --maxmemory-policy noeviction}
  expect: {requirepass: secret}
dify:
  source: langgenius/dify docker/docker-compose.middleware.yaml 00c38274
  service:
    command: redis-server --requirepass secret
    environment: {REDISCLI_AUTH: secret}
    healthcheck: {test: [CMD-SHELL, redis-cli -a secret ping | grep -q PONG]}
  volume: bind
  expect: {requirepass: secret}
posthog:
  source: PostHog/posthog docker-compose.base.yml 0070176f
  service: {command: redis-server --maxmemory-policy allkeys-lru --maxmemory 200mb, healthcheck: {test: [CMD, redis-cli, ping]}}
  expect: {maxmemory: "209715200", maxmemory-policy: allkeys-lru}
outline:
  source: outline/outline docker-compose.yml d621ac40
  service: {user: "redis:redis"}

# Three of them have since moved to Valkey's image. tests/package/test_dist.py also starts these in the built image.
sentry-valkey:
  source: getsentry/self-hosted docker-compose.yml 89a143f8
  service:
    command: [valkey-server, /usr/local/etc/redis/redis.conf]
    healthcheck: {test: valkey-cli ping | grep PONG}
    ulimits: {nofile: 10032}
  files: {/usr/local/etc/redis/redis.conf: "maxmemory 0\nmaxmemory-policy volatile-lru\n"}
  volume: named
  expect: {maxclients: "10000", maxmemory-policy: volatile-lru}
searxng-valkey:
  source: searxng/searxng container/docker-compose.yml 3881c708
  service: {command: valkey-server --save 30 1 --loglevel warning}
  volume: named
  expect: {save: 30 1, loglevel: warning}
netbox-valkey:
  source: netbox-community/netbox-docker docker-compose.yml 27bf52cf
  service: &netbox
    command: [sh, -c, valkey-server --appendonly yes --requirepass $REDIS_PASSWORD]
    environment: {REDIS_PASSWORD: secret}
    healthcheck: {test: '[ $(valkey-cli --pass "${REDIS_PASSWORD}" ping) = ''PONG'' ]'}
  volume: named
  expect: {appendonly: "yes", requirepass: secret}
netbox-cache-valkey:
  source: netbox-community/netbox-docker docker-compose.yml 27bf52cf
  service: {<<: *netbox, command: [sh, -c, valkey-server --requirepass $REDIS_PASSWORD]}
  volume: named
  expect: {requirepass: secret}
