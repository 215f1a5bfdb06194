# The image with all of Torc's programs. docs/operations/containers.md explains it.
#
#     docker build -t torc .                          never runs as root
#     docker build -t torc:redis --target redis .     starts as Redis's and Valkey's official images do, and replaces them
FROM debian:bookworm-slim AS build
WORKDIR /src
# Debian's gcc is too old, so deps/toolchain fetches GCC 16 with micromamba.
COPY --from=mambaorg/micromamba:2 /bin/micromamba /usr/local/bin/
COPY . .
RUN apt-get update && apt-get install -y --no-install-recommends ca-certificates git make && make deb

FROM debian:bookworm-slim AS programs
COPY --from=build /src/build/torc_*.deb /tmp/
# The users have the ids that existing volumes have: redis and valkey that of their images, and torc that of release 0.2.0.
# OpenShift runs an image with any user id and the group root, so that group may write /data.
# The Helm chart's hooks use curl and jq, and health checks for the Alpine images use nc. Debian's check tools would reject Torc's files.
RUN groupadd --gid 999 redis && useradd --uid 999 --gid redis --home-dir /data --shell /usr/sbin/nologin --system redis \
    && groupadd --gid 999 --non-unique valkey \
    && useradd --uid 999 --gid valkey --non-unique --home-dir /data --shell /usr/sbin/nologin --system valkey \
    && groupadd --gid 6379 torc && useradd --uid 6379 --gid torc --home-dir /data --shell /usr/sbin/nologin torc \
    && apt-get update && apt-get install -y --no-install-recommends /tmp/torc_*.deb curl jq netcat-openbsd redis-tools tini tzdata \
    && rm -rf /tmp/torc_*.deb /var/lib/apt/lists/* /usr/bin/redis-check-* \
    && ln -sf /usr/local/bin/posix-shell /bin/sh \
    && install -d -o torc -g root -m 775 /data
COPY packaging/container/ /usr/local/bin/
# The default `folder` of a deployment file, unless a volume is mounted at /var/lib/torc.
ENV TORC_VOLUME=/data
WORKDIR /data
EXPOSE 6379
ENTRYPOINT ["docker-entrypoint.sh"]

# One first user cannot serve both: only root can take over the volumes of Redis's image, and a root without capabilities can neither
# write the volumes of the user torc nor become that user.
# As in Valkey's image, any user may write the data and a socket.
FROM programs AS redis
RUN install -d -o redis -g redis -m 1777 /data /run/valkey
VOLUME /data
CMD ["redis-server"]

FROM programs
USER 6379:6379
VOLUME /data
CMD ["torc-server", "--appendonly", "yes"]
