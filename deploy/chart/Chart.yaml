apiVersion: v2
name: skein
description: A cluster of Skein nodes, which speak the Redis protocol
type: application
version: 0.11.0
appVersion: 0.11.0
kubeVersion: ">=1.27.0-0"
keywords: [redis, valkey, cluster, cache]
