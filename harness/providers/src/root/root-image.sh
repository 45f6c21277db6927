#!/usr/bin/env bash
# Creates the quorate/root image: create_root_image DOCKER_COMMAND...
# The image contains only symlinks to the host's binaries, so containers must mount the host at
# /host.
create_root_image() {
  local links
  if "$@" image inspect quorate/root > /dev/null 2>&1; then return; fi
  links=$(mktemp -d)
  ln -s /host/{bin,lib,lib64,sbin,usr} "$links"
  tar -c -C "$links" . | "$@" import - quorate/root > /dev/null
  rm -r "$links"
}
