#!/usr/bin/env bash
# Deletes the data of a stopped etcd member.
# Usage: wipe.sh DATA_DIRECTORY
data=$1/member
[ -d "$data" ] || fail "cannot delete $data: it does not exist"
size=$(du -sm "$data" | cut -f 1)
# Rename first, so that an interrupted deletion cannot leave the member with partial data.
mv "$data" "$data.wiped"
rm -rf "$data.wiped"
[ ! -e "$data" ] || fail "$data still exists"
echo "deleted $data ($size MiB)"
