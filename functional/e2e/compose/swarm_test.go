package compose

import (
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/console"
	"github.com/clusterd/clusterd/functional/lab"
)

const swarmFiles = `
-- compose.yaml --
name: stack
x-base: &base
  image: busybox
  command: sh
  tty: true
  stop_signal: SIGKILL
  x-cluster: {UpdateSettle: 1s}
services:
  shell:
    <<: *base
    cpus: 500
    volumes: [/own]
  store:
    <<: *base
    hostname: "store{{.Task.Slot}}"
    environment: ["NODE={{.Node.Hostname}}"]
    volumes: ["data:/data"]
    deploy: {replicas: 2, placement: {max_replicas_per_node: 1}}
  updater:
    image: watchtower
    volumes: ["/var/run/docker.sock:/var/run/docker.sock"]
volumes:
  data:
-- functions --
stores() { for n in 1 2; do clusterctl exec stack-store@$n sh -c "$1"; done | sort | xargs; }
`

func TestComposeSwarm(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "swarm", Machines: 2}))
	console.Run(c, swarmFiles, []console.Step{
		{"a ceiling needs no room", "clusterctl compose up -d", console.AtOnce, 0, "updater is left out"},
		{"a shell stays alive", "clusterctl exec stack-shell touch /layer /own/first", console.AtOnce, 0, ""},
		{"templates are filled in", "stores 'hostname; echo $NODE | tee -a /data/node'", console.AtOnce, 0, "m1 m2 store1 store2"},
		{"each replica has its volume", "stores 'cat /data/node'", console.AtOnce, 0, "(?m)^m1 m2$"},
		{"scaling keeps the first container", "clusterctl compose scale shell=2 && clusterctl exec stack-shell ls /layer /own/first", console.AtOnce, 0, ""},
		{"the second has its own anonymous volume", "clusterctl exec stack-shell-2 ls /own/first", console.AtOnce, 1, "No such file"},
		{"and its own machine", "clusterctl list-units --no-legend --fields hostname stack-shell stack-shell-2 | sort | xargs", console.AtOnce, 0, "(?m)^m1 m2$"},
		{"up returns to the file's number", "clusterctl compose up -d --scale store=1 " +
			"--unprotect=stack_service.shell.own-2", console.AtOnce, 0, `removed +stack-shell-2`},
		{"", "clusterctl exec stack-shell ls /layer && clusterctl exec stack-store@1 ls /data/node", console.AtOnce, 0, ""},
		{"a misspelled service is refused", "clusterctl compose up -d --scale shel=2", console.AtOnce, 4, "no service"},
		{"the volumes are found again", "clusterctl compose down && clusterctl compose up -d && stores 'cat /data/node'", console.AtOnce, 0, "(?m)^m1 m2$"},
	})
}
