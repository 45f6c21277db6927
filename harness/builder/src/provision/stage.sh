#!/usr/bin/env bash
# Unpacks the binaries and container images for a Kubernetes upgrade.
# Usage: stage.sh < BUNDLE
set -euo pipefail
next=/var/lib/quorate/next
mkdir -p "$next"
tar -xz -C "$next" ./files/usr/bin ./images
cd "$next/images"
tar -xOf etcd.tar manifest.json | jq --raw-output '.[0].RepoTags[0] | split(":")[-1]' > "$next/etcd-version"
for archive in *.tar; do
  ctr --namespace k8s.io images import --snapshotter overlayfs "$archive" > /dev/null
  rm "$archive"
done
