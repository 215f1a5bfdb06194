# The benchmarks' targets, for the Makefile. `make help-bench` lists them.
#
# bench-NAME runs tests/bench/NAME with ARGS on the release build. These variables say what differs:
#
#   BENCH_LISTS    further lists of deps/packages      BENCH_PEERS    servers of deps/peers; a missing one is left to the script
#   BENCH_HELPERS  further targets to build            BENCH_SCRIPT   another script
#   BENCH_THEN     what follows a run without ARGS

bench: ## all figures of the manual, or only PARTS; for ARGS, see tests/bench
bench-applications: ## five job queues and a session store, beside Redis 8.8
bench-commands: ## every command in each encoding, beside Redis 8.8 and Valkey 9.1
bench-dashboards: ## long queries and exports in a full cache, through a failover
bench-disk: ## values on disk, beside Kvrocks and memcached's extstore
bench-encrypted: ## what TLS costs, beside Redis with the same certificates
bench-failover: ## how long a group is without a primary that dies
bench-files: ## bytes written, disk space and starts of a session store, beside Redis 8.8
bench-floor: ## CPU above ok_server's, beside both peers, and the cost of hash slots
bench-libraries: ## the memory of what real libraries write, beside both peers
bench-limits: ## what a rate limit costs, beside INCR and the peers' scripts
bench-many-proxies: ## what 200 proxies cost at rest, in messages and in a failover, beside three
bench-migration: ## moving a third of five million keys, beside both peers
bench-mixes: ## five mixes from public sources, on one server and on shards
bench-persistence: ## what durability costs, beside both peers and the disk's own rate
bench-proxy: ## the proxy beside nutcracker, and transactions (BASELINE=another build)
bench-queues: ## job queues through the proxy, beside the same work with a hash tag
bench-repair: ## the bytes of a repair and of a catch-up, beside those of a full sync
bench-replication: ## what replicas and promises cost, beside both peers
bench-search: ## JSON, search and vectors, beside VALKEY_MODULES and REDIS8_MODULES
bench-site-links: ## the bytes of session writes between sites
bench-sites: ## regional counters and writes at home, with sites 200 ms apart; needs root
bench-watching: ## what sentinels spend on a thousand groups
bench-workloads: ## a session store, a leaderboard and a cache, beside both peers

bench bench-applications bench-libraries: BENCH_LISTS := applications
bench-disk bench-search: BENCH_LISTS = $@

bench bench-commands bench-floor bench-limits bench-migration bench-mixes bench-persistence bench-replication \
    bench-libraries bench-search bench-workloads: BENCH_PEERS := redis8 valkey
bench-applications bench-files bench-queues: BENCH_PEERS := redis8
bench-disk: BENCH_PEERS := kvrocks

bench: BENCH_HELPERS := bench-programs
bench-commands bench-floor: BENCH_HELPERS := build/release/ok_server
bench-watching: BENCH_HELPERS := build/release/crowd

bench: BENCH_SCRIPT := $(if $(ARGS),run,whole $(PARTS))
bench-commands: BENCH_SCRIPT := all_commands
bench-libraries: BENCH_SCRIPT := library_memory
bench-many-proxies: BENCH_SCRIPT := many_proxies
bench-site-links: BENCH_SCRIPT := site_links.py

bench: BENCH_THEN := tests/bench/publish
bench-proxy: BENCH_THEN := tests/bench/transactions $(if $(BASELINE),--baseline $(BASELINE))

BENCHMARKS := $(shell sed -n 's/^\([a-z-]*\): ## .*/\1/p' tests/bench/bench.mk)
.PHONY: $(BENCHMARKS)
$(BENCHMARKS):
	@deps/install build test $(BENCH_LISTS)
	@-$(if $(BENCH_PEERS),deps/peers $(BENCH_PEERS))
	@$(SUBMAKE) -s -j$(CORES) BUILD=release programs $(BENCH_HELPERS)
	@tests/bench/$(or $(BENCH_SCRIPT),$(@:bench-%=%)) $(ARGS)
	@$(if $(ARGS),,$(BENCH_THEN))
