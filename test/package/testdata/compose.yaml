# Forms that compose files for the Redis image have. TestContainers/ComposeFiles starts each service.
x-service: &service
  image: localhost/skein:test-compose
  network_mode: none
  ulimits: {nofile: 4096, nproc: 4096}

services:
  host-folder:
    <<: *service
    volumes: ["./host-folder:/data"]
    healthcheck:
      test: redis-cli ping | grep PONG

  files-of-root:
    <<: *service
    command: --appendonly yes
    volumes: ["./files-of-root:/data"]
    healthcheck:
      test: ["CMD-SHELL", "redis-cli --raw incr probes || exit 1"]

  shell-command:
    <<: *service
    command: ["sh", "-c", "exec redis-server --requirepass \"$$REDISCLI_AUTH\""]
    environment: {REDISCLI_AUTH: a-password}
    volumes: ["./shell-command:/data"]
    healthcheck:
      test: ["CMD", "redis-cli", "ping"]

  config-file:
    <<: *service
    command: valkey-server /etc/store.conf
    volumes: ["./config-file:/data", "./store.conf:/etc/store.conf:ro"]
    healthcheck:
      test: valkey-cli ping && pidof valkey-server

  named-user:
    <<: *service
    user: redis
    volumes: ["named-user:/data"]
    healthcheck:
      test: redis-cli ping

  no-capabilities:
    <<: *service
    cap_drop: [ALL]
    volumes: ["./no-capabilities:/data"]
    healthcheck:
      test: redis-cli ping

volumes:
  named-user: {}
