package units

import (
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/console"
	"github.com/clusterd/clusterd/functional/harness/diagnosis"
	"github.com/clusterd/clusterd/functional/lab"
)

const clusterCheckFiles = `
-- plain/plain@.service --
[Service]
ExecStart=/var/lib/site plain 127.0.0.1:808%i
DynamicUser=yes
[X-Cluster]
Instances=2
Route=plain.example.test port=127.0.0.1:808%i
HealthCheck=http://:808%i/up interval=1s timeout=1s retries=2 start-period=5s
-- kinds/command.service --
[Service]
ExecStart=/bin/sh -c "touch /tmp/ok; exec sleep infinity"
User=nobody
PrivateTmp=yes
[X-Cluster]
HealthCheck=/bin/sh -c "test -e /tmp/ok && test $(id -un) = nobody" interval=1s
-- kinds/port.service --
[Service]
ExecStart=/var/lib/site port 127.0.0.1:8080
PrivateNetwork=yes
[X-Cluster]
HealthCheck=tcp://:8080
-- kinds/inside.container --
[Container]
Image=busybox
Exec=sh -c "touch /inside; exec sleep infinity"
StopSignal=SIGKILL
[X-Cluster]
HealthCheck=/bin/test -e /inside
-- kinds/simple.container --
[Container]
Image=busybox
Exec=httpd -f -p 8099
StopSignal=SIGKILL
[Service]
Type=simple
NotifyAccess=none
[X-Cluster]
HealthCheck=tcp://:8099
-- shop/compose.yaml --
services:
  api:
    image: busybox
    init: true
    command: /site api 127.0.0.1:8080
    environment: {FAULT: none}
    volumes: ["/var/lib/site:/site:ro"]
    x-cluster: {HealthCheck: "http://:8080/up interval=1s start-period=1s"}
  worker:
    image: busybox
    init: true
    command: sleep 1d
    depends_on: {api: {condition: service_healthy}}
-- added/compose.yaml --
services:
  app: {image: busybox, init: true, command: sleep 1d, x-cluster: {}}
-- never/compose.yaml --
services:
  app: {image: busybox, init: true, command: sleep 1d, healthcheck: {test: "false", interval: 1s}}
-- path/path.container --
[Container]
Image=busybox
Exec=sleep 1d
StopSignal=SIGKILL
[X-Cluster]
HealthCheck=/up interval=1s start-period=1h
-- wrong.service --
[Service]
ExecStart=/bin/sleep 1d
[X-Cluster]
HealthCheck=https://:443/up
-- functions --
m1() { clusterctl lab shell m1 -- "$@"; }
pid() { m1 systemctl show --value -p MainPID $1 | tr -d '\r\n'; }
hang() { pid plain@1 >hung; m1 sh -c "echo $(cat hung) >/run/plain.hung; chmod a+r /run/plain.hung"; }
replaced() { now=$(pid plain@1); test $now != $(cat hung) -a $now != 0; }
visits() { for i in 1 2 3 4 5 6; do m1 curl -fsSk -m 3 --resolve plain.example.test:443:10.77.0.11 https://plain.example.test/ || return; done; }
`

