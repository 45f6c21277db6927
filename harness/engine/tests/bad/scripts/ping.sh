#!/usr/bin/env bash
ping -c 1 "$IP_WORKER1"
