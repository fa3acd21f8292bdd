package backups

import (
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/console"
	"github.com/clusterd/clusterd/functional/harness/diagnosis"
	"github.com/clusterd/clusterd/functional/harness/storage"
	"github.com/clusterd/clusterd/functional/lab"
	"github.com/clusterd/clusterd/functional/testutil/needs"
)

// TestRepositoryOnS3 uses SeaweedFS, which runs on m1. The bucket does not exist at first.
func TestRepositoryOnS3(t *testing.T) {
	cluster.TakeTurn(t)
	b := storage.BackedUp{Cluster: cluster.Boot(t, lab.Options{Name: "s3", Machines: 2})}
	b.Bring("m1", "weed", needs.Built(t, "bin/seaweedfs/bin/weed", "bin/seaweedfs"))
	storage.InstallNewestRestic(b.Cluster, "m2")
	const users = `{"identities": [{"name": "lab", "credentials": [{"accessKey": "LABKEY", "secretKey": "LABSECRET"}], "actions": ["Admin", "Read", "Write", "List"]}]}`
	b.Pipe("m1", []byte(users), `cat >/root/s3.json; chmod +x /root/weed; mkdir /var/s3
		systemd-run --unit=s3 /root/weed server -dir=/var/s3 -ip=10.77.0.11 -master.telemetry=false -master.volumeSizeLimitMB=64 -volume.max=50 -s3 -s3.config=/root/s3.json`)
	b.Eventually("the S3 server answers", 3*time.Minute, func() (string, bool) {
		out, code := b.On("m2", "curl", "-sS", "--noproxy", "*", "http://10.77.0.11:8333/")
		return out, code == 0
	})
	remove := func(path string) {
		b.Must("m1", "curl", "-fsS", "--noproxy", "*", "-X", "DELETE",
			"http://10.77.0.11:8888/buckets/backups/"+path+"?recursive=true")
	}
	const secret = "RESTIC_REPOSITORY=s3:http://10.77.0.11:8333/backups/one\nRESTIC_PASSWORD=horse\n" +
		"AWS_ACCESS_KEY_ID=LABKEY\nAWS_SECRET_ACCESS_KEY=LABSECRET\n"
	b.UseRepository(secret)
	deploy(b)
	console.Prints(b.Cluster, []string{"books", "posts"}, "volume", "backups", "--machine", "m1")
	expires(b)
	restores(b)
	b.Restic("restic check --read-data")
	remove("one")
	missesRepository(b)

	// A wrong key is no reason for a new repository.
	wrong := b.Try("secret", "set", "backup", b.File("backup.env", strings.Replace(secret, "LABSECRET", "WRONG", 1)))
	if wrong.Code != 0 || !strings.Contains(wrong.Stderr, "signature") {
		t.Errorf("want a warning with the server's reason: %s", wrong)
	}
	b.Eventually("the wrong key is reported", time.Minute, func() (string, bool) {
		r := b.Try("volume", "backup", "posts")
		return r.String(), strings.Contains(r.Stderr, "restic cat") && !strings.Contains(r.Stderr, "--new-repository")
	})

	// A creation that was interrupted between the key and the configuration.
	b.UseRepository(secret)
	remove("one")
	b.Restic("restic init")
	remove("one/config")
	b.Eventually("the right key arrives", time.Minute, func() (string, bool) {
		r := b.Try("volume", "backup", "posts")
		return r.String(), strings.Contains(r.Stderr, "--new-repository")
	})
	// The newest restic leaves that to the user. With the oldest one, it is repaired.
	b.Refused(1, []string{"delete the files in its directory keys"}, "volume", "backup", "posts", "--new-repository")
	b.Must("m2", "mv", "/usr/bin/restic~", "/usr/bin/restic")
	b.Ctl("volume", "backup", "posts", "--new-repository")
	restores(b)
}

// TestRepositoryInADrill gives a second cluster a copy of the repository, and the first one what the
// second has made of it.
func TestRepositoryInADrill(t *testing.T) {
	cluster.TakeTurn(t)
	const secret = "RESTIC_REPOSITORY=/var/backups/repo\nRESTIC_PASSWORD=horse\n"
	production := storage.BackedUp{Cluster: cluster.Boot(t, lab.Options{Name: "production", Machines: 1})}
	drill := storage.BackedUp{Cluster: cluster.Boot(t, lab.Options{Name: "drill", Machines: 1})}
	carry := func(from, to storage.BackedUp) {
		to.Pipe("m1", []byte(from.Must("m1", "sh", "-c", "tar -C /var -c backups/repo | base64")), "base64 -d | tar -C /var -x")
	}
	file := production.File("posts.container", storage.BackedUpUnit("Volume=posts:/data", "BackupKeep=daily=1"))
	production.UseRepository(secret)
	production.Ctl("start", file)
	awaitLog(production, "m1", "backup made", 1)
	carry(production, drill)

	const list = "find /var/backups/repo -printf '%p %T@\n'"
	before := drill.Must("m1", "sh", "-c", list)
	drill.UseRepository(secret)
	drill.Ctl("load", file)
	drill.Ctl("volume", "restore", "posts", "--from-backup")
	drill.Ctl("start", "posts")
	diagnosis.AwaitAdvice(drill.Cluster, "from another cluster", "clusterctl volume backup posts --take-over")
	drill.Refused(1, []string{"--take-over"}, "volume", "backup", "posts", "--supersede")
	drill.Refused(1, []string{"--take-over"}, "volume", "backup", "--all")
	if after := drill.Must("m1", "sh", "-c", list); after != before {
		t.Errorf("the drill has changed the repository from\n%s\nto\n%s", before, after)
	}

	drill.Ctl("volume", "backup", "--all", "--take-over", "--yes")
	drill.Ctl("volume", "backup", "posts")
	carry(drill, production)
	production.Refused(1, []string{"--take-over --supersede"}, "volume", "backup", "posts")
	production.Ctl("volume", "backup", "posts", "--take-over", "--supersede", "--yes")
}
