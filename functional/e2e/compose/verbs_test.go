package compose

import (
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/console"
)

const kioskFiles = `
-- kiosk/compose.yaml --
x-base: &base
  image: busybox
  stop_signal: SIGKILL
  userns_mode: auto
  x-cluster: {UpdateSettle: 1s}
services:
  web:
    <<: *base
    command: sh -c 'echo first; echo last; exec httpd -f -p 8080 -h /tmp'
    environment: [WORD]
    depends_on: [db]
    deploy: {replicas: 2}
  db:
    <<: *base
    command: sleep infinity
    environment: [WORD]
    volumes: ["store:/store", "outside:/outside", "./data:/data", "/cache"]
  hello:
    <<: *base
    command: echo greetings
    profiles: [tools]
volumes:
  store:
  outside: {external: true, name: kiosk_outside}
-- kiosk/.env --
WORD=one
-- kiosk/sub/page --
copied
-- booth/compose.yaml --
services:
  web: {image: busybox, command: httpd -f -h /etc, stop_signal: SIGKILL, ports: ["80"], x-cluster: {UpdateSettle: 1s}}
-- functions --
m1() { clusterctl lab shell m1 -- sh -c "$*"; }
ci() { m1 "cd /root/kiosk/sub && clusterctl --endpoint https://10.77.0.11:7421 --cert kiosk-ci.crt --key kiosk-ci.key --ca kiosk-ci-ca.crt compose $*"; }
`

// TestComposeVerbs is a deployer's day. Which units and volumes a verb takes is tested in cmd/clusterctl.
func TestComposeVerbs(t *testing.T) {
	c := cluster.Borrow(t)
	console.Run(c, kioskFiles, []console.Step{
		{"", "tar -c kiosk | m1 'cd /root && tar -x && cd kiosk/sub && clusterd operator kiosk-ci --role deployer --set kiosk'", console.AtOnce, 0, ""},
		{"", "tar -cT /dev/null | clusterctl volume import kiosk_outside --machine m1", console.AtOnce, 0, ""},
		{"", "clusterctl grant --set kiosk --external-volume kiosk_outside", console.AtOnce, 0, ""},
		{"without -d, up prints the output until the end", "ci up hello", console.AtOnce, 0, `hello-1  \| greetings\n`},
		{"other profiles stay", "ci up -d && ci ps -a", console.AtOnce, 0, `kiosk-db\s.*Up.*kiosk-hello\s.*Exited \(0\).*kiosk-web@2\s.*Up`},
		{"cp reaches each replica", "ci cp page web:/tmp && ci exec web cat /tmp/page && ci exec --index 2 web cat /tmp/page", console.AtOnce, 0, "^copied\ncopied\n$"},
		{"other services keep their secrets", "m1 'echo WORD=two >/root/kiosk/.env'; ci up -d db && ci exec db env && ci exec web env", console.AtOnce, 0, "WORD=two.*WORD=one"},
		{"systemd's lines are no logs", "ci stop >/dev/null 2>&1 && ci logs --tail 1 web", cluster.Soon, 0, `^web-1  \| last\nweb-2  \| last\n$`},
		{"start takes dependencies along", "ci start web && ci restart db && ci ps --services", console.AtOnce, 0, "\ndb\nweb\n$"},
		{"down -v leaves what docker would", "ci --profile tools down -v", console.AtOnce, 0, "kiosk_store removed"},
		{"", "clusterctl volume list -o name 2>&1 | grep kiosk; clusterctl list-unit-files 2>&1 | grep kiosk", console.AtOnce, 1, "^kiosk_outside\nkiosk_path.data\n$"},
		{"", "clusterctl volume rm -y kiosk_outside && clusterctl volume rm -y kiosk_path.data && clusterctl secret rm kiosk-env.WORD", console.AtOnce, 0, ""},

		{"port knows what the machine has chosen", `cd booth && clusterctl compose up -d && clusterctl compose exec web wget -qO- "$(clusterctl compose port web 80)/hosts"`, console.AtOnce, 0, "localhost"},
		{"", "cd booth && clusterctl compose ps", console.AtOnce, 0, `\s10\.77\.0\.\d+:\d+->80/tcp\n`},
		{"journal knows a project", "clusterctl journal booth", console.AtOnce, 4, "compose -p booth logs"},
		{"", "clusterctl compose -p booth down", console.AtOnce, 0, ""},
	})
}
