name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 4 * * 1" # vulnerabilities are also found in code that does not change

permissions:
  contents: read

concurrency:
  group: ${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    strategy:
      fail-fast: false
      matrix:
        shard: [ci, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21, 22, 23, 24, 25, 26, 27, 28, 29, 30, 31, 32, 33, 34, 35, 36, 37, 38, 39, 40, 41, 42, 43, 44, 45, 46, 47, 48, 49, 50, 51, 52, 53]
    # The tests need root on Debian 12. Lab machines need namespaces, cgroups, loop devices, and
    # directories that are not on overlayfs. Never run this job on a self-hosted runner.
    container:
      image: golang:1.27-bookworm
      options: --privileged --init --cgroupns=host --tmpfs /run:exec
      volumes:
        - /dev:/dev
        - /tmp
        - /var
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0 # upgrade tests build the last release
          persist-credentials: false
      - run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      # Ubuntu restricts unprivileged user namespaces, also in a privileged container. nsrun needs them without root.
      - run: echo 0 >/proc/sys/kernel/apparmor_restrict_unprivileged_userns
      - uses: mamba-org/setup-micromamba@v2 # for the S3 server and oauth2-proxy
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - run: .ci/run
        if: matrix.shard == 'ci'
      - run: make test-all SHARD=${{ matrix.shard }}/53
        if: matrix.shard != 'ci'

  govulncheck:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: "1.27"
          check-latest: true
      - run: go run golang.org/x/vuln/cmd/govulncheck@v1.11.0 ./cmd/...
        env:
          CGO_ENABLED: "0"
