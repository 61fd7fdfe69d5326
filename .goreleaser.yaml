# What a tag publishes: the command redlock, its checksums, and its image. .github/workflows/release.yml runs this file.
# To try it, run: goreleaser release --snapshot --clean
version: 2
project_name: redlock
dist: out/dist

builds:
  - main: ./cmd/redlock
    env: [CGO_ENABLED=0]
    goos: [linux, darwin, windows]
    goarch: [amd64, arm64]
    flags: [-trimpath, -buildvcs=true] # redlock --version prints the tag that the go command records
    ldflags: [-s -w]
    mod_timestamp: "{{ .CommitTimestamp }}"

archives:
  - name_template: "redlock_{{ .Os }}_{{ .Arch }}" # without the version, so that releases/latest/download/NAME always works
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
  header: Before you upgrade, read [upgrading.md](https://github.com/quorumlock/quorumlock/blob/{{ .Tag }}/docs/operate/upgrading.md).
