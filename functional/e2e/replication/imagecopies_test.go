package replication

import (
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/console"
	"github.com/clusterd/clusterd/functional/harness/storage"
	"github.com/clusterd/clusterd/functional/lab"
)

const imageCopiesFiles = `
-- shop/db.container --
[Container]
Image=store:1
Exec=sleep infinity
StopSignal=SIGKILL
[X-Cluster]
UpdateSettle=1s
Prefer=hostname=m2
-- plain.service --
[Service]
ExecStartPre=mkdir -p /srv/cache
ExecStart=nsrun run --rm --stop-signal KILL -v /srv/cache:/cache store:1 sleep infinity
[X-Cluster]
Prefer=hostname=m2
Copies=2
MaxLoss=1min
-- functions --
writes() { clusterctl exec $1 sh -c "echo $2 >/data/file; sync /data/file"; }
has() { echo has $(for unit; do clusterctl exec $unit cat /data/file; done); }
`

// TestCopiesCoverTheVolumeOfAnImage follows data that no file mentions through a rename and a failover.
func TestCopiesCoverTheVolumeOfAnImage(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "imagecopies", Machines: 3}))
	image, err := lab.Busybox(t.Context())
	c.Check(err)
	config := v1.Config{Env: []string{"PATH=/bin:/usr/bin"}, Volumes: map[string]struct{}{"/data": {}}}
	image, err = mutate.Config(image, config)
	c.Check(err)
	c.Check(c.Lab.Push(t.Context(), map[string]v1.Image{"library/store:1": image}))
	const kept = "Volume=image-volume.db..data:/data"
	console.Run(c, imageCopiesFiles, []console.Step{
		{"a unit has data", "clusterctl apply -y shop && writes db a", console.AtOnce, 0, ""},
		{"", "clusterctl volume list", cluster.Soon, 0, "image-volume.db..data"},
		{"it keeps that with Copies=", `printf 'Copies=2\nMaxLoss=1min\n' >>shop/db.container`, console.AtOnce, 0, ""},
		{"", "clusterctl apply -y shop && has db", console.AtOnce, 0, "has a\n$"},
		{"", "clusterctl cat db | cmp - shop/db.container && clusterctl apply --dry-run shop", console.AtOnce, 0, "1 as before"},

		{"a new name is refused", "mv shop/db.container shop/pg.container; clusterctl apply -y --set shop shop", console.AtOnce, 2, "add " + kept},
		{"until it has that line", "sed -i '1a " + kept + "' shop/pg.container; clusterctl apply -y --set shop shop && has pg", console.AtOnce, 0, "has a\n$"},

		{"a host path is refused", "clusterctl start ./plain.service", console.AtOnce, 2, "add Data=fresh /srv/cache"},
		{"unless it is disposable", "echo Data=fresh /srv/cache >>plain.service; clusterctl start ./plain.service && writes plain b", console.AtOnce, 0, ""},
		{"", "clusterctl cat plain | cmp - plain.service", console.AtOnce, 0, ""},
	})
	for name, volume := range map[string]string{"pg": "image-volume.db..data", "plain": "image-volume.plain..data"} {
		primary, standby := storage.InSync(c, volume)
		if primary != "m2" {
			t.Fatalf("%s is on %s, so the loss of m2 would show nothing", volume, primary)
		}
		// Replication is asynchronous. A second round with the file shows that the standby has completed the first.
		c.Eventually("the write arrives on "+standby, cluster.Soon, func() (string, bool) {
			out, _ := c.On(standby, "sh", "-c", "grep -l . /var/lib/nsrun/pool/*/snapshots/*/"+volume+"/file")
			c.Try("exec", name, "touch", "/data/again")
			return out, strings.Count(out, volume) > 1
		})
	}
	console.Run(c, imageCopiesFiles, []console.Step{
		{"nothing is left out", "clusterctl volume problems | grep 'not all of the data'", console.AtOnce, 1, ""},
		{"both survive their machine", "clusterctl lab kill m2", console.AtOnce, 0, ""},
		{"", "has pg plain", cluster.CopyFailover, 0, "has a b\n$"},
	})
}
