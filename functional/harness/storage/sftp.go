package storage

import (
	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/testutil/needs"
)

// ServeSFTP runs OpenSSH's server on a machine until that stops, and lets root on all running
// machines log in as "backups". It returns the text of a secret for the repository /var/backups/repo there.
func ServeSFTP(c *cluster.Cluster, server string) (secret string) {
	c.Helper()
	c.Bring(server, "sshd.tar", needs.Built(c, "bin/sshd.tar", "bin/sshd.tar"))
	c.Must(server, "sh", "-ec", `tar -xf /root/sshd.tar -C / --skip-old-files
		id sshd || useradd --system sshd
		usermod -p '*' root
		mkdir -p /run/sshd /var/backups /var/sftp; cd /var/sftp
		for key in host client; do ssh-keygen -q -t ed25519 -N '' -f $key; done
		printf '%s\n' 'HostKey /var/sftp/host' 'AuthorizedKeysFile /var/sftp/client.pub' 'StrictModes no' 'Subsystem sftp internal-sftp' >config
		systemd-run --unit=sftp --service-type=notify /usr/sbin/sshd -D -e -f /var/sftp/config`)
	for _, m := range c.Running() {
		trustSFTP(c, m, server)
	}
	return "RESTIC_REPOSITORY=sftp:backups:/var/backups/repo\nRESTIC_PASSWORD=horse\n"
}

// trustSFTP lets a machine log in to the server of ServeSFTP.
func trustSFTP(c *cluster.Cluster, machine, server string) {
	c.Helper()
	c.Pipe(machine, []byte(c.Must(server, "cat", "/var/sftp/client")+"\n"), `set -e; umask 077; mkdir -p /root/.ssh; cd /root/.ssh; cat >backups
		echo '* `+c.Must(server, "cat", "/var/sftp/host.pub")+`' >known_hosts
		printf '%s\n' 'Host backups' 'HostName `+server+`' 'IdentityFile /root/.ssh/backups' 'IdentitiesOnly yes' 'KexAlgorithms curve25519-sha256' >config`)
}
