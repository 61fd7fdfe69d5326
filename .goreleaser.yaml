# Defines the artifacts published for a tag: the redlock binaries, their checksums and a container
# image. Used by .github/workflows/release.yml.
# To test it locally, run: goreleaser release --snapshot --clean
version: 2
project_name: redlock
dist: out/dist

builds:
  - main: ./cmd/redlock
    env: [CGO_ENABLED=0]
    goos: [linux, darwin, windows]
    goarch: [amd64, arm64]
    # With -buildvcs, the go command records the tag that redlock --version prints.
    flags: [-trimpath, -buildvcs=true]
    ldflags: [-s -w]
    mod_timestamp: "{{ .CommitTimestamp }}"

archives:
  # Omit the version so that releases/latest/download/NAME is a stable URL.
  - name_template: "redlock_{{ .Os }}_{{ .Arch }}"
    files: [LICENSE]
    format_overrides:
      - goos: windows
        formats: [zip]

checksum:
  name_template: checksums.txt

dockers_v2:
  - dockerfile: .github/Dockerfile
    images: [ghcr.io/quorumlock/redlock]
    tags: ["{{ .Tag }}", "{{ if not .Prerelease }}latest{{ end }}"]
    labels:
      org.opencontainers.image.source: https://github.com/quorumlock/quorumlock

changelog:
  disable: true

release:
  prerelease: auto
  header: Before you upgrade, read [the changelog](https://github.com/quorumlock/quorumlock/blob/{{ .Tag }}/CHANGELOG.md).
