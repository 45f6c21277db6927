#!/usr/bin/env bash
# Sets the routes to the pods on other machines.
set -euo pipefail
systemctl daemon-reload
systemctl enable --quiet pod-routes
systemctl restart pod-routes
