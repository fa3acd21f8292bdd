package bench

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/controlplane"
	"github.com/clusterd/clusterd/functional/harness/figures"
	"github.com/clusterd/clusterd/functional/harness/oracle"
	"github.com/clusterd/clusterd/functional/lab"
	"github.com/clusterd/clusterd/functional/testutil/needs"
)

// benchProduct is what differs between the products in a trial. Its commands are for m1.
type benchProduct interface {
	// project returns the commands for benchProject.
	project(serviceVersions) (deploy, remove string)
	// completed waits for the end of a deployment whose command has returned, and returns its time.
	completed(returned time.Time) time.Time
	// replicas returns the commands for equal containers on the default bridge.
	replicas(tag string, count int) (start, remove string)
	// isEmpty says whether the product has finished cleaning up after a removal.
	isEmpty() bool
	// leaders returns raft's leader, and then any other machine that leads something.
	leaders() []string
}

// newTestbed boots a lab with a product, whose machines have the image, and prints its versions.
func newTestbed(b *testing.B, p figures.Product) *testbed {
	switch p {
	case figures.Swarm:
		return bootSwarm(b)
	case figures.Compose:
		d := bootDocker(b, 1)
		d.checkVersion("cat /srv/docker/docker-compose.version", "5.5.1")
		return &testbed{Cluster: d.Cluster, product: d}
	case figures.Release:
		return bootClusterd(b, *against)
	}
	return bootClusterd(b, cluster.Bin)
}

// pullBusybox returns the image's name with its digest, for which no product asks a registry again.
func pullBusybox(c *cluster.Cluster, program string) string {
	sum := c.Script("m1", "set -o pipefail; curl -fsS --cacert /etc/nsrun/registry-ca.crt https://registry.lab:5000/v2/library/busybox/manifests/latest | sha256sum")
	image := "registry.lab:5000/library/busybox@sha256:" + strings.Fields(sum)[0]
	together(c, c.Running(), program+" pull "+image)
	return image
}

// writeForBench writes a file below /srv on m1, and returns its path there.
func writeForBench(c *cluster.Cluster, name, text string) string {
	c.Must("m1", "sh", "-ec", `mkdir -p "${0%/*}"; printf %s "$1" >"$0"`, "/srv/"+name, text)
	return "/srv/" + name
}

// benchProject has three levels of dependencies.
var benchProject = map[string]struct {
	replicas int
	after    []string
}{
	"db":     {1, nil},
	"cache":  {1, nil},
	"api":    {1, []string{"db", "cache"}},
	"worker": {1, []string{"db"}},
	"web":    {3, []string{"api"}},
}

// serviceVersions has the version of each service of benchProject.
type serviceVersions map[string]int

func (v serviceVersions) tag(service string) string { return fmt.Sprint(service, "-", v[service]) }

func (v serviceVersions) composeFile(image string, p figures.Product) string {
	text := "services:\n"
	for _, name := range allBenchServices() {
		var deploy, after []string
		if n := benchProject[name].replicas; n > 1 {
			deploy = append(deploy, fmt.Sprint("replicas: ", n))
		}
		for _, other := range benchProject[name].after {
			after = append(after, other+": {condition: service_healthy}")
		}
		order := "depends_on: {" + strings.Join(after, ", ") + "}"
		if p == figures.Swarm { // it orders no services, and its service addresses would need IPVS in the host's kernel
			order, deploy = "", append(deploy, "endpoint_mode: dnsrr")
		}
		text += fmt.Sprintf(`  %s:
    image: %s
    command: [%s]
    restart: always
    healthcheck: {test: [CMD, wget, -qO-, "http://127.0.0.1/started"], interval: 2s}
    deploy: {%s}
    %s
`, name, image, workloadCommand(v.tag(name), ", "), strings.Join(deploy, ", "), order)
	}
	return text
}

type clusterdProduct struct {
	*cluster.Cluster
	image string
}

func bootClusterd(b *testing.B, programs string) *testbed {
	c := cluster.Boot(b, lab.Options{Name: benchName(), Bin: programs}).With(programs, "")
	fmt.Println(c.Must("m1", "clusterctl", "version"))
	c.Eventually("three control machines", time.Minute, func() (string, bool) {
		var all []cluster.ListedMachine
		c.Read(&all, "list-machines", "--output=json")
		return fmt.Sprint(all), len(slices.DeleteFunc(all,
			func(m cluster.ListedMachine) bool { return !m.Member })) == len(comparedMachines)
	})
	return &testbed{Cluster: c, product: clusterdProduct{c, pullBusybox(c, "nsrun")}}
}

func (p clusterdProduct) project(v serviceVersions) (deploy, remove string) {
	file := writeForBench(p.Cluster, "app/compose.yaml", v.composeFile(p.image, figures.Build))
	return "clusterctl apply --yes " + file, "clusterctl destroy --yes --set app"
}

func (p clusterdProduct) replicas(tag string, count int) (start, remove string) {
	text := fmt.Sprintf("[Container]\nImage=%s\nExec=%s\n[X-Cluster]\nInstances=%d\n", p.image, workloadCommand(tag, " "), count)
	file := writeForBench(p.Cluster, tag+"/"+tag+"@.container", text)
	return "clusterctl apply --yes " + filepath.Dir(file), "clusterctl destroy --yes --set " + tag
}

