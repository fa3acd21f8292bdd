package manual

import (
	"path/filepath"
	"testing"

	"github.com/google/go-containerregistry/pkg/v1"

	"github.com/clusterd/clusterd/functional/harness/apps"
	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/freshlab"
	"github.com/clusterd/clusterd/functional/harness/packaging"
	"github.com/clusterd/clusterd/functional/harness/storage"
	"github.com/clusterd/clusterd/functional/harness/testimages"
	"github.com/clusterd/clusterd/functional/harness/walkthrough"
	"github.com/clusterd/clusterd/functional/lab"
	"github.com/clusterd/clusterd/functional/testutil/needs"
)

// The guides that a reader follows on a laptop, with real applications. In the first two lists,
// each page goes on with the application of the pages before it.
var (
	shopGuides  = []string{"postgres", "updates", "daily", "jobs", "previews", "monitoring", "checklist", "users", "ci"}
	forgeGuides = []string{"quadlet", "domains", "authentication", "volumes", "backups"}
	otherGuides = []string{"compose", "programs", "placement", "secrets", "own-images", "nfs", "machines"}
)

func TestGuidesWithTheShop(t *testing.T) {
	g := followGuides(t, "guides-shop", 3)
	orders := g.publish("orders:1", "postgres:15")
	g.publishVersion(orders, apps.Version{Name: "2"})
	g.publishVersion(orders, apps.Version{Name: "3", Before: `[ "$1" != gunicorn ] || { echo no module named cart; exit 1; }`})
	g.Write("backup.env", "RESTIC_REPOSITORY=sftp:backups:/var/backups/repo\nRESTIC_PASSWORD=horse\n")
	g.Type("clusterctl secret set backup backup.env")
	g.Type("clusterctl backup --schedule daily --to-key '" + storage.BackupPublicKey + "'")
	g.typeGuides(shopGuides)
}

func TestGuidesWithGitea(t *testing.T) {
	g := followGuides(t, "guides-gitea", 3)
	g.publish("gitea/gitea:1.25")
	g.typeGuides(forgeGuides)
}

// TestGuidesOfOtherTasks has a fourth server, which the last page adds to the cluster.
func TestGuidesOfOtherTasks(t *testing.T) {
	g := followGuides(t, "guides-other", 4)
	g.publish("wordpress:6", "mariadb:10.11", "redis:7", "prom/node-exporter:1")
	dir := t.TempDir()
	layer := filepath.Join(needs.Built(t, "bin/apps", "app-layers"), "gitea-1.25.tar")
	cluster.RunHere(t, "tar", "-xf", layer, "-C", dir, "--strip-components=3", "opt/conda/bin/gitea")
	g.Give("gitea", filepath.Join(dir, "gitea"))
	for _, page := range otherGuides {
		g.typeGuides([]string{page})
		g.Type("for set in $(clusterctl list-sets -o name); do " +
			"clusterctl destroy --yes --set $set 2>refusal || clusterctl destroy --yes --set $set $(grep -om1 -e '--unprotect=[^ ;]*' refusal); done")
	}
}

// guideReader has what the guides expect: the client, and a cluster of three servers with
// the ingress.
type guideReader struct {
	*freshlab.Hosts
	// replaced are pairs of a page's text, and what stands for it in the lab.
	replaced []string
}

func followGuides(t *testing.T, name string, servers int) *guideReader {
	cluster.TakeTurn(t)
	needs.Program(t, "debootstrap", "debootstrap")
	g := &guideReader{Hosts: freshlab.Boot(t, lab.Options{Name: name, Machines: servers})}
	g.Unpack(freshlab.NativeArchive(t, packaging.PresentVersion))
	storage.ServeSFTP(g.Hosts.Cluster, g.Laptop)
	acme := g.ServeACME("10.77.0.11")
	g.replaced = []string{"--acme letsencrypt", acme,
		"ntfy://ntfy.example.org/", "ntfy://127.0.0.1:9/", "https://monitor.example.org/", "http://127.0.0.1:9/"}
	g.ResolveTo([]string{"10.77.0.11", "10.77.0.12", "10.77.0.13"})
	g.Type("clusterctl machine add --yes root@m1 root@m2 root@m3")
	g.Type("clusterctl ingress enable " + acme)
	return g
}

// publish puts the stand-ins for these images into the lab's image registry, and returns the first.
func (g *guideReader) publish(references ...string) (first v1.Image) {
	for i, reference := range references {
		image := testimages.BuildApp(g.Hosts.Cluster, reference)
		testimages.Publish(g.Hosts.Cluster, reference, image)
		if i == 0 {
			first = image
		}
	}
	return first
}

func (g *guideReader) publishVersion(orders v1.Image, version apps.Version) {
	image, err := version.Of(orders)
	g.Check(err)
	g.Check(g.Lab.Push(g.Context(), map[string]v1.Image{"library/orders:" + version.Name: image}))
}

func (g *guideReader) typeGuides(pages []string) {
	for _, page := range pages {
		g.Log("page:", page)
		g.TypeSteps(walkthrough.NewReader(g.TB.(*testing.T), g.Lab).Steps(page), "10.77.0.", g.replaced...)
	}
}
