package releases

import (
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/console"
	"github.com/clusterd/clusterd/functional/lab"
)

// The jobs of these tests log the begin and the end of each run, and go on while the file hold exists.
// They are due every two seconds, so one run follows the other without a pause.
const composeRunFiles = `
-- compose.yaml --
name: shop
x-service: &service
  image: busybox
  init: true
  volumes: ["db:/d"]
services:
  db: {<<: *service, restart: always, command: sleep infinity}
  bill:
    <<: *service
    profiles: [bill]
    hostname: v${V:-1} # a new text; in the command, the value is a secret
    command: >-
      sh -c 'echo begin ${V:-1}$$KEY >>/d/log; sleep 2;
      while test -e /d/hold; do sleep 0.2; done; echo end ${V:-1}$$KEY >>/d/log'
    environment: {KEY: "${KEY:-a}"}
    x-cluster: {OnCalendar: "${AT:-*:*:0/2}"}
  seed: {<<: *service, command: "sh -c 'echo seed${S:-} >>/d/starts; sync'"}
  worker:
    <<: *service
    command: sh -c 'trap "exit 0" TERM; echo worker >>/d/starts; sync; sleep infinity & wait'
volumes: {db: {}}
-- functions --
in_db() { clusterctl exec shop-db -- "$@"; }
log() { echo $(in_db cat /d/log); }
starts() { echo $(in_db sort /d/starts); }
hold() { in_db touch /d/hold; }
resume() { in_db rm /d/hold; }
up() { V=$1 clusterctl compose --profile bill up -d $2; }
ago() { date -u -d "-$1 seconds" '+%T UTC'; }
`

// TestDeploymentSparesARun deploys, rolls back and removes a scheduled job of a compose file while it runs.
func TestDeploymentSparesARun(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "spare", Machines: 1}))
	const waits = "waits until the run of shop-bill.service has ended"
	console.Run(c, composeRunFiles, []console.Step{
		{"a run is under way", "clusterctl compose up -d && hold && up 1", console.AtOnce, 0, ""},
		{"", "log", cluster.Soon, 0, "begin 1a\n$"},
		{"a deployment lets it go on", "up 2", console.AtOnce, 0, ""},
		{"", "clusterctl status shop-bill.service; true", cluster.Soon, 0, waits},
		{"that is no problem", "clusterctl status", cluster.Soon, 0, ""},
		{"so does a second one, and a rollback", "up 3 && clusterctl rollback --set shop && log", console.AtOnce, 0, "begin 1a\n$"},
		{"the next run has the new version", "resume", console.AtOnce, 0, ""},
		{"", "log", cluster.Soon, 0, "begin 1a end 1a begin 2a end 2a"},

		{"a run hangs", "hold && sleep 5 && in_db sh -c ': >/d/log' && up 4", console.AtOnce, 0, ""},
		{"", "clusterctl status shop-bill.service; true", cluster.Soon, 0, waits},
		{"the flag replaces it", "up 4 --interrupt", console.AtOnce, 0, ""},
		{"", "log", cluster.Soon, 0, "begin 4a\n$"},
		{"also with the change itself", "up 5 --interrupt", console.AtOnce, 0, ""},
		{"", "log", cluster.Soon, 0, "begin 4a begin 5a\n$"},
		{"also if only a secret is new", "KEY=b up 5 --interrupt", console.AtOnce, 0, ""},
		{"", "log", cluster.Soon, 0, "begin 5a begin 5b\n$"},
		{"and so does a stop", "up 6 && sleep 1 && clusterctl stop shop-bill.service", console.AtOnce, 0, ""},
		{"", "log", cluster.Soon, 0, "begin 5b begin 6a\n$"},

		{"a new schedule cuts no run", "AT=yearly up 6 && resume", console.AtOnce, 0, ""},
		{"", "log", cluster.Soon, 0, "begin 5b begin 6a end 6a\n$"},
		{"a time since the last run causes none", `sleep 3; AT="$(ago 2)" up 6 && sleep 4 && log`, console.AtOnce, 0,
			"begin 5b begin 6a end 6a\n$"},
		{"nor does a deployment after a run by hand",
			"clusterctl start shop-bill.service && AT=yearly up 7 && sleep 2 && log", console.AtOnce, 0, "end 6a begin 6a end 6a\n$"},

		{"a removal waits", "hold && up 8", console.AtOnce, 0, ""},
		{"", "log", cluster.Soon, 0, "begin 8a\n$"},
		{"", `sed -i '/^  bill:/,/OnCalendar/d' compose.yaml && clusterctl apply --yes --timeout 8s .`, console.AtOnce, 124,
			"leaves when the run of shop-bill.service has ended"},
		{"", "resume", console.AtOnce, 0, ""},
		{"", "clusterctl list-units | grep -c bill; log", cluster.Soon, 0, "0\n.*begin 8a end 8a\n$"},
	})
}

