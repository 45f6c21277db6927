#!/usr/bin/env bash
# Writes all files of this machine to its disks. In a container, a plain `sync` would do that for the machines of other runs too.
shopt -s nullglob
sync --file-system /disks/*/ /
