#!/bin/bash
set -e
chown -R mosquitto: /mosquitto/data /mosquitto/log
exec "$@"
