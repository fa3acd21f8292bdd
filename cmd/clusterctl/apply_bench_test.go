package main

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry/api"
)

// BenchmarkApplyDryRun plans a change of Instances=, with the API over a registry in memory.
// The time includes the cluster's checks.
func BenchmarkApplyDryRun(b *testing.B) {
	for _, size := range []struct{ from, to int }{{200, 100}, {2000, 1000}, {20_000, 10_000}, {0, 10_000}, {0, 100_000}} {
		b.Run(fmt.Sprintf("%d-to-%d", size.from, size.to), func(b *testing.B) {
			c, err := newCluster()
			if err != nil {
				b.Fatal(err)
			}
			defer c.stop()
			dir := b.TempDir()
			apply := func(instances, wantExit int, flags ...string) {
				text := fmt.Appendf(nil, "[Container]\nImage=busybox\nExec=sleep infinity\n[X-Cluster]\nInstances=%d\n", instances)
				if err := os.WriteFile(filepath.Join(dir, "web@.container"), text, 0o644); err != nil {
					b.Fatal(err)
				}
				var said strings.Builder
				if exit := Run(append([]string{"apply", "--endpoint", "unix://" + c.socket, dir}, flags...), io.Discard, &said); exit != wantExit {
					b.Fatalf("exit code %d: %s", exit, &said)
				}
			}
			apply(size.from, 0, "--yes", "--no-block")
			for b.Loop() {
				apply(size.to, api.ExitChanges, "--dry-run")
			}
		})
	}
}
