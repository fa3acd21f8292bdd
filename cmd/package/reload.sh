#!/bin/sh
# After units or generators were installed or removed.
set -e
[ ! -d /run/systemd/system ] || systemctl daemon-reload