// TestFinishedComposeServiceStaysFinished has a service that exits with 0 by itself, and one that does so
// when it is stopped.
func TestFinishedComposeServiceStaysFinished(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "finished", Machines: 1}))
	console.Run(c, composeRunFiles, []console.Step{
		{"", "clusterctl compose up -d", console.AtOnce, 0, ""},
		{"", "clusterctl list-units shop-seed.service", cluster.Soon, 0, "finished"},
		{"a second deployment leaves it", "clusterctl compose up -d && starts", console.AtOnce, 0, "seed worker\n$"},
		{"a new version runs", "S=2 clusterctl compose up -d && starts", cluster.Soon, 0, "seed seed2 worker\n$"},
		{"a rollback runs none", "clusterctl rollback --set shop --unprotect=shop-seed-arg.S && sleep 3 && starts",
			console.AtOnce, 0, "seed seed2 worker\n$"},
		{"an operator can", "clusterctl start shop-seed.service; starts", console.AtOnce, 0, "seed seed seed2 worker\n$"},
		{"", "clusterctl list-units shop-seed.service", cluster.Soon, 0, "finished"},
	})
	startsAre := func(when, want string) {
		c.BecomeActive("shop-db.service", "shop-worker.service")
		c.Eventually(when+", only the worker starts again", cluster.Soon, func() (string, bool) {
			got := c.Try("exec", "shop-db", "--", "sh", "-c", "echo -n $(sort /d/starts)").Stdout
			return got, got == want
		})
	}
	c.RebootAndWait("m1")
	startsAre("after a reboot", "seed seed seed2 worker worker")
	c.Must("m1", "systemctl", "stop", "shop-worker.service")
	c.Must("m1", "sh", "-c", "sleep 2; sync")
	c.CutPower("m1")
	c.PowerOn("m1")
	startsAre("after a stop by hand and a power cut", "seed seed seed2 worker worker worker")
}

const unitRunFiles = `
-- jobs/bill.timer --
[Timer]
OnCalendar=*:*:0/2
AccuracySec=10ms
-- jobs/bill.service --
[Unit]
Requires=db.service
[Service]
ExecStart=/bin/sh /srv/work bill 1
-- jobs/db.service --
[Service]
Environment=V=1
ExecStart=/bin/sleep infinity
-- once.service --
[Service]
Type=oneshot
LoadCredential=token
ExecStart=/bin/sh /srv/work once 1
-- work --
echo begin $2 >>/srv/$1
sleep 2
while test -e /srv/hold; do sleep 0.2; done
echo end $2 >>/srv/$1
-- functions --
on() { clusterctl lab shell m1 -- "$@"; }
log() { echo $(on cat /srv/$1); }
hold() { on sh -c 'touch /srv/hold; : >/srv/once'; }
resume() { on rm /srv/hold; }
`

// TestChangesSpareRunsOfUnitFiles has a timer's service that is no oneshot, and a job that an operator starts.
func TestChangesSpareRunsOfUnitFiles(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "unitruns", Machines: 1}))
	console.Run(c, unitRunFiles, []console.Step{
		{"", "on sh -c 'cat >/srv/work' <work && hold && clusterctl apply --yes ./jobs", console.AtOnce, 0, ""},
		{"", "log bill", cluster.Soon, 0, "begin 1\n$"},
		{"a change of the job, and of a unit that it requires, waits",
			"sed -i 's/1$/2/' jobs/*.service && clusterctl apply --yes --timeout 5s ./jobs", console.AtOnce, 124,
			"db.service.*waits until the run of bill.service has ended"},
		{"", "resume", console.AtOnce, 0, ""},
		{"", "log bill; on systemctl show -P Environment db", cluster.Soon, 0, "begin 1 end 1 begin 2 end 2.*V=2"},

		{"", "hold; echo a | clusterctl secret set token && clusterctl start --no-block once.service", console.AtOnce, 0, ""},
		{"", "log once", cluster.Soon, 0, "begin 1\n$"},
		{"a secret causes no further run", "echo b | clusterctl secret set --no-block token && sleep 3 && resume",
			console.AtOnce, 0, ""},
		{"", "clusterctl list-units once.service; log once", cluster.Soon, 0, "finished.*begin 1 end 1\n$"},
		{"", "hold; clusterctl start --no-block once.service", console.AtOnce, 0, ""},
		{"", "log once", cluster.Soon, 0, "begin 1\n$"},
		{"a new text runs after the old one",
			"sed -i 's/1$/2/' once.service && clusterctl start --replace --no-block once.service && sleep 3 && resume",
			console.AtOnce, 0, ""},
		{"", "clusterctl list-units once.service; log once", cluster.Soon, 0, "finished.*begin 1 end 1 begin 2 end 2\n$"},
	})
}
