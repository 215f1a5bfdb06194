# For compose.yaml in this folder. Each machine is one of its services.
machines: [torc1, torc2, torc3]
shards: 1
replicas: 2
acks: 1
password-file: /run/secrets/password
options: {maxmemory: 256mb}
