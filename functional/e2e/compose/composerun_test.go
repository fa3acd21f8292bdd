package compose

import (
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/console"
	"github.com/clusterd/clusterd/functional/lab"
)

const oneOffFiles = `
-- compose.yaml --
name: shop
x-base: &base {image: busybox, stop_signal: SIGKILL, restart: always, x-cluster: {UpdateSettle: 1s, Prefer: hostname=m1}}
services:
  db: {<<: *base, command: httpd -f -h /etc, healthcheck: {test: "wget -qO- localhost/passwd", interval: 1s}}
  web:
    <<: *base
    entrypoint: [env, VIA=entrypoint]
    command: sleep infinity
    environment: [PASSWORD]
    ports: ["8080:80"]
    volumes: ["store:/store"]
    depends_on: {db: {condition: service_healthy}}
  far: {image: busybox, profiles: [tools], x-cluster: {Prefer: hostname=m2}}
volumes:
  store: {x-cluster: {Copies: 2, MaxLoss: 1min}}
-- .env --
PASSWORD=swordfish
-- till/compose.yaml --
services:
  report: {image: busybox, command: echo reported, userns_mode: auto, volumes: ["sums:/sums"], x-cluster: {OnCalendar: "*:*:0/3"}}
volumes: {sums: }
-- till/till-extra.container --
[Container]
Image=busybox
Exec=sleep infinity
StopSignal=SIGKILL
UserNS=auto
Network=till_default.network
[X-Cluster]
UpdateSettle=1s
-- functions --
run() { clusterctl compose run --rm "$@"; }
begin() { rm -f out; clusterctl compose run $1 sh -c 'echo begun; exec sleep 4711' >out 2>&1 & until grep -q begun out || ! kill -0 $!; do sleep 0.1; done; }
left() { clusterctl list-unit-files | grep -e -run-; clusterctl lab shell m1 -- sh -c 'nsrun ps -a | grep -e -run-; ls /run/nsrun/one-offs'; }
deployer() { clusterctl lab shell m1 -- sh -c "cd /root/till && clusterctl --endpoint https://10.77.0.11:7421 --cert ../ci.crt --key ../ci.key --ca ../ci-ca.crt $*"; }
`

func TestComposeRunsOneOffAndScheduledJobs(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "oneoff", Machines: 2}))
	console.Run(c, oneOffFiles, []console.Step{
		{"before the first up", `echo typed | run -e A=b web sh -c 'cat >/store/in; wget -qO/dev/null db/passwd && echo $$ $VIA $PASSWORD $A; exit 7' 2>err; echo $?; cat err`, console.AtOnce, 0, "^1 entrypoint swordfish b\n7\n"},
		{"only its dependency stays", "clusterctl compose ps --services", console.AtOnce, 0, "^context: lab\ndb\n$"},
		{"a release leaves a copy alone", "begin web; clusterctl compose up -d; kill -KILL $!", console.AtOnce, 0, "shop-web.service"},
		{"a killed client leaves nothing", "left", cluster.Soon, 0, "^context: lab\n$"},
		{"a terminal, beside the service", `script -qec "stty rows 31 cols 99; clusterctl compose run web sh -c 'stty size; cat /store/in'" /dev/null`, console.AtOnce, 0, "31 99.*typed"},
		{"the service's port is taken", "run --service-ports web true", console.AtOnce, 6, "8080"},
		{"neither has made a release", "clusterctl history --set shop | grep -c good; clusterctl compose up --dry-run", console.AtOnce, 0, "^context: lab\n2\n"},

		{"a deployer", "tar -c till | clusterctl lab shell m1 -- sh -c 'cd /root && tar -x && clusterd operator ci --role deployer --set till'", console.AtOnce, 0, ""},
		{"runs a service's own command", "deployer compose run report", console.AtOnce, 0, "reported\n"},
		{"gains no right", "deployer compose run -v /etc:/host report", console.AtOnce, 5, "deployer"},
		{"applies a job and a unit file", "deployer apply -y compose.yaml . && deployer compose up --dry-run --remove-orphans", console.AtOnce, 0, "till-report.timer.*till-extra.service"},
		{"", "deployer compose logs report", cluster.Soon, 0, "reported.*reported"},

		{"a lost machine ends the run", "begin far; clusterctl lab kill m2; wait $!; echo $?; cat out", console.AtOnce, 0, "1\n.*is not repeated"},
		{"", "left", cluster.Soon, 0, "^context: lab\n$"},
	})
}
