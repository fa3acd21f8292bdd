package functional

import (
	"testing"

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
	takeTurn(t)
	c := ownCluster(t, servers(lab.Options{Name: "swarm", Machines: 2}))
	c.types(swarmFiles, []typed{
		{"a ceiling needs no room", "clusterctl compose up -d", atOnce, 0, "updater is left out"},
		{"a shell stays alive", "clusterctl exec stack-shell touch /layer /own/first", atOnce, 0, ""},
		{"templates are filled in", "stores 'hostname; echo $NODE | tee -a /data/node'", atOnce, 0, "m1 m2 store1 store2"},
		{"each replica has its volume", "stores 'cat /data/node'", atOnce, 0, "(?m)^m1 m2$"},
		{"scaling keeps the first container", "clusterctl compose scale shell=2 && clusterctl exec stack-shell ls /layer /own/first", atOnce, 0, ""},
		{"the second has its own anonymous volume", "clusterctl exec stack-shell-2 ls /own/first", atOnce, 1, "No such file"},
		{"and its own machine", "clusterctl list-units --no-legend --fields hostname stack-shell stack-shell-2 | sort | xargs", atOnce, 0, "(?m)^m1 m2$"},
		{"up returns to the file's number", "clusterctl compose up -d --scale store=1 " +
			"--unprotect=stack_service.shell.own-2", atOnce, 0, `removed +stack-shell-2`},
		{"", "clusterctl exec stack-shell ls /layer && clusterctl exec stack-store@1 ls /data/node", atOnce, 0, ""},
		{"a misspelled service is refused", "clusterctl compose up -d --scale shel=2", atOnce, 4, "no service"},
		{"the volumes are found again", "clusterctl compose down && clusterctl compose up -d && stores 'cat /data/node'", atOnce, 0, "(?m)^m1 m2$"},
	})
}
