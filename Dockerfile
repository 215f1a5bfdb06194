# One image with all of Torc's programs. docs/operations/containers.md explains it.
FROM debian:bookworm-slim AS build
WORKDIR /src
COPY . .
RUN apt-get update && apt-get install -y --no-install-recommends git make && make deb

FROM debian:bookworm-slim
COPY --from=build /src/build/torc_*.deb /tmp/
# A fixed id keeps volumes usable across images. curl is for health checks.
RUN groupadd --gid 6379 torc && useradd --uid 6379 --gid torc --home-dir /data --shell /usr/sbin/nologin torc \
    && apt-get update && apt-get install -y --no-install-recommends /tmp/torc_*.deb curl redis-tools \
    && rm -rf /tmp/torc_*.deb /var/lib/apt/lists/* \
    && install -d -o torc -g torc /data
USER 6379:6379
WORKDIR /data
VOLUME /data
EXPOSE 6379
CMD ["torc-server", "--appendonly", "yes"]
