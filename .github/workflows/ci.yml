name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 5 * * 1"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  ci:
    if: github.event_name != 'schedule'
    runs-on: ubuntu-latest
    strategy:
      fail-fast: false
      matrix:
        part: [tests, source simulators, package processes]
    # .ci/run installs Debian's packages. The tests of processes need an init that reaps them.
    container:
      image: node:26-bookworm
      options: --init --shm-size=8g
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/run ${{ matrix.part }}

  # The generators of the reference and the site have their own packages, which .ci/run does not install.
  manual:
    if: github.event_name != 'schedule'
    runs-on: ubuntu-latest
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - run: npm ci
      - run: npm run reference -- --check
      - run: npm run site -- --base /durable-raft/ --browser

  # Cloudflare updates its runtime several times a week, whatever the lockfile says.
  canary:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - run: npm ci
      - run: node scripts/canary.ts

  # Each push runs the mutants of the core, and a sample of the others. All of them would take too long for that.
  long:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-latest
    strategy:
      fail-fast: false
      matrix:
        command:
          - npm run mutants -- --of guards
          - npm run mutants -- --of system --known --seconds 1800
          - npm run mutants -- --of replicated --known --seconds 1800
          - npm run mutants -- --of chaos --seconds 900
          - node scripts/model.ts --seed 1 --mutants
          - npm test -- --long --project=unit --project=simulated
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - run: npm ci
      - run: ${{ matrix.command }}
