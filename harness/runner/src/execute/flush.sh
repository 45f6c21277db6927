#!/usr/bin/env bash
# Flushes this machine's file systems. In a container, a plain `sync` would flush the whole host,
# including the machines of other runs.
shopt -s nullglob
sync --file-system /disks/*/ /
