# An image with one static binary, no shell, and no root:
#   docker build -f deploy/Dockerfile -t NAME .
#   docker run -p 6379:6379 -v skein:/data NAME
# Directives follow the name, as with redis-server: NAME --protected-mode no --appendonly yes.
# --target shell makes a variant on Debian, for scripts and for operators that need a shell.
ARG GO_VERSION=1.26
ARG SHELL_BASE=debian:bookworm-slim
FROM --platform=$BUILDPLATFORM golang:${GO_VERSION} AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
ARG VERSION TARGETOS=linux TARGETARCH
RUN VERSION="$VERSION" scripts/binary.sh "$TARGETOS" "${TARGETARCH:-$(go env GOARCH)}" /image/usr/bin/skein \
    && ln -s skein /image/usr/bin/skein-server \
    && ln -s skein /image/usr/bin/skein-entrypoint \
    && mkdir -p /image/usr/local/bin \
    && for name in redis valkey; do for program in server cli check-rdb check-aof; do \
           ln -s ../../bin/skein /image/usr/local/bin/$name-$program; done; done \
    && install -D -m 644 /etc/ssl/certs/ca-certificates.crt /image/etc/ssl/certs/ca-certificates.crt \
    && install -d -m 1777 /image/tmp \
    && install -d -o 999 -g 999 -m 750 /image/data

FROM ${SHELL_BASE} AS shell
RUN echo 'skein:x:999:999::/data:/bin/sh' >> /etc/passwd && echo 'skein:x:999:' >> /etc/group
COPY --from=build /image /
ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
USER 999:999
WORKDIR /data
VOLUME /data
EXPOSE 6379 16379
STOPSIGNAL SIGTERM
HEALTHCHECK --interval=10s --timeout=5s --start-period=10s --retries=6 CMD ["skein", "ping"]
ENTRYPOINT ["skein-entrypoint"]
CMD ["--protected-mode", "no"]

FROM scratch
COPY --from=build /image /
ENV PATH=/usr/local/bin:/usr/bin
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
