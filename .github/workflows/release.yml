# Builds the files of a release as workflow artifacts, and publishes nothing.
# Checked with actionlint, but not yet run on GitHub: see docs/reference/platforms.md.
name: Release

on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  programs:
    name: Sidecar and Hexhold (${{ matrix.os }})
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-latest, windows-latest, macos-latest]
        include:
          # A Linux build needs the glibc that it was built with. Debian 12 keeps that at 2.36 on any runner.
          - os: ubuntu-latest
            container: python:3.15-bookworm
    runs-on: ${{ matrix.os }}
    container: ${{ matrix.container }}
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
      - if: ${{ !matrix.container }}
        uses: actions/setup-python@v6
        with:
          python-version: "3.15"
      - run: python -m pip install '.[pack,game]'
      - run: failover pack sidecar
      - run: failover pack game demo_game --name hexhold
      - name: Run both programs
        run: |
          sidecars=(dist/sidecar/*/) games=(dist/hexhold-*/)
          "${sidecars[0]}failover" sidecar --help
          "${games[0]}hexhold" showcase --headless --timeout-factor 5
      - uses: actions/upload-artifact@v7
        with:
          name: sidecar-${{ matrix.os }}
          path: dist/sidecar
          include-hidden-files: true # some wheels keep their libraries in .dylibs
      - uses: actions/upload-artifact@v7
        with:
          name: hexhold-${{ matrix.os }}
          path: |
            dist/hexhold-*.zip
            dist/hexhold-*.tar.gz

  packages:
    name: Engine packages, wheel and sdist
    needs: programs
    runs-on: ubuntu-latest
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-python@v6
        with:
          python-version: "3.15"
      - uses: actions/download-artifact@v8
        with:
          pattern: sidecar-*
          path: build/sidecars
          merge-multiple: true
      - run: python -m pip install . build twine
      - run: python -m build && twine check --strict dist/*
      - run: failover pack engines --sidecars build/sidecars
      - uses: actions/upload-artifact@v7
        with:
          name: packages
          path: dist
