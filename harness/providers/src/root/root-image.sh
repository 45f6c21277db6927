#!/usr/bin/env bash
# Creates the image quorate/root with a Docker command: create_root_image DOCKER...
# The image has nothing but links to the programs of the host, which a container must mount at /host.
create_root_image() {
  local links
  if "$@" image inspect quorate/root > /dev/null 2>&1; then return; fi
  links=$(mktemp -d)
  ln -s /host/{bin,lib,lib64,sbin,usr} "$links"
  tar -c -C "$links" . | "$@" import - quorate/root > /dev/null
  rm -r "$links"
}
