#!/usr/bin/env bash
# Deletes the data of an etcd member that is not running, and prints the proof: wipe.sh DATA
data=$1/member
[ -d "$data" ] || fail "cannot delete $data: it does not exist"
size=$(du -sm "$data" | cut -f 1)
# If this is interrupted, no member starts with a part of its data.
mv "$data" "$data.wiped"
rm -rf "$data.wiped"
[ ! -e "$data" ] || fail "$data still exists"
echo "deleted $data ($size MiB)"
