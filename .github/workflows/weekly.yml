# The checks that take too long for every change, or whose result can change without a commit.
name: weekly

on:
  schedule:
    - cron: "0 3 * * 1"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  # The runners and the servers' images get updates.
  test:
    uses: ./.github/workflows/test.yml

  full:
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    steps:
      - uses: actions/checkout@v5
        with: {fetch-depth: 0}
      - uses: ./.github/actions/run-as-root
        with:
          cache: full
          run: |
            .ci/install
            make test-full
            go test ./redlock/internal/simtest -timeout 1h -run TestSearch -seeds 3000 -from ${{ github.run_number }}0000
            go test ./chaos/internal/sim -timeout 1h -tags long,full -run FullSchedules -leak-schedules 1000000
            make properties SEED=${{ github.run_number }}

  vulnerabilities:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        # An older Go would report vulnerabilities in its own standard library.
        with: {go-version: stable, check-latest: true}
      - run: .ci/advisories newest

  # Importers may use newer dependencies than go.mod requires.
  newest-modules:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v5
      - uses: ./.github/actions/run-as-root
        with:
          cache: newest-modules
          run: |
            .ci/install
            go get github.com/redis/go-redis/v9@latest
            go mod tidy
            go test ./redlock ./internal/transport ./internal/diagnosis ./cmd/redlock
            for adapter in $(dirname redlock/*/go.mod); do
              go -C "$adapter" get -t -u ./...
              go -C "$adapter" test ./...
            done

  # A Go release can add interfaces that drivers use and that redlocktest must forward.
  newest-go:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v5
        with: {fetch-depth: 0}
      - uses: ./.github/actions/run-as-root
        with:
          cache: newest-go
          go-version: stable
          run: |
            .ci/install
            make test
            make test PACKAGES=internal/suites/sql/...
