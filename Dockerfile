# `make image` builds an equivalent image without a daemon.
ARG BUILDER=golang:1.27
FROM --platform=$BUILDPLATFORM $BUILDER AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
ARG TARGETARCH
ARG VERSION=0.7.0
RUN GOARCH=$TARGETARCH make build VERSION=$VERSION && mkdir -p /writable/data /writable/tmp
RUN { cat LICENSE && GOARCH=$TARGETARCH sh tools/notices.sh -tags grpcnotrace ./cmd/weir; } >/LICENSES

FROM scratch
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY --from=build /src/bin/weir /bin/weir
COPY --from=build /LICENSES /
COPY --from=build --chown=65532:65532 /writable/ /
USER 65532:65532
ENV PATH=/bin HOME=/data
WORKDIR /data
ENTRYPOINT ["/bin/weir"]
