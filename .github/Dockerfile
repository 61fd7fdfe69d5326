# The release image. GoReleaser supplies the binary. The base image provides the CA certificates for
# rediss:// and a non-root user.
FROM gcr.io/distroless/static:nonroot
ARG TARGETPLATFORM
COPY $TARGETPLATFORM/redlock /redlock
ENTRYPOINT ["/redlock"]
