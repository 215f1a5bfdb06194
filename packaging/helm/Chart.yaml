apiVersion: v2
name: torc
description: Redis-compatible shards with replicas, three sentinels, and proxies that make them look like one Redis
version: 1.2.0
appVersion: 0.7.0
kubeVersion: ">=1.27.0-0"
