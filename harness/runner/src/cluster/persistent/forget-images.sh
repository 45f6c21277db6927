#!/usr/bin/env bash
# Removes image names from a node, so that it pulls them again. Also deletes each image's data
# unless another tag refers to it.
# Usage: forget-images.sh NAME...
set -euo pipefail
images() { ctr --namespace k8s.io images "$@"; }

listed=$(images list)
for name; do
  digest=$(awk -v name="$name" '$1 == name { print $3 }' <<< "$listed")
  [ -n "$digest" ] || continue
  images remove "$name"
  mapfile -t others < <(images list --quiet "target.digest==$digest")
  if ! printf '%s\n' "${others[@]}" | grep --quiet --invert-match sha256:; then images remove "${others[@]}"; fi
done
