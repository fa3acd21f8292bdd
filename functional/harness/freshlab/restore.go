package freshlab

import (
	"fmt"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/packaging"
	"github.com/clusterd/clusterd/functional/harness/storage"
	"github.com/clusterd/clusterd/functional/lab"
)

// RestoreSite begins the command that restores a cluster on servers.
const RestoreSite = MachineAdd + "--restore backup.env --key backup.key "

// BackedUpSite is the format of a compose project whose volume has backups.
const BackedUpSite = `name: %s
services:
  web:
    image: busybox
    command: httpd -f -p 8080 -h /data
    init: true
    restart: always
    volumes: ["pages:/data"]
    x-cluster: {Route: %[1]s.example.org, RoutePort: 8080, UpdateSettle: 1s}
volumes:
  pages:
    x-cluster: {Backup: daily}
`

// TwoSites runs the sites shop and blog on m1.
func TwoSites(t *testing.T, o lab.Options) *Hosts {
	o.Keep = *cluster.Keep
	f := Boot(t, o)
	f.Unpack(NativeArchive(t, packaging.PresentVersion))
	f.Write("backup.env", storage.ServeSFTP(f.Cluster, f.Laptop))
	f.Type(MachineAdd + "root@m1 && clusterctl ingress enable")
	f.Type("clusterctl secret set backup backup.env")
	for _, site := range []string{"shop", "blog"} {
		f.Write(site+"/compose.yaml", fmt.Sprintf(BackedUpSite, site))
		f.Type("clusterctl apply --yes --timeout 3m " + site + "/compose.yaml")
		f.WritesPage(site, "old "+site)
	}
	f.Type("clusterctl volume backup --all && ssh-keygen -q -t ed25519 -N '' -f backup.key")
	f.Type("clusterctl backup --schedule daily --to-key backup.key.pub")
	return f
}

// WritesPage replaces the page in a site's volume.
func (f *Hosts) WritesPage(site, text string) {
	f.Helper()
	f.Type("cd " + site + " && clusterctl compose exec -T web sh -c 'echo " + text + " >/data/index.html'")
}

// SeesPage checks that a site answers with a text at a machine.
func (f *Hosts) SeesPage(site, machine, text string) {
	f.Helper()
	f.Answers("curl -sSfk -m 30 --connect-to ::"+machine+" https://"+site+".example.org", 0, text)
}
