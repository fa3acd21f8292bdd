package dist

import (
	"flag"
	"fmt"
	"path/filepath"
	"testing"

	"github.com/clusterd/clusterd/functional/testutil/needs"
)

var cache = flag.String("build-cache", "", "a build cache from which the second build may take compiled packages")

//test:heavy it builds for all platforms
func TestDistIsComplete(t *testing.T) {
	dist := needs.Built(t, top+"/bin/dist", "dist")
	version := shell(t, dist, "dpkg-deb --field clusterd_*_amd64.deb Version")
	expect(t, dist, "ls | wc -l; sha256sum --check --strict SHA256SUMS | wc -l", "11 10")
	const targetsOf = `go version -m %s | grep -oE '(CGO_ENABLED|GOARCH|GOOS)=.*' | sort -u`
	for _, arch := range []string{"amd64", "arm64"} {
		want := "CGO_ENABLED=0 GOARCH=" + arch + " GOOS="
		expect(t, unpackServer(t, dist, arch), fmt.Sprintf(targetsOf, "usr/bin"), want+"linux")
		for _, system := range []string{"linux", "darwin"} {
			client := unpack(t, fmt.Sprintf("%s/clusterctl_%s_%s_%s.tar.gz", dist, version, system, arch))
			expect(t, client, fmt.Sprintf(targetsOf, "clusterctl*"), want+system)
			shell(t, client, `grep -qF "$1" clusterctl`, version)
		}
	}
}

//test:heavy it builds for all platforms
func TestDistIsReproducible(t *testing.T) {
	dist := needs.Built(t, top+"/bin/dist", "dist")
	version := shell(t, dist, "dpkg-deb --field clusterd_*_amd64.deb Version")
	source := copySource(t, shell(t, top, "sh cmd/release/version.sh seconds")+" 0", "nfpm")
	makeAsStranger(t, source, *cache, "dist", "VERSION="+version)
	checkIdentical(t, dist, filepath.Join(source, "bin/dist"))
}
