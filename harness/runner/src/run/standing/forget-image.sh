#!/usr/bin/env bash
# Makes a node pull an image again, and frees the space of the old one unless it has another tag: forget-image.sh NAME
set -euo pipefail
images() { ctr --namespace k8s.io images "$@"; }

digest=$(images list | awk -v name="$1" '$1 == name { print $3 }')
[ -n "$digest" ] || exit 0
images remove "$1"
mapfile -t others < <(images list --quiet "target.digest==$digest")
if ! printf '%s\n' "${others[@]}" | grep --quiet --invert-match sha256:; then images remove "${others[@]}"; fi