func (clusterdProduct) completed(returned time.Time) time.Time { return returned }

func (clusterdProduct) isEmpty() bool { return true } // destroy waits for that

func (p clusterdProduct) leaders() []string {
	return []string{controlplane.EtcdLeader(p.Cluster, comparedMachines...), controlplane.EngineLeader(p.Cluster)}
}

// composeProduct is docker without Swarm.
type composeProduct struct {
	*cluster.Cluster
	image string
}

func bootDocker(b *testing.B, machines int) composeProduct {
	needs.Program(b, "iptables", "iptables")
	programs := filepath.Dir(needs.Built(b, "bin/docker/docker-compose", "bin/docker/docker-compose"))
	c := cluster.Boot(b, lab.Options{Name: benchName(), Machines: machines, Bare: true})
	c.Check(oracle.StartDocker(b.Context(), c.Lab, programs))
	p := composeProduct{c, pullBusybox(c, "docker")}
	p.checkVersion("dockerd --version", "28.5.2")
	p.checkVersion("containerd --version", "2.1.9")
	p.checkVersion("runc --version", "1.1.5")
	return p
}

// checkVersion refuses a peer that is older than the one for which the goals were set.
func (p composeProduct) checkVersion(command, oldest string) {
	output, _ := p.On("m1", "sh", "-c", "PATH=/srv/docker:$PATH; "+command) // a failure prints no version
	version, _, _ := strings.Cut(output, "\n")
	fmt.Println(version)
	if !figures.IsAtLeast(version, oldest) {
		p.Fatalf("%s: %s, want %s or newer; remove bin/docker, and make fetches it again", command, version, oldest)
	}
}

func (p composeProduct) project(v serviceVersions) (deploy, remove string) {
	compose := "docker-compose -f " + writeForBench(p.Cluster, "app/compose.yaml", v.composeFile(p.image, figures.Compose))
	return compose + " up --wait --pull never", compose + " down"
}

func (p composeProduct) replicas(string, int) (start, remove string) {
	p.Fatal("Compose spreads no containers over machines")
	return "", ""
}

func (composeProduct) completed(returned time.Time) time.Time { return returned }

func (p composeProduct) isEmpty() bool {
	return !slices.ContainsFunc(p.Running(), func(m string) bool { return p.Must(m, "docker", "ps", "-aq") != "" })
}

func (composeProduct) leaders() []string { return nil }

type swarmProduct struct{ composeProduct }

func bootSwarm(b *testing.B) *testbed {
	p := swarmProduct{bootDocker(b, len(comparedMachines))}
	const link = " --listen-addr eth0 --advertise-addr eth0"
	p.Script("m1", "docker swarm init"+link)
	token := p.Script("m1", "docker swarm join-token --quiet manager")
	for _, m := range comparedMachines[1:] {
		p.Script(m, "docker swarm join"+link+" --token "+token+" m1:2377")
	}
	p.Eventually("three managers", time.Minute, func() (string, bool) {
		seen := p.Script("m1", "docker node ls --format '{{.Status}} {{.ManagerStatus}}' | sort")
		return seen, seen == "Ready Leader\nReady Reachable\nReady Reachable"
	})
	return &testbed{Cluster: p.Cluster, product: p}
}

func (p swarmProduct) project(v serviceVersions) (deploy, remove string) {
	file := writeForBench(p.composeProduct.Cluster, "app/compose.yaml", v.composeFile(p.image, figures.Swarm))
	return "docker stack deploy --detach --resolve-image never -c " + file + " app", "docker stack rm app"
}

func (p swarmProduct) replicas(tag string, count int) (start, remove string) {
	return fmt.Sprintf("docker service create --detach --no-resolve-image --name %s --replicas %d %s %s", tag, count, p.image, workloadCommand(tag, " ")),
		"docker service rm " + tag
}

// completed polls, because a deployment that is not detached verifies one service after the other,
// which would make Swarm look slower than it is.
func (p swarmProduct) completed(time.Time) (asked time.Time) {
	services := "app_" + strings.Join(allBenchServices(), " app_")
	p.PollEvery(200*time.Millisecond, "Swarm completes the deployment", func() bool {
		asked = time.Now()
		states := p.Script("m1", "docker service inspect -f '{{with .UpdateStatus}}{{.State}}{{end}}' "+services)
		if slices.ContainsFunc(strings.Fields(states), func(state string) bool { return state != "completed" }) {
			return false
		}
		return !slices.ContainsFunc(strings.Fields(p.Script("m1", "docker service ls --format '{{.Replicas}}'")), func(replicas string) bool {
			running, wanted, _ := strings.Cut(replicas, "/")
			return running != wanted
		})
	})
	return asked
}

func (p swarmProduct) leaders() []string {
	leader := p.Script("m1", `docker node ls --format '{{.Hostname}} {{.ManagerStatus}}' | grep Leader`)
	return strings.Fields(leader)[:1]
}
