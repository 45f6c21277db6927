#!/usr/bin/env bash
# Reads one admission request from standard input, and responds by allowing it.
set -euo pipefail
length=0
while IFS=$': \r' read -r name value _ && [ -n "$name" ]; do
  if [ "${name,,}" = content-length ]; then length=$value; fi
done
body=$(head -c "$length" | jq -c '{apiVersion, kind, response: {uid: .request.uid, allowed: true}}')
printf 'HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nContent-Length: %s\r\nConnection: close\r\n\r\n%s' "${#body}" "$body"
