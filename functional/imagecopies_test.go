package functional

import (
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"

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
	takeTurn(t)
	c := ownCluster(t, servers(lab.Options{Name: "imagecopies", Machines: 3}))
	image, err := lab.Busybox(t.Context())
	c.check(err)
	config := v1.Config{Env: []string{"PATH=/bin:/usr/bin"}, Volumes: map[string]struct{}{"/data": {}}}
	image, err = mutate.Config(image, config)
	c.check(err)
	c.check(c.lab.Push(t.Context(), map[string]v1.Image{"library/store:1": image}))
	const kept = "Volume=image-volume.db..data:/data"
	c.types(imageCopiesFiles, []typed{
		{"a unit has data", "clusterctl apply -y shop && writes db a", atOnce, 0, ""},
		{"", "clusterctl volume list", soon, 0, "image-volume.db..data"},
		{"it keeps that with Copies=", `printf 'Copies=2\nMaxLoss=1min\n' >>shop/db.container`, atOnce, 0, ""},
		{"", "clusterctl apply -y shop && has db", atOnce, 0, "has a\n$"},
		{"", "clusterctl cat db | cmp - shop/db.container && clusterctl apply --dry-run shop", atOnce, 0, "1 as before"},

		{"a new name is refused", "mv shop/db.container shop/pg.container; clusterctl apply -y --set shop shop", atOnce, 2, "add " + kept},
		{"until it has that line", "sed -i '1a " + kept + "' shop/pg.container; clusterctl apply -y --set shop shop && has pg", atOnce, 0, "has a\n$"},

		{"a host path is refused", "clusterctl start ./plain.service", atOnce, 2, "add Data=fresh /srv/cache"},
		{"unless it is disposable", "echo Data=fresh /srv/cache >>plain.service; clusterctl start ./plain.service && writes plain b", atOnce, 0, ""},
		{"", "clusterctl cat plain | cmp - plain.service", atOnce, 0, ""},
	})
	for name, volume := range map[string]string{"pg": "image-volume.db..data", "plain": "image-volume.plain..data"} {
		primary, standby := c.inSync(volume)
		if primary != "m2" {
			t.Fatalf("%s is on %s, so the loss of m2 would show nothing", volume, primary)
		}
		// Replication is asynchronous. A second round with the file shows that the standby has completed the first.
		c.eventually("the write arrives on "+standby, soon, func() (string, bool) {
			out, _ := c.on(standby, "sh", "-c", "grep -l . /var/lib/nsrun/pool/*/snapshots/*/"+volume+"/file")
			c.try("exec", name, "touch", "/data/again")
			return out, strings.Count(out, volume) > 1
		})
	}
	c.types(imageCopiesFiles, []typed{
		{"nothing is left out", "clusterctl volume problems | grep 'not all of the data'", atOnce, 1, ""},
		{"both survive their machine", "clusterctl lab kill m2", atOnce, 0, ""},
		{"", "has pg plain", copyFailover, 0, "has a b\n$"},
	})
}
