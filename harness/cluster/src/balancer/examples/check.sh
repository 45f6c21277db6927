#!/bin/sh
killall -0 nginx || exit 1
curl --silent --fail --max-time 2 http://10.20.0.101:8081/ || exit 1
if ip address show ens192 | grep -q 10.20.0.100; then
  nc -z 10.20.0.100 8443 || exit 1
fi
exit 0
