# Checked with actionlint, but not yet run on GitHub: see docs/reference/platforms.md.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 3 * * 1"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  portable:
    name: Portable tests (${{ matrix.os }}, Python ${{ matrix.python }})
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-latest, windows-latest, macos-latest]
        python: ["3.14", "3.15"]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 60
    defaults:
      run:
        shell: bash
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-python@v6
        with:
          python-version: ${{ matrix.python }}
      - id: install
        run: python -m pip install -c .ci/constraints.txt -e '.[test,game]' chess
      # These runners lack root and some system packages, so tests may skip. The Debian job allows no skips.
      - run: CI=false python -m tests
      - run: CI=false PYTEST_ADDOPTS=-ra python -m tests --portable
      # A tier ends at its first failure, but what a new user tries first runs even if a test has failed.
      - name: The pygame screens
        if: ${{ !cancelled() && steps.install.outcome == 'success' }}
        run: CI=false python -m pytest tests/system/portable/ui/test_pygame_sample.py
      - name: The README's server script
        if: ${{ !cancelled() && steps.install.outcome == 'success' }}
        run: CI=false python -m pytest -m long tests/system/portable/test_readme_programs.py::test_the_server_script_keeps_the_gold
      - name: The README's first command
        if: ${{ !cancelled() && steps.install.outcome == 'success' }}
        run: python -m demo_game showcase --headless

  all:
    name: All tests (Debian 12)
    runs-on: ubuntu-latest
    timeout-minutes: 360 # with the long tier
    container:
      image: python:3.14-bookworm # the version in .python-version
      options: --privileged --init --shm-size=1g # the tests create network namespaces and mount small disks
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the mixed-version tests take the released libraries from the history
      - run: git config --global --add safe.directory "$PWD" # the container's user does not own the checkout
      - uses: actions/setup-node@v6
        with:
          node-version: "26"
      - uses: mamba-org/setup-micromamba@v3
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - run: bash .ci/run
      - if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
        run: .venv/bin/python -m tests --long
