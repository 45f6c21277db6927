#!/usr/bin/env bash
# Builds Kubernetes from Debian's source package: build.sh WORK OUT VERSION
#
# Uses the Go compiler of the same Debian release, without installing it. The host's Go may be too new: since 1.24.8 and 1.25.2,
# url.Parse rejects what kubeadm 1.20 writes for its preflight checks (https://pkg.go.dev/vuln/GO-2025-4010).
#
# WORK keeps the downloads and Go's build cache, so that an interrupted build can continue. OUT appears only when it is complete.
# APT_CONFIG names the configuration of apt. Lines that start with "@" report progress: "@say MESSAGE" and
# "@progress DONE TOTAL UNIT MESSAGE".
set -euo pipefail

work=$1 out=$2 version=$3
go_packages=(golang-1.19-go golang-1.19-src)
export GOROOT=$work/go/usr/lib/go-1.19 GOENV=off GO111MODULE=off CGO_ENABLED=0 GOFLAGS='' GOTOOLCHAIN=local
export GOPATH=$work/gopath GOCACHE=$work/gocache GOTMPDIR=$work/tmp
tree=$GOPATH/src/k8s.io/kubernetes
PATH=$GOROOT/bin:$PATH
components=(kubeadm kubelet kube-apiserver kube-controller-manager kube-scheduler kube-proxy)
tags=providerless,dockerless

say() { printf '@say %s\n' "$*"; }

# Child processes inherit the lock. So the next run also waits for those that a killed run left behind.
take_lock() {
  mkdir -p "$work"
  exec 9>"$work.lock"
  if ! flock --nonblock 9; then
    say 'waiting for another quorate that builds the same Kubernetes'
    flock 9
    mkdir -p "$work"
  fi
  rm -rf "$work/tmp"
}

download() {
  [ -e "$work/downloads/complete" ] && return
  mkdir -p "$work/downloads"
  cd "$work/downloads"
  local source
  source=$(apt-cache showsrc --only-source kubernetes | sed -n 's/^Version: //p' | grep -F -- "$version-" | head -n 1)
  say "downloading the source package kubernetes $source"
  apt-get --quiet source --download-only "kubernetes=$source"
  apt-get --quiet download "${go_packages[@]}" golang-github-modern-go-reflect2-dev kubernetes-client
  printf "%s\n" "$version" > complete
}

# Kubernetes 1.20 vendors reflect2 1.0.1, which panics when built with Go 1.18 or later. Debian's package has 1.0.2.
replace_reflect2() {
  local vendored=$tree/vendor/github.com/modern-go/reflect2
  rm -rf "$work/reflect2" "$vendored"
  dpkg -x "$work"/downloads/golang-github-modern-go-reflect2-dev_*.deb "$work/reflect2"
  cp -r "$work/reflect2/usr/share/gocode/src/github.com/modern-go/reflect2" "$vendored"
  find "$vendored" -name '*_test.go' -delete
}

# After etcd has had no leader for a moment, API servers of 1.20.2 keep watches of Services open that deliver nothing any more, so
# controllers ignore new Services. This is the fix of Kubernetes 1.20.10: https://github.com/kubernetes/kubernetes/pull/102539
fix_service_watches() {
  local watcher=$tree/staging/src/k8s.io/apiserver/pkg/registry/generic/registry/decorated_watcher.go
  sed -i '/may be closed after timeout/,/return/ s/d\.cancel()/&; close(d.resultCh)/' "$watcher"
  grep -q 'd\.cancel(); close(d\.resultCh)' "$watcher" || { echo 'the fix for watches of Services does not apply' >&2; exit 1; }
}

unpack() {
  [ -e "$work/unpacked" ] && return
  say 'unpacking the compiler and the source package'
  rm -rf "$work/go"
  local package
  for package in "${go_packages[@]}"; do dpkg -x "$work/downloads/$package"_*.deb "$work/go"; done
  rm -rf "$tree"
  mkdir -p "$tree"
  tar -xzf "$work"/downloads/kubernetes_*.orig.tar.gz -C "$tree" --strip-components=1
  if ! [ -d "$tree/cmd/kube-apiserver" ]; then
    echo "cannot build Kubernetes: the source package of this Debian release contains only kubectl" >&2
    exit 1
  fi
  replace_reflect2
  fix_service_watches
  touch "$work/unpacked"
}

# kube-apiserver needs generated OpenAPI definitions, which are not in the source package.
generate_openapi() {
  [ -e "$work/generated" ] && return
  say 'generating the OpenAPI definitions'
  cd "$tree"
  go build -o "$work/openapi-gen" ./vendor/k8s.io/kube-openapi/cmd/openapi-gen
  : > "$work/boilerplate"
  local inputs
  inputs=$(grep -rl --include='*.go' '+k8s:openapi-gen=' pkg/apis staging/src/k8s.io/*/ \
    | grep -vE '_test.go|zz_generated|/testdata|sample-|code-generator|/test/' \
    | xargs -n1 dirname | sort -u \
    | sed -E 's#^staging/src/#k8s.io/kubernetes/vendor/#; s#^pkg/#k8s.io/kubernetes/pkg/#' | paste -sd,)
  "$work/openapi-gen" -O zz_generated.openapi -h "$work/boilerplate" -i "$inputs" \
    -p k8s.io/kubernetes/pkg/generated/openapi -o "$GOPATH/src" --report-filename "$work/violations"
  touch "$work/generated"
}

# Sets the version. In GOPATH mode, -X needs the vendored import path. Without a version, kubeadm rejects the kubelet.
linker_flags() {
  local major=${version%%.*} rest=${version#*.} package
  printf -- '-s -w'
  for package in component-base/version client-go/pkg/version; do
    for pair in "gitVersion=v$version" "gitMajor=$major" "gitMinor=${rest%%.*}" gitTreeState=archive; do
      printf -- ' -X k8s.io/kubernetes/vendor/k8s.io/%s.%s' "$package" "$pair"
    done
  done
}

# Go prints each package that it compiles. The file `compiled` also lists those that an interrupted build has finished.
compile() {
  cd "$tree"
  say 'counting packages'
  local total seen line
  total=$(go list -deps -tags "$tags" "${components[@]/#/./cmd/}" | wc -l)
  touch "$work/compiled"
  seen=$(wc -l < "$work/compiled")
  mkdir -p "$work/bin"
  go build -v -trimpath -tags "$tags" -ldflags "$(linker_flags)" -o "$work/bin/" "${components[@]/#/./cmd/}" 2>&1 \
    | while IFS= read -r line; do
      if [[ $line =~ ^[a-zA-Z0-9_./-]+$ ]]; then
        printf '%s\n' "$line" >> "$work/compiled"
        seen=$((seen < total ? seen + 1 : total))
        printf '@progress %d %d packages compiling %s\n' "$seen" "$total" "${line##k8s.io/kubernetes/}"
      else
        printf '%s\n' "$line"
      fi
    done
}

finish() {
  rm -rf "$work/client" "$out.part"
  dpkg -x "$work"/downloads/kubernetes-client_*.deb "$work/client"
  install -m 755 "$work/client/usr/bin/kubectl" "$work/bin/kubectl"
  printf "Debian's source package kubernetes with the fix #102539, built with Debian's %s" "$(go version | cut -d ' ' -f 3)" > "$work/bin/origin"
  mv "$work/bin" "$out.part"
  sync "$out.part"/*
  mv -T "$out.part" "$out"
  say 'deleting temporary files'
  rm -rf "$work"
}

take_lock
[ -d "$out" ] && exit 0
mkdir "$GOTMPDIR"
download
unpack
generate_openapi
compile
finish
