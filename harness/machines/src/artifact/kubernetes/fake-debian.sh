#!/usr/bin/env bash
# Replaces apt, dpkg and Go in the test of build.sh. Its packages are empty, and its Go writes scripts instead of programs. Go works
# only if it was unpacked from a package. The one on the PATH represents the host's Go, and fails.
set -euo pipefail

source_package() {
  mkdir -p k/cmd/kube-apiserver k/vendor/github.com/modern-go k/pkg/apis/core k/staging/src/k8s.io/api
  echo '// +k8s:openapi-gen=true' > k/pkg/apis/core/doc.go
  local registry=k/staging/src/k8s.io/apiserver/pkg/registry/generic/registry
  mkdir -p "$registry"
  printf '// The underlying channel may be closed after timeout.\nd.cancel()\nreturn\n' > "$registry/decorated_watcher.go"
  tar -czf kubernetes_1.20.5+really1.20.2.orig.tar.gz k
}

unpack() {
  case $1 in
    */golang-1.19-go_*) install -D "$0" "$2/usr/lib/go-1.19/bin/go" ;;
    */golang-github-modern-go-reflect2-dev_*) mkdir -p "$2/usr/share/gocode/src/github.com/modern-go/reflect2" ;;
    */kubernetes-client_*) install -D "$0" "$2/usr/bin/kubectl" ;;
  esac
}

compile() {
  while [[ $1 != -o ]]; do shift; done
  local out=$2 package
  if [[ $out != */ ]]; then
    install /dev/stdin "$out" <<< '#!/bin/sh'
    return
  fi
  for package in "${@:3}"; do install "$0" "$out$(basename "$package")"; done
}

case ${0##*/}:$* in
  apt-cache:*) echo 'Version: 1.20.5+really1.20.2-1.1' ;;
  apt-get:*' source '*) source_package ;;
  apt-get:*' download '*) for package in "${@:3}"; do touch "${package}_1_all.deb"; done ;;
  dpkg:-x*) unpack "$2" "$3" ;;
  go:*) [[ $0 == */usr/lib/go-1.19/bin/go ]] || { echo "build.sh must not use the host's Go" >&2; exit 1; } ;;&
  go:version) echo 'go version go1.19.8 linux/amd64' ;;
  go:list*) echo fmt ;;
  go:build*) compile "$@" ;;
esac
