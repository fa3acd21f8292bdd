package install

import (
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/freshlab"
	"github.com/clusterd/clusterd/functional/harness/packaging"
	"github.com/clusterd/clusterd/functional/harness/storage"
	"github.com/clusterd/clusterd/functional/harness/walkthrough"
	"github.com/clusterd/clusterd/functional/lab"
)

// TestTutorial types the first page as a user without root, for rented servers that have nothing
// of ours. Pebble stands for Let's Encrypt, SFTP on the laptop for the bucket, and curl's
// configuration for DNS.
//
//test:promise the tutorial
func TestTutorial(t *testing.T) {
	cluster.TakeTurn(t)
	f := freshlab.Boot(t, lab.Options{Name: "tutorial", Machines: 4, Machine: lab.Kind{Routed: true}})
	typeTutorial(f, t, "10.77.0.", "--acme letsencrypt", f.ServeACME("10.77.0.11"))
}

// typeTutorial takes the beginning of the servers' addresses, and pairs of texts to replace in the page.
func typeTutorial(f *freshlab.Hosts, t *testing.T, network string, replaced ...string) {
	prepareTutorial(f, t)
	f.TypeSteps(walkthrough.NewReader(t, f.Lab).Steps("first-cluster"), network, replaced...)
}

// prepareTutorial provides what the page expects its reader to have: the archive and a place for backups.
func prepareTutorial(f *freshlab.Hosts, t *testing.T) {
	f.Must(f.Laptop, "sh", "-c", "rm -f /usr/bin/clusterctl*")
	f.Give("clusterctl_"+packaging.PresentVersion+"_linux_amd64.tar", freshlab.NativeArchive(t, packaging.PresentVersion))
	storage.ServeSFTP(f.Cluster, f.Laptop)
}
