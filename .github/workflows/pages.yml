# Publishes the report of make chaos. To enable it, set the source of GitHub Pages to "GitHub Actions" in the repository's settings.
name: pages

on:
  push:
    branches: [main]
  workflow_dispatch:

permissions:
  contents: read

concurrency: pages # so that an older run cannot replace a newer one

jobs:
  report:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with:
          go-version-file: go.mod
      - run: sudo apt-get update && sudo apt-get install --yes --no-install-recommends redis-server postgresql default-jre-headless libzookeeper-java
      # NODES=process fails without redis-server, whereas the default would go on with embedded masters.
      - run: make chaos NODES=process PEERS=all # first, because the claims about etcd and ZooKeeper need it
      - run: make chaos NODES=process
      - name: Require complete runs on real servers, and their playgrounds
        run: |
          for run in out out/comparison; do
            jq --exit-status '.meta | .nodes == "process" and .missing == null and .partial == null' "$run/results.json"
            grep --quiet 'id="p-module"' "$run/report.html"
          done
      - name: Collect the pages
        run: |
          mkdir -p site/comparison
          cp out/report.html out/results.json site
          cp out/comparison/report.html out/comparison/results.json site/comparison
          cp site/report.html site/index.html
          cp site/comparison/report.html site/comparison/index.html
      - uses: actions/upload-pages-artifact@v5
        with: {path: site}

  publish:
    needs: report
    runs-on: ubuntu-latest
    permissions:
      pages: write
      id-token: write
    environment:
      name: github-pages
      url: ${{ steps.deploy.outputs.page_url }}
    steps:
      - id: deploy
        uses: actions/deploy-pages@v5
