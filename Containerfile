# An image with the static program, root certificates and nothing else: see docs/containers.md.
FROM docker.io/library/rust:1.95-bookworm AS build
RUN apt-get update && apt-get install --yes --no-install-recommends musl-tools python3
WORKDIR /src
COPY . .
# For `--version`. The build does not get the folder `.git`.
ARG KEYVIZ_FANOUT_COMMIT
RUN make image

FROM scratch
COPY --from=build /src/target/image /
# The control socket is in this folder.
ENV PATH=/usr/bin XDG_RUNTIME_DIR=/run
# Large requests then need a third less memory, and are as fast.
ENV MIMALLOC_ARENA_EAGER_COMMIT=0
USER 65532:65532
ENTRYPOINT ["/usr/bin/keyviz-fanout"]
