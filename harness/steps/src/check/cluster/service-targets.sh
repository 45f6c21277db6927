#!/usr/bin/env bash
# Prints this node's Service backends, one `ADDRESS SERVICE` pair per line. Supports kube-proxy's
# iptables, nftables and IPVS modes, and prints nothing without kube-proxy.
{
  for save in iptables-{legacy-,nft-,}save; do
    "$save" -t nat | sed -nE 's/^-A KUBE-SEP-[^"]*("([^":]*).*)? --to-destination ([0-9.]+):.*/\3 \2/p'
  done
  nft list table ip kube-proxy | sed -nE 's#[^,]*goto endpoint-[A-Z0-9]+-([^/]+/[^/]+)/[^_]*__([0-9.]+)[^,]*,?#\2 \1\n#gp'
  # IPVS prints addresses in hex, and keeps a removed backend at weight 0 while it drains.
  awk '$1 == "->" && $4 ~ /^[1-9]/ && $2 ~ /^[0-9A-F]+:/ { print $2 }' /proc/net/ip_vs | while read -r hex; do
    printf '%d.%d.%d.%d \n' "0x${hex:0:2}" "0x${hex:2:2}" "0x${hex:4:2}" "0x${hex:6:2}"
  done
} 2> /dev/null | sort --unique
