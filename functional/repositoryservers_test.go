package functional

import (
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/lab"
	"github.com/clusterd/clusterd/functional/testutil/needs"
)

// TestRepositoryOnS3 uses SeaweedFS, which runs on m1. The bucket does not exist at first.
func TestRepositoryOnS3(t *testing.T) {
	takeTurn(t)
	b := backedUp{ownCluster(t, lab.Options{Name: "s3", Machines: 2})}
	b.bring("m1", "weed", needs.Built(t, "../bin/seaweedfs/bin/weed", "bin/seaweedfs"))
	b.installNewestRestic("m2")
	const users = `{"identities": [{"name": "lab", "credentials": [{"accessKey": "LABKEY", "secretKey": "LABSECRET"}], "actions": ["Admin", "Read", "Write", "List"]}]}`
	b.pipe("m1", []byte(users), `cat >/root/s3.json; chmod +x /root/weed; mkdir /var/s3
		systemd-run --unit=s3 /root/weed server -dir=/var/s3 -ip=10.77.0.11 -master.telemetry=false -master.volumeSizeLimitMB=64 -volume.max=50 -s3 -s3.config=/root/s3.json`)
	b.eventually("the S3 server answers", 3*time.Minute, func() (string, bool) {
		out, code := b.on("m2", "curl", "-sS", "--noproxy", "*", "http://10.77.0.11:8333/")
		return out, code == 0
	})
	remove := func(path string) {
		b.must("m1", "curl", "-fsS", "--noproxy", "*", "-X", "DELETE", "http://10.77.0.11:8888/buckets/backups/"+path+"?recursive=true")
	}
	const secret = "RESTIC_REPOSITORY=s3:http://10.77.0.11:8333/backups/one\nRESTIC_PASSWORD=horse\nAWS_ACCESS_KEY_ID=LABKEY\nAWS_SECRET_ACCESS_KEY=LABSECRET\n"
	b.useRepository(secret)
	b.deploy()
	b.prints([]string{"books", "posts"}, "volume", "backups", "--machine", "m1")
	b.expires()
	b.restores()
	b.restic("restic check --read-data")
	remove("one")
	b.missesRepository()

	// A wrong key is no reason for a new repository.
	wrong := b.try("secret", "set", "backup", b.file("backup.env", strings.Replace(secret, "LABSECRET", "WRONG", 1)))
	if wrong.code != 0 || !strings.Contains(wrong.stderr, "signature") {
		t.Errorf("want a warning with the server's reason: %s", wrong)
	}
	b.eventually("the wrong key is reported", time.Minute, func() (string, bool) {
		r := b.try("volume", "backup", "posts")
		return r.String(), strings.Contains(r.stderr, "restic cat") && !strings.Contains(r.stderr, "--new-repository")
	})

	// A creation that was interrupted between the key and the configuration.
	b.useRepository(secret)
	remove("one")
	b.restic("restic init")
	remove("one/config")
	b.eventually("the right key arrives", time.Minute, func() (string, bool) {
		r := b.try("volume", "backup", "posts")
		return r.String(), strings.Contains(r.stderr, "--new-repository")
	})
	// The newest restic leaves that to the user. With the oldest one, it is repaired.
	b.refused(1, []string{"delete the files in its directory keys"}, "volume", "backup", "posts", "--new-repository")
	b.must("m2", "mv", "/usr/bin/restic~", "/usr/bin/restic")
	b.ctl("volume", "backup", "posts", "--new-repository")
	b.restores()
}

// TestRepositoryInADrill gives a second cluster a copy of the repository, and the first one what the
// second has made of it.
func TestRepositoryInADrill(t *testing.T) {
	takeTurn(t)
	const secret = "RESTIC_REPOSITORY=/var/backups/repo\nRESTIC_PASSWORD=horse\n"
	production, drill := backedUp{ownCluster(t, lab.Options{Name: "production", Machines: 1})}, backedUp{ownCluster(t, lab.Options{Name: "drill", Machines: 1})}
	carry := func(from, to backedUp) {
		to.pipe("m1", []byte(from.must("m1", "sh", "-c", "tar -C /var -c backups/repo | base64")), "base64 -d | tar -C /var -x")
	}
	file := production.file("posts.container", backedUpUnit("Volume=posts:/data", "BackupKeep=daily=1"))
	production.useRepository(secret)
	production.ctl("start", file)
	production.awaitLog("m1", "backup made", 1)
	carry(production, drill)

	const list = "find /var/backups/repo -printf '%p %T@\n'"
	before := drill.must("m1", "sh", "-c", list)
	drill.useRepository(secret)
	drill.ctl("load", file)
	drill.ctl("volume", "restore", "posts", "--from-backup")
	drill.ctl("start", "posts")
	drill.awaitAdvice("from another cluster", "clusterctl volume backup posts --take-over")
	drill.refused(1, []string{"--take-over"}, "volume", "backup", "posts", "--supersede")
	drill.refused(1, []string{"--take-over"}, "volume", "backup", "--all")
	if after := drill.must("m1", "sh", "-c", list); after != before {
		t.Errorf("the drill has changed the repository from\n%s\nto\n%s", before, after)
	}

	drill.ctl("volume", "backup", "--all", "--take-over", "--yes")
	drill.ctl("volume", "backup", "posts")
	carry(drill, production)
	production.refused(1, []string{"--take-over --supersede"}, "volume", "backup", "posts")
	production.ctl("volume", "backup", "posts", "--take-over", "--supersede", "--yes")
}
