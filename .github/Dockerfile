# The image of a release. GoReleaser supplies the program. The base adds the certificates for rediss://, and a user who is not root.
FROM gcr.io/distroless/static:nonroot
ARG TARGETPLATFORM
COPY $TARGETPLATFORM/redlock /redlock
ENTRYPOINT ["/redlock"]
