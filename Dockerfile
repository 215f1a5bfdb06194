# The image with all of Torc's programs. docs/operations/containers.md explains it.
#
#     docker build -t torc .                          never runs as root
#     docker build -t torc:redis --target redis .     starts as Redis's and Valkey's official images do, and replaces them
FROM debian:bookworm-slim AS build
WORKDIR /src
COPY . .
RUN apt-get update && apt-get install -y --no-install-recommends git make && make deb

FROM debian:bookworm-slim AS programs
COPY --from=build /src/build/torc_*.deb /tmp/
# The users have the ids that existing volumes have: redis and valkey that of their images, and torc that of release 0.2.0.
# OpenShift runs an image with any user id and the group root, so that group may write /data.
# The Helm chart's hooks use curl and jq. Debian's check tools would reject Torc's files.
# sh is bash, because dash stays between tini and the server in `sh -c 'redis-server …'`, and keeps SIGTERM from it.
RUN groupadd --gid 999 redis && useradd --uid 999 --gid redis --home-dir /data --shell /usr/sbin/nologin --system redis \
    && groupadd --gid 999 --non-unique valkey \
    && useradd --uid 999 --gid valkey --non-unique --home-dir /data --shell /usr/sbin/nologin --system valkey \
    && groupadd --gid 6379 torc && useradd --uid 6379 --gid torc --home-dir /data --shell /usr/sbin/nologin torc \
    && apt-get update && apt-get install -y --no-install-recommends /tmp/torc_*.deb curl jq redis-tools tini tzdata \
    && rm -rf /tmp/torc_*.deb /var/lib/apt/lists/* /usr/bin/redis-check-* \
    && ln -sf bash /bin/sh \
    && install -d -o torc -g root -m 775 /data
COPY packaging/container/ /usr/local/bin/
WORKDIR /data
EXPOSE 6379
ENTRYPOINT ["docker-entrypoint.sh"]

# One first user cannot serve both: only root can take over the volumes of Redis's image, and a root without capabilities can neither
# write the volumes of the user torc nor become that user.
FROM programs AS redis
RUN chown redis /data
VOLUME /data
CMD ["redis-server"]

FROM programs
USER 6379:6379
VOLUME /data
CMD ["torc-server", "--appendonly", "yes"]
