name: run as root
description: >
  Runs commands with Go and its caches, on a root-owned copy of the checkout. Some tests need root to
  act as other users, and .ci/unprivileged can write only to root's files. A test fails instead of
  skipping if a program is missing.

inputs:
  run:
    description: the commands, for bash
    required: true
  cache:
    description: the name of the cache; jobs that compile different packages need different names
    required: true
  go-version:
    description: overrides the version in go.mod

runs:
  using: composite
  steps:
    - uses: actions/setup-go@v6
      id: go
      with:
        go-version: ${{ inputs.go-version }}
        go-version-file: ${{ !inputs.go-version && 'go.mod' || '' }}
        check-latest: ${{ inputs.go-version != '' }}
        cache: false # it would keep one cache for all jobs
    - uses: actions/cache@v5
      with:
        path: /opt/go-cache
        key: ${{ inputs.cache }}-${{ steps.go.outputs.go-version }}-${{ hashFiles('**/go.sum') }}
        restore-keys: ${{ inputs.cache }}-${{ steps.go.outputs.go-version }}-
    - name: Give root the checkout and the cache
      shell: bash
      run: sudo cp -r . /src && sudo mkdir -p /opt/go-cache && sudo chown -R root /opt/go-cache
    - shell: bash
      env:
        COMMANDS: ${{ inputs.run }}
      run: >
        sudo env --chdir /src "PATH=$PATH" GOCACHE=/opt/go-cache/build GOMODCACHE=/opt/go-cache/modules
        QUORUMLOCK_REQUIRE=1 bash -eo pipefail -c "$COMMANDS"
    - name: Give the cache back, so that it can be saved
      shell: bash
      run: sudo chown -R "$USER" /opt/go-cache
