package storage

import (
	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/testutil/needs"
)

// BackedUp is a cluster of two machines, each with a unit that is backed up to one repository.
type BackedUp struct{ *cluster.Cluster }

// BackedUpUnit returns a container with backups. keys are further lines of [X-Cluster].
func BackedUpUnit(volumes, keys string) string {
	return "[Container]\nImage=busybox\nExec=sh -c 'test -e /data/sum || echo 42 >/data/sum; exec sleep infinity'\nStopSignal=KILL\n" +
		volumes + "\n[X-Cluster]\nBackup=yearly\n" + keys + "\n"
}

// Restic runs a script on m1, with the variables of the repository.
func (b BackedUp) Restic(script string) string {
	b.Helper()
	return b.Must("m1", "sh", "-ec", "set -a; . /root/backup.env; RESTIC_CACHE_DIR=/var/cache/restic; "+script)
}

// UseRepository sets the secret that names the repository, and puts the same text on m1 for restic.
func (b BackedUp) UseRepository(secret string) {
	b.Helper()
	b.Pipe("m1", []byte(secret), "cat >/root/backup.env")
	b.Ctl("secret", "set", "backup", b.File("backup.env", secret))
}

// InstallNewestRestic keeps the system's as /usr/bin/restic~.
func InstallNewestRestic(c *cluster.Cluster, machine string) {
	c.Bring(machine, "restic", needs.Built(c, "bin/restic-newest/restic", "bin/restic-newest"))
	c.Must(machine, "install", "--backup", "/root/restic", "/usr/bin/restic")
}

// BackupPublicKey belongs to cmd/clusterd/testdata/backup.key.
const BackupPublicKey = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIJEIrxMSDV/mtYb3qrwRvSy1I+FKs4+ruKVrr38g1G1w"
