# Forms that compose files for the Redis image have. TestContainers/ComposeFiles starts each service.
services:
  host-folder:
    image: localhost/skein:test-compose
    volumes: ["./host-folder:/data"]
    healthcheck:
      test: redis-cli ping | grep PONG

  files-of-root:
    image: localhost/skein:test-compose
    command: --appendonly yes
    volumes: ["./files-of-root:/data"]
    healthcheck:
      test: redis-cli --raw incr probes || exit 1

  shell-command:
    image: localhost/skein:test-compose
    command: ["sh", "-c", "redis-server --requirepass \"$$REDISCLI_AUTH\""]
    environment: {REDISCLI_AUTH: a-password}
    volumes: ["./shell-command:/data"]
    healthcheck:
      test: test "$$(redis-cli ping)" = PONG

  config-file:
    image: localhost/skein:test-compose
    command: valkey-server /etc/store.conf
    volumes: ["./config-file:/data", "./store.conf:/etc/store.conf:ro"]
    healthcheck:
      test: valkey-cli ping && pidof valkey-server

  named-user:
    image: localhost/skein:test-compose
    user: redis
    volumes: ["named-user:/data"]
    healthcheck:
      test: redis-cli ping

  no-capabilities:
    image: localhost/skein:test-compose
    cap_drop: [ALL]
    volumes: ["./no-capabilities:/data"]
    healthcheck:
      test: redis-cli ping

  no-capabilities-named:
    image: localhost/skein:test-compose
    cap_drop: [ALL]
    volumes: ["no-capabilities-named:/data"]
    healthcheck:
      test: redis-cli ping

  other-user:
    image: localhost/skein:test-compose
    user: "1000:1000"
    healthcheck:
      test: redis-cli ping

volumes:
  named-user: {}
  no-capabilities-named: {}
