# docker build -f deploy/docker/Dockerfile --build-arg WMALL_COMMIT="$(git rev-parse --short HEAD)" -t wmall-store .
FROM rust:1.100-bookworm AS build
WORKDIR /source
COPY . .
# The commit that `wmall --version` shows; the build context has no .git directory.
ARG WMALL_COMMIT
# The Cargo features: "business" for the whole program, "ledger", or "" for the store alone.
ARG FEATURES=business
RUN cargo build --locked --profile dist -p wmall-cli --no-default-features --features "$FEATURES" \
    && strip --strip-debug target/dist/wmall

FROM debian:bookworm-slim
RUN groupadd --system --gid 7400 wmall \
    && useradd --system --uid 7400 --gid wmall --home-dir /var/lib/wmall --create-home wmall
COPY --from=build /source/target/dist/wmall /usr/local/bin/wmall
USER 7400:7400
WORKDIR /var/lib/wmall
ENTRYPOINT ["wmall"]
CMD ["--help"]
