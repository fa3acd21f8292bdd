#!/bin/bash
set -e
postconf -F '*/*/chroot = n'
postconf maillog_file=/dev/stdout inet_protocols=ipv4 alias_maps= 'default_transport=error:a stand-in sends no mail out'
for variable in "${!POSTFIX_@}"; do
	postconf "${variable#POSTFIX_}=${!variable}"
done
exec "$@"
