package main

import (
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/registry/pki"
)

func TestDeployerIsNotToldToSetTheBackupSecret(t *testing.T) {
	const web = "[Container]\nImage=busybox\nUserNS=auto\nDropCapability=NET_RAW\n" +
		"Volume=wiki-data:/data\n[X-Cluster]\nBackup=daily\n"
	dir := t.TempDir()
	t.Chdir(dir)
	must(0, os.Mkdir("wiki", 0o755))
	must(0, os.WriteFile("wiki/wiki-web.container", []byte(web), 0o644))
	must(0, os.WriteFile("repository", []byte("RESTIC_REPOSITORY=/backups\nRESTIC_PASSWORD=x\n"), 0o644))
	synctest.Test(t, func(t *testing.T) {
		o := &operator{simCluster: newSimCluster(t, dir)}
		time.Sleep(typingTime)
		o.do("stdin", os.DevNull)
		o.do("clusterctl", "grant --set wiki --backup backup --run-image docker.io/library/busybox")
		o.do("!", "clusterctl apply --dry-run ./wiki")
		o.do("says", "secret backup, which is not set")
		o.do("clusterctl", "secret set backup repository")

		cert, key, err := o.authority.NewDeployerCertificate("test", "ci", []string{"wiki"}, time.Now(), time.Now().Add(time.Hour))
		o.admin = o.client(simControl, must(pki.NewCredentials(o.authority.CertificatePEM(), cert, must(key, err))).ClientTLS(pki.Control))
		o.do("clusterctl", "apply --yes --no-block ./wiki")
		if strings.Contains(o.said, "not set") {
			t.Error(o.said)
		}
	})
}
