name: test

on:
  push:
  pull_request:
  schedule:
    - cron: "0 3 * * 1" # also runs the searches at full size, and the tests on other servers

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v5
        with: {fetch-depth: 0} # the tests build earlier releases
      - uses: actions/setup-go@v6
        with:
          go-version-file: go.mod
      - run: sudo apt-get update && sudo apt-get install --yes --no-install-recommends redis-server postgresql
      - run: make test
      - run: make test-full
        if: github.event_name == 'schedule'

  servers:
    if: github.event_name == 'schedule'
    runs-on: ubuntu-latest
    container: golang:1.26-bookworm
    env:
      GOFLAGS: -buildvcs=false # the checkout belongs to another user
    steps:
      - uses: actions/checkout@v5
      - run: .ci/unpack-servers out/servers
      - run: make test-servers SERVERS='out/servers/bin/*'

  build:
    strategy:
      matrix:
        os: [macos-latest, windows-latest]
    runs-on: ${{ matrix.os }}
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with:
          go-version-file: go.mod
      - run: go build ./quorum ./clock ./redlock ./redlock/fence ./redlock/transport
      - run: go run ./cmd/redlock --version
      - run: go test ./quorum ./cmd/redlock
        if: runner.os == 'Windows'
