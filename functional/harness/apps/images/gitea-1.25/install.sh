packages gosu git openssh-server curl
useradd --uid 1000 --home-dir /data/git --shell /bin/bash --password '*' git
rm /etc/ssh/ssh_host_*
mkdir -p /run/sshd
