# All programs in one small image: the node (the default), the operator, the command and the plugin
# of kubectl. `make image` builds it with all labels. `--platform` can be linux/amd64 or linux/arm64.

# The compiler runs on the builder's own processor, because an emulated one is many times slower.
# Both stages name the same Debian, so that the programs never need a newer C library than they get.
FROM --platform=$BUILDPLATFORM rust:1.95.0-slim-trixie AS build
# Without this, rustup would download the components that rust-toolchain.toml lists for developers.
ENV RUSTUP_TOOLCHAIN=1.95.0
ARG BUILDARCH TARGETARCH
WORKDIR /source
COPY packaging/image/compile /usr/local/bin/
RUN compile prepare
COPY . .
RUN --mount=type=cache,id=driftkv-registry,target=/usr/local/cargo/registry,sharing=locked \
    --mount=type=cache,id=driftkv-target-$TARGETARCH,target=/source/target,sharing=locked \
    compile programs /image/bin && mkdir /image/data

# A C library and nothing else: no shell, no package manager, and no root.
FROM gcr.io/distroless/cc-debian13:nonroot
COPY --from=build /image/bin /usr/local/bin
COPY --from=build --chown=65532:65532 /image/data /var/lib/driftkv
ARG VERSION REVISION SOURCE
LABEL org.opencontainers.image.title=driftkv \
      org.opencontainers.image.description="A Dynamo-style key-value store and its Kubernetes operator" \
      org.opencontainers.image.licenses=Apache-2.0 \
      org.opencontainers.image.version=$VERSION \
      org.opencontainers.image.revision=$REVISION \
      org.opencontainers.image.source=$SOURCE
ENV DRIFTKV_DATA=/var/lib/driftkv
VOLUME /var/lib/driftkv
# Clients, peers, operators, metrics.
EXPOSE 7400 7401 7402 7403
# SIGTERM finishes what is in flight; allow 20 s before anything stronger.
STOPSIGNAL SIGTERM
ENTRYPOINT ["/usr/local/bin/driftkv-node"]
