package install

import (
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/freshlab"
	"github.com/clusterd/clusterd/functional/harness/packaging"
	"github.com/clusterd/clusterd/functional/lab"
)

// TestThreeCommands goes from three fresh servers and an unpacked archive to an HTTPS site, as a
// user without root. It then upgrades the cluster from the next archive, under load.
func TestThreeCommands(t *testing.T) {
	cluster.TakeTurn(t)
	f := freshlab.Boot(t, lab.Options{Name: "three"})
	f.Unpack(freshlab.NativeArchive(t, packaging.PresentVersion))
	f.Write("compose.yaml", freshlab.HelloProject+"      UpdateSettle: 1\n")
	for _, line := range f.ThreeCommands() {
		begun := time.Now()
		said := f.Type(line + " 2>&1")
		t.Logf("laptop$ %s # %v\n%s", line, time.Since(begun), said)
	}
	visitor := f.SeesHello()
	for _, m := range f.Servers {
		f.Must(m, "sh", "-c", "iptables -S INPUT | grep -qx -e '-P INPUT DROP'")
	}

	f.Unpack(freshlab.NativeArchive(t, packaging.LaterVersion))
	f.IsRefused("clusterctl machine upgrade --all", 2, "Upgrade 3 machines?")
	f.HavePackages(packaging.PresentVersion, packaging.PresentVersion, packaging.PresentVersion)
	var said string
	f.DisturbsNothing(visitor, freshlab.HelloURL, []string{"hello-web.service"}, func() {
		said = f.Type("clusterctl machine upgrade --all --yes")
	})
	f.HavePackages(packaging.LaterVersion, packaging.LaterVersion, packaging.LaterVersion)
	for _, m := range f.Servers {
		packaging.RunsNewPrograms(f.Cluster, m)
	}
	f.CanRestore(said)
	if said := f.Type("clusterctl machine upgrade --all"); strings.Count(said, "it has "+packaging.LaterVersion+" already") != 3 {
		t.Errorf("a second upgrade says:\n%s", said)
	}
}
