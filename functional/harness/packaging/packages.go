package packaging

import (
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/testutil/needs"
)

// RunsNewPrograms waits until no service of ours runs a program that was replaced. An upgrade
// leaves the tunnel and the owners of floating addresses alone: their restart would interrupt traffic.
func RunsNewPrograms(c *cluster.Cluster, machine string) {
	c.Helper()
	c.Eventually("services on "+machine+" run the new programs", cluster.Soon, func() (string, bool) {
		programs := c.Must(machine, "sh", "-c", `for unit in $(systemctl show --value -p Id 'nsrun-*.service' 'clusterd*.service'); do
			case $unit in clusterd-tunnel.service | nsrun-address@*) continue; esac
			echo $unit $(readlink /proc/$(systemctl show --value -p MainPID $unit)/exe)
		done`)
		return programs, !strings.Contains(programs, "(deleted)") && strings.Contains(programs, "/usr/bin/clusterd")
	})
}

// RestartPolicy may forbid packages to restart services. Machines inherit it from a host that is
// a container image.
const RestartPolicy = "/usr/sbin/policy-rc.d"

// Pack makes a package of bin or of LastRelease, and returns its file. The variables are for make.
func Pack(t *testing.T, programs, version string, variables ...string) string {
	t.Helper()
	needs.Built(t, "bin/nfpm", "bin/nfpm")
	dir := t.TempDir()
	stage := filepath.Join(dir, "stage")
	tree := []string{"-s"}
	if programs != cluster.Bin {
		tree = []string{"-s", "-C", BuiltRelease(t, programs+packagingSuffix), "BIN=" + BuiltRelease(t, programs)}
	}
	runMake := func(args ...string) { cluster.RunHere(t, "make", slices.Concat(tree, args, variables)...) }
	runMake("install-clusterd", "DESTDIR="+stage)
	runMake("pack", "PACKAGE=clusterd", "ARCH=amd64", "FORMATS=deb", "COMPRESSION=zstd:1",
		"PACKAGE_VERSION="+version, "STAGE="+stage, "TO="+dir)
	return filepath.Join(dir, "clusterd_"+version+"_amd64.deb")
}

// Clean takes from a machine what the lab brought, and makes it know the host's packages,
// except ours.
func Clean(c *cluster.Cluster, machine string) {
	c.Helper()
	known, err := exec.CommandContext(c.Context(), "tar", "-C", filepath.Join("/", *cluster.System), "-c",
		"var/lib/dpkg").Output()
	if err != nil {
		c.Fatal(err)
	}
	c.Pipe(machine, known, `tar -x -C / && rm -f `+RestartPolicy+` /usr/bin/clusterd /usr/bin/clusterctl* /usr/bin/nsrun* /etc/systemd/system/clusterd* /run/systemd/system/clusterd* &&
		sed -Ei '/^Package: (clusterd|nsrun-docker|podman)$/,/^$/d' /var/lib/dpkg/status && rm -f /var/lib/dpkg/info/podman.* /var/lib/dpkg/info/clusterd.* /var/lib/dpkg/info/nsrun-docker.* &&
		systemctl daemon-reload && ! command -v clusterd`)
}

// EveryFeature makes a machine start all its services, and set up a pool and an overlay network.
const EveryFeature = `services:
  web:
    image: busybox
    init: true
    restart: always
    command: sh -c "echo hello >/data/index.html; exec httpd -f -p 8080 -h /data"
    healthcheck: {test: "true", interval: 1s}
    ports: ["8081:8080"]
    volumes: ["data:/data"]
    x-cluster: {Route: site.example.test, RoutePort: 8080}
volumes:
  data:
    x-cluster: {Copies: 1}
`
