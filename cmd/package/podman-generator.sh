#!/bin/sh
# A systemd generator: it provides podman.service and podman.socket, which many units require.
# The package podman has files of these names, so ours can't be in systemd's own directory.
# $3 is the directory with the least precedence: where podman is installed, its units win.
exec cp /usr/lib/nsrun/podman.service /usr/lib/nsrun/podman.socket "${3:?systemd runs this}"
