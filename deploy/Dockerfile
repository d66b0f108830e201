# An image with one static binary, no shell, and no root:
#   docker build -f deploy/Dockerfile -t NAME .
#   docker run -p 6379:6379 -v skein:/data NAME
# Directives follow the name, as with redis-server: NAME --protected-mode no --appendonly yes.
# --target compose makes a variant that behaves as the Redis image does. --target shell makes one on Debian
# that runs as user 999 from the start, for scripts and for operators that need a shell.
ARG GO_VERSION=1.26
ARG SHELL_BASE=debian:bookworm-slim
FROM --platform=$BUILDPLATFORM golang:${GO_VERSION} AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
ARG VERSION TARGETARCH
RUN VERSION="$VERSION" scripts/image-files.sh "${TARGETARCH:-$(go env GOARCH)}" /files

# It has no health check, because a compose file for the Redis image may use another port, or TLS.
# Its sh is bash: dash would remain the first process after `sh -c`, and the server would be killed without saving.
# Anyone may write to a new volume, because under `user:` or `cap_drop:` the entry point cannot give it to the server.
FROM ${SHELL_BASE} AS compose
RUN for name in redis valkey skein; do \
		echo "$name:x:999:999::/data:/bin/sh" >> /etc/passwd && echo "$name:x:999:" >> /etc/group; \
	done && install -d -m 777 -o 999 -g 999 /data && ln -sf bash /bin/sh
COPY --from=build /files/image /
COPY deploy/docker-entrypoint.sh /usr/local/bin/
ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin SKEIN_IMAGE=compose
WORKDIR /data
VOLUME /data
EXPOSE 6379
STOPSIGNAL SIGTERM
ENTRYPOINT ["docker-entrypoint.sh"]
CMD ["redis-server"]

FROM ${SHELL_BASE} AS shell
RUN echo 'skein:x:999:999::/data:/bin/sh' >> /etc/passwd && echo 'skein:x:999:' >> /etc/group
COPY --from=build /files/image /
COPY --from=build --chown=999:999 /files/volume /
ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin SKEIN_IMAGE=shell
USER 999:999
WORKDIR /data
VOLUME /data
EXPOSE 6379 16379
STOPSIGNAL SIGTERM
HEALTHCHECK --interval=10s --timeout=5s --start-period=10s --retries=6 CMD ["skein", "ping"]
ENTRYPOINT ["skein-entrypoint"]
CMD ["--protected-mode", "no"]

# scripts/image.sh builds this stage alone.
FROM scratch
COPY --from=build /files/image /
COPY --from=build --chown=999:999 /files/volume /
ENV PATH=/usr/local/bin:/usr/bin SKEIN_IMAGE=small
USER 999:999
WORKDIR /data
VOLUME /data
EXPOSE 6379 16379
STOPSIGNAL SIGTERM
HEALTHCHECK --interval=10s --timeout=5s --start-period=10s --retries=6 CMD ["skein", "ping"]
ENTRYPOINT ["skein-entrypoint"]
# Only a published port can be reached from outside. With directives of your own, add this
# one too, or set a password.
CMD ["--protected-mode", "no"]