func TestClusterChecksAnyService(t *testing.T) {
	c := cluster.BootUnchecked(t, "checked", 1)
	console.Run(c, clusterCheckFiles, []console.Step{
		{"each kind of check passes", "clusterctl apply -y kinds && clusterctl list-units | grep -cw healthy", console.AtOnce, 0, `\b4\n$`},
		{"a wrong check is refused", "clusterctl start wrong.service", console.AtOnce, 2, "wrong.service:4.*https.*tcp://"},
		{"a path is no program", "clusterctl apply -y path", console.AtOnce, 1, "/up: no such file or directory; to request a path, write http://"},
		{"", "clusterctl destroy -y --set path", console.AtOnce, 0, ""},
		{"from compose", "clusterctl apply -y shop", console.AtOnce, 0, "is good"},
		{"it judges an update", "sed -i s/none/500/ shop/compose.yaml && clusterctl apply -y shop", console.AtOnce, 9, "GET /up at port 8080: status 500"},
		{"", "clusterctl apply -y added", console.AtOnce, 0, "is good"},
		{"a new check must pass", `sed -i 's|{}|{HealthCheck: "tcp://:80 interval=1s start-period=1s"}|' added/compose.yaml`, console.AtOnce, 0, ""},
		{"", "clusterctl apply -y added", console.AtOnce, 9, "port 80"},
		{"a new service must pass its own check", "clusterctl apply -y never", console.AtOnce, 1, "never passed its healthcheck"},
		{"", "clusterctl history --set never", console.AtOnce, 0, `\n1\s+failed`},

		{"a hung service is restarted", "clusterctl apply -y plain && hang", console.AtOnce, 0, ""},
		{"", "replaced", cluster.Failover, 0, ""},
		{"it has left its route first", "clusterctl events plain@1", cluster.Soon, 0, "unhealthy"},
		{"", "clusterctl journal plain@1", cluster.Soon, 0, "unhealthy, so it is restarted: GET /up at port 8081: no response within 1s"},
		{"", "clusterctl list-units 'plain@*' | grep -cw healthy", cluster.Soon, 0, `\b2\n$`},
		{"also without clusterd", "m1 systemctl stop clusterd && hang", console.AtOnce, 0, ""},
		{"", "replaced", cluster.Failover, 0, ""},
		{"", "hang", console.AtOnce, 0, ""},
		{"", "replaced", cluster.Failover, 0, ""},
		{"", "m1 systemctl start clusterd", console.AtOnce, 0, ""},
		{"", "clusterctl list-units 'plain@*' | grep -cw healthy", cluster.Failover, 0, `\b2\n$`},
	})
}

func TestFrozenReplicaIsNotReady(t *testing.T) {
	cluster.TakeTurn(t)
	freezes := lab.Kind{CgroupV2: true} // beside cgroup v1, systemd freezes no unit
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "frozen", Machines: 1, Machine: freezes}))
	c.Install("site")
	c.Ctl("ingress", "enable")
	for _, freeze := range []string{
		"clusterctl apply -y plain && clusterctl freeze plain@1",
		"sed -i /HealthCheck/d plain/* && clusterctl apply -y plain && m1 systemctl freeze plain@1",
	} {
		console.Run(c, clusterCheckFiles, []console.Step{
			{"", freeze + " && pid plain@1 >hung", console.AtOnce, 0, ""},
			{"it is not ready", "clusterctl routes", cluster.Soon, 0, `plain.example.test[^\n]*1/2`},
			{"", "visits", console.AtOnce, 0, ""},
			{"it is not restarted", "sleep 8; replaced", console.AtOnce, 1, ""},
		})
		diagnosis.AdviceEnds(c, "it is frozen", "clusterctl thaw plain@1")
		console.Run(c, clusterCheckFiles, []console.Step{{"", "clusterctl routes", cluster.Soon, 0,
			`plain.example.test[^\n]*2/2`}})
	}
	console.Run(c, clusterCheckFiles, []console.Step{
		{"HTTP/1.0 passes the handshake", "m1 curl -fsSk --http1.0 --resolve plain.example.test:443:10.77.0.11 " +
			"https://plain.example.test/", console.AtOnce, 0, "plain"},
		{"", "cd added && clusterctl compose up -d && clusterctl freeze $(clusterctl compose ps -q app)", console.AtOnce, 0, ""},
		{"compose shows it", "cd added && clusterctl compose ps --status paused", cluster.Soon, 0, `Up \(Paused\)`},
		{"", "cd added && clusterctl thaw $(clusterctl compose ps -q app)", console.AtOnce, 0, ""},
	})
}
