#!/usr/bin/env bash
# Unpacks the programs and the container images of another Kubernetes from a bundle on the standard input: stage.sh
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
