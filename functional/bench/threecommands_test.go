package bench

import (
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/freshlab"
	"github.com/clusterd/clusterd/functional/harness/packaging"
	"github.com/clusterd/clusterd/functional/lab"
	"github.com/clusterd/clusterd/functional/testutil/goal"
)

// BenchmarkThreeCommands times the way from three fresh servers to an HTTPS answer from each, with
// default settings. The servers have btrfs-progs and restic, so they download nothing. The floor
// only copies the same package to other fresh servers with ssh, and installs it, in parallel.
func BenchmarkThreeCommands(b *testing.B) {
	archive := freshlab.NativeArchive(b, packaging.PresentVersion, "COMPRESSION=") // as in a release
	boot := func(b *testing.B) *freshlab.Hosts {
		f := freshlab.Boot(b, lab.Options{Name: benchName()})
		f.Unpack(archive)
		return f
	}
	var floor time.Duration
	b.Run("floor", func(b *testing.B) {
		f := boot(b)
		begun := time.Now()
		f.Type(`for m in m1 m2 m3; do cat client/packages/clusterd_*.deb | ssh root@$m 'cat >p.deb && dpkg --install p.deb' & done; wait`)
		floor = time.Since(begun)
		f.HavePackages(packaging.PresentVersion, packaging.PresentVersion, packaging.PresentVersion)
		b.ReportMetric(floor.Seconds(), "install-s")
	})
	b.Run("site", func(b *testing.B) {
		f := boot(b)
		f.Write("compose.yaml", freshlab.HelloProject)
		lines := f.ThreeCommands()
		begun := time.Now()
		for _, line := range lines {
			typed := time.Now()
			f.Type(line)
			b.ReportMetric(time.Since(typed).Seconds(), strings.Fields(line)[1]+"-s")
		}
		f.SeesHello()
		total := time.Since(begun).Seconds()
		b.ReportMetric(total, "total-s")
		if floor > 0 { // -bench may leave it out
			b.ReportMetric(total/floor.Seconds(), "x-floor")
		}
		goal.AtMost(b, "seconds from fresh servers to an HTTPS site", total, 60)
	})
}
