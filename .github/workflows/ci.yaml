name: CI

on:
  pull_request:
  push:
    branches: [main]
    tags: ["v[0-9]*"]

permissions:
  contents: read

# A new commit of a pull request ends the run of the previous one.
concurrency:
  group: ${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

env:
  RELEASE_TAG: ${{ github.ref_type == 'tag' && github.ref_name || '' }}

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      # A wrong tag fails here, and not after the tests.
      - run: packaging/check-version.sh
      - name: make lint and make test
        run: >-
          .github/in-debian.sh sh -ec '
          rustup component add clippy rustfmt;
          .ci/run'

  dist:
    if: github.ref_type == 'tag'
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - run: .github/in-debian.sh make dist
        env:
          MAINTAINER: ${{ vars.MAINTAINER }}
      - uses: actions/upload-artifact@v6
        with:
          name: dist-${{ runner.arch }}
          path: dist/
          if-no-files-found: error

  # Only this job may write, and it runs no code but the scripts in .github.
  publish:
    needs: [test, dist]
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
      packages: write
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
          sparse-checkout: .github
          # The other tags decide whether this release is the latest.
          fetch-depth: 0
      - uses: actions/download-artifact@v7
        with:
          pattern: dist-*
      - run: .github/merge-dist.sh dist-X64 dist-ARM64
      - name: push the images
        if: vars.REGISTRY != ''
        run: |
          printf %s "$TOKEN" | docker login "$REGISTRY" --username "$GITHUB_ACTOR" --password-stdin
          .github/push-images.sh dist-X64 "$REGISTRY/$GITHUB_REPOSITORY" "${RELEASE_TAG#v}"
        env:
          REGISTRY: ${{ vars.REGISTRY }}
          TOKEN: ${{ github.token }}
      - run: |
          case $RELEASE_TAG in *-*) prerelease=true ;; *) prerelease=false ;; esac
          steps=$GITHUB_SERVER_URL/$GH_REPO/blob/$RELEASE_TAG/UPGRADING.md
          gh release create "$RELEASE_TAG" --verify-tag --generate-notes --prerelease="$prerelease" \
            --notes "Before you upgrade, read [UPGRADING.md]($steps)." dist-X64/*
        env:
          GH_REPO: ${{ github.repository }}
          GH_TOKEN: ${{ github.token }}
