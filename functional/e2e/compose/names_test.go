package compose

import (
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/console"
	"github.com/clusterd/clusterd/functional/lab"
)

const composeNamesFiles = `
-- mesh/compose.yaml --
x-base: &base
  image: busybox
  stop_signal: SIGKILL
  command: httpd -f -h /etc
services:
  broker:
    <<: *base
    # httpd takes only a numeric address, which ping looks up.
    command: [sh, -c, "exec httpd -f -h /etc -p $$(ping -c1 broker | awk -F'[()]' 'NR==1 {print $$2}'):80"]
    healthcheck: {test: "wget -qO- broker/hostname && ! test -e /tmp/sick", interval: 1s, retries: 2, start_period: 30s}
  web:
    <<: *base
    deploy: {replicas: 2}
  dns:
    <<: *base
    hostname: ns.example
    ports: ["53:80", "53:53/udp"]
    x-cluster: {MachineID: m1}
  scanner:
    <<: *base
    command: sleep infinity
    network_mode: host
-- functions --
calls() { clusterctl exec mesh-web@1 wget -qO- "$1/hostname" && clusterctl exec mesh-web@2 wget -qO- "$1/hostname"; }
`

// TestComposeNames has the names, ports and capabilities that a service has under docker.
func TestComposeNames(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "composenames", Machines: 2}))
	console.Run(c, composeNamesFiles, []console.Step{
		{"a service binds and calls its own name", "clusterctl apply -y mesh", console.AtOnce, 0, ""},
		{"", "calls broker && calls mesh-broker-1 && calls broker.mesh_default", cluster.Soon, 0, ""},
		{"host names lead to their containers", "calls $(clusterctl exec mesh-broker hostname) && calls ns.example", cluster.Soon, 0, "ns.example"},
		{"tasks lists the replicas", "clusterctl exec mesh-broker nslookup -type=a tasks.web | grep -c 'Address: 10[.]'", cluster.Soon, 0, "(?m)^2$"},
		{"an unhealthy service keeps its name", "clusterctl exec mesh-broker touch /tmp/sick", console.AtOnce, 0, ""},
		{"", "clusterctl list-units mesh-broker", cluster.Soon, 0, "unhealthy"},
		{"", "calls broker", console.AtOnce, 0, ""},

		{"port 53 is published", "clusterctl lab shell m2 -- wget -qO- 10.77.0.11:53/hostname", cluster.Soon, 0, "ns.example"},
		{"systemd-resolved still answers", "clusterctl lab shell m1 -- nsrun run --rm --network=host busybox nslookup -type=a mesh-dns.cluster.internal 127.0.0.53", console.AtOnce, 0, "10.77.0.11"},
		{"the machine's network has raw sockets", "clusterctl exec mesh-scanner ping -c1 127.0.0.1", console.AtOnce, 0, ""},
		{"and setuid programs", "clusterctl exec mesh-scanner cat /proc/1/status", console.AtOnce, 0, `NoNewPrivs:\s0`},
	})
}
