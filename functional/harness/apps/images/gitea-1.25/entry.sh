#!/bin/bash
set -e
mkdir -p /data/gitea/conf /data/git /data/ssh
[ -e /data/ssh/ssh_host_ed25519_key ] || ssh-keygen -q -t ed25519 -N '' -f /data/ssh/ssh_host_ed25519_key
if [ ! -e /data/gitea/conf/app.ini ]; then
	{
		printf '%s\n' '[database]' 'DB_TYPE = sqlite3' 'PATH = /data/gitea/gitea.db' \
			'[repository]' 'ROOT = /data/git/repositories' '[cron.update_checker]' 'ENABLED = false'
		env | sed -nE 's/^GITEA__([a-z]+)__([A-Z_]+)=/[\1]\n\2 = /p'
	} >/data/gitea/conf/app.ini
fi
chown -R git: /data/gitea /data/git
/usr/sbin/sshd -D -e -h /data/ssh/ssh_host_ed25519_key -o UsePAM=no -o PasswordAuthentication=no &
exec gosu git "$@"
