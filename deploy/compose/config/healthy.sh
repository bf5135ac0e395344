#!/usr/bin/env bash
# Asks the node or the gateway of this container for /health. The image has no HTTP client.
set -euo pipefail
exec 3<>/dev/tcp/127.0.0.1/7080
printf 'GET /health HTTP/1.0\r\n\r\n' >&3
read -r _ status _ <&3
[[ $status == 200 ]]
