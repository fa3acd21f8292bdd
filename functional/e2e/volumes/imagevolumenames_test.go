package volumes

import (
	"archive/tar"
	"bytes"
	"testing"
	"testing/fstest"

	"github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/types"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/console"
	"github.com/clusterd/clusterd/functional/lab"
)

const reusedNameFiles = `
-- units/db.container --
[Container]
Image=shipped:1
Exec=sleep infinity
StopSignal=SIGKILL
UserNS=auto
[X-Cluster]
UpdateSettle=1s
-- worker.container --
[Unit]
After=db.service
[Container]
Image=busybox
Exec=false
UserNS=auto
-- functions --
on_m1() { clusterctl lab shell m1 -- sh -ec "cd /root; $*"; }
as() { who=$1; shift; on_m1 clusterctl --endpoint https://10.77.0.11:7421 --cert $who.crt --key $who.key --ca $who-ca.crt "$@"; }
applies() { on_m1 clusterctl apply -y --set $1 --image db=shipped:$2 units; }
has() { echo has $(clusterctl exec db ls /data); }
`

// TestImageVolumesFollowSetsAndImages gives one name to the sets of two deployers in turn. The image
// ships a file at its VOLUME.
func TestImageVolumesFollowSetsAndImages(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "reused", Machines: 1}))
	base, err := lab.Busybox(t.Context())
	c.Check(err)
	base, err = mutate.Config(base, v1.Config{Env: []string{"PATH=/bin"}, Volumes: map[string]struct{}{"/data": {}}})
	c.Check(err)
	for _, tag := range []string{"1", "2"} {
		var layer bytes.Buffer
		archive := tar.NewWriter(&layer)
		c.Check(archive.AddFS(fstest.MapFS{"data/code" + tag: {Mode: 0o644}}))
		c.Check(archive.Close())
		image, err := mutate.AppendLayers(base, static.NewLayer(layer.Bytes(), types.DockerUncompressedLayer))
		c.Check(err)
		c.Check(c.Lab.Push(t.Context(), map[string]v1.Image{"library/shipped:" + tag: image}))
	}
	console.Run(c, reusedNameFiles, []console.Step{
		{"two deployers", "tar -c units | on_m1 tar -x", console.AtOnce, 0, ""},
		{"", "for set in shop blog; do on_m1 clusterd operator $set --role deployer --set $set; done", console.AtOnce, 0, ""},
		{"a new image brings its files", "applies shop 1 && applies shop 2 && has", console.AtOnce, 0, "has code2\n$"},
		{"unless there is data", "clusterctl exec db touch /data/orders && applies shop 1", console.AtOnce, 0, ""},
		{"", "clusterctl journal db; has", cluster.Soon, 0, "files of an earlier image.*has code2 orders\n$"},

		{"the name is free", "as shop destroy --set shop --yes && applies blog 1 && has", console.AtOnce, 0, "has code1\n$"},
		{"", "clusterctl exec db touch /data/posts && on_m1 sync -f /var/lib/nsrun", console.AtOnce, 0, ""},
		{"each sees its own", "as blog volume list | grep -o 'image-\\S*'", cluster.Soon, 0, `^\s*image-volume.db__1..data\n$`},
		{"", "as shop volume list | grep -o 'image-\\S*'", console.AtOnce, 0, `^\s*image-volume.db..data\n$`},
		{"", "clusterctl is-system-running", cluster.Soon, 0, ""},
		{"also after a power cut", "clusterctl lab kill m1 && clusterctl lab start m1", console.AtOnce, 0, ""},
		{"", "has", cluster.Failover, 0, "has code1 posts\n$"},

		{"a set returns to its data", "as blog destroy --set blog --yes && applies shop 2", console.AtOnce, 0, ""},
		{"", "as blog volume rm --yes image-volume.db__1..data && has", console.AtOnce, 0, "has code2 orders\n$"},

		{"a client fails", "on_m1 'cat >units/worker.container' <worker.container; applies shop 1", console.AtOnce, 1, "worker"},
		{"and its database is not downgraded", "clusterctl cat db", console.AtOnce, 0, "Image=shipped:1"},
	})
}
