#!/usr/bin/env bash
# Creates the image reports:local on this machine, as a local build would.
set -euo pipefail
image=$(ctr --namespace k8s.io images list --quiet | grep -F hectorvido/sh-cgi | sed -n 1p)
ctr --namespace k8s.io images tag --force "$image" docker.io/library/reports:local
sleep 2
