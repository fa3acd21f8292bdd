package releases

import (
	"strings"
	"sync"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/console"
	"github.com/clusterd/clusterd/functional/lab"
)

// watchedKindFiles has a container that runs a command 3 s after its start. No regular check can make it
// unhealthy within its watch.
const watchedKindFiles = `
-- template --
[Container]
Image=busybox
Exec=sh -c "touch /tmp/ok; sleep 3; DOES; exec sleep infinity"
HealthCmd=ls /tmp/ok
HealthInterval=10s
HealthRetries=2
StopSignal=SIGKILL
-- member/group.pod --
[Pod]
-- reloads.container --
[Container]
Image=busybox
Exec=sleep infinity
Secret=word
ReloadCmd=true
HealthCmd=grep good /run/secrets/word
HealthInterval=10s
HealthRetries=2
StopSignal=SIGKILL
-- everywhere.service --
[Service]
ExecStart=/bin/sleep infinity
Restart=always
[X-Cluster]
Global=yes
-- deaf.service --
[Service]
ExecStart=/bin/sleep infinity
[X-Cluster]
Route=deaf.example.test
RoutePort=8080
-- late.service --
[Service]
ExecStart=/bin/sh -c "test -e /run/repaired && exec sleep infinity"
Restart=always
RestartSec=8
-- functions --
write() { mkdir -p $1; { sed "s|DOES|$2|" template; printf "$3\n"; } >$1/$1.container; } # NAME DOES LINES
deploy() { write "$@" && clusterctl apply -y --timeout 2m $1; }
on() { clusterctl lab shell $1 -- "${@:2}"; }
`

func TestAllKindsOfContainersAreWatched(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "kinds", Machines: 2})
	var kinds sync.WaitGroup
	defer kinds.Wait()
	for name, lines := range map[string]string{
		"member":   "Pod=group.pod",
		"global":   `[X-Cluster]\nGlobal=yes`,
		"notifies": "Notify=healthy",
		"killed":   "HealthOnFailure=kill",
		"startup":  "HealthStartupCmd=true",
	} {
		fill := strings.NewReplacer("NAME", name, "LINES", "'"+lines+"'").Replace
		kinds.Go(func() {
			console.Run(c, watchedKindFiles, []console.Step{
				{name + ": a good start", fill("deploy NAME 'echo 1' LINES"), console.AtOnce, 0, ""},
				{name + ": a bad update", fill("deploy NAME 'rm /tmp/ok' LINES"), console.AtOnce, 9, ""},
				{name + ": a good update", fill("deploy NAME 'echo 2' LINES"), console.AtOnce, 0, ""},
			})
		})
	}
	console.Run(c, watchedKindFiles, []console.Step{
		{"", "echo good | clusterctl secret set word && clusterctl apply -y reloads.container", console.AtOnce, 0, ""},
		{"a reload with a bad secret", "echo bad | clusterctl secret set word", console.AtOnce, 9, "revision .*was rolled back"},
		{"", "clusterctl wait --for=healthy --timeout 1m reloads", console.AtOnce, 0, ""},
		{"and with a good one", "echo good too | clusterctl secret set word", console.AtOnce, 0, ""},
	})
}

func TestWatchesRaiseNoFalseAlarm(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "noalarm", Machines: 2})
	var stories sync.WaitGroup
	defer stories.Wait()
	tell := func(rows []console.Step) { stories.Go(func() { console.Run(c, watchedKindFiles, rows) }) }
	tell([]console.Step{
		{"a check that only runs by hand", "write manual true HealthInterval=disable", console.AtOnce, 0, ""},
		{"", "clusterctl apply -y --timeout 40s manual/manual.container", console.AtOnce, 0, ""},
		{"and in a release", "write byhand true HealthInterval=disable", console.AtOnce, 0, ""},
		{"", "clusterctl apply -y --timeout 40s byhand", console.AtOnce, 0, ""},
		{"", "write byhand date HealthInterval=disable && clusterctl apply -y --timeout 1m byhand", console.AtOnce, 0, ""},
		{"", "! clusterctl list-units -o json manual byhand | grep starting", console.AtOnce, 0, ""},
		{"a port may still open", "clusterctl start deaf.service", console.AtOnce, 0, ""},
		{"", "clusterctl apply -y deaf.service", console.AtOnce, 0, "warning: deaf.service runs on .* no requests"},
	})
	tell([]console.Step{
		{"one copy has crashed earlier, and the other is down", "clusterctl start everywhere.service", console.AtOnce, 0, ""},
		{"", "on m1 systemctl kill -s KILL everywhere && on m2 systemctl stop everywhere", console.AtOnce, 0, ""},
		{"", "clusterctl list-units -o json everywhere", cluster.Soon, 0, `"restarts": ?1`},
		{"", "clusterctl list-units everywhere", cluster.Soon, 0, "running.*dead|dead.*running"},
		{"", "clusterctl apply -y everywhere.service", console.AtOnce, 0, ""},
	})
	tell([]console.Step{
		{"the cause of a crash loop is repaired", "clusterctl start --no-block late.service", console.AtOnce, 0, ""},
		{"", "clusterctl show -p NRestarts --value late", cluster.Failover, 0, "[1-9]"},
		{"", "on m1 touch /run/repaired && on m2 touch /run/repaired && clusterctl apply -y late.service", console.AtOnce, 0, ""},
	})
	tell([]console.Step{
		{"", `deploy known 'echo 1' '[X-Cluster]\nUpdateSettle=30s'`, console.AtOnce, 0, ""},
		{"the keeper restarts", "sed -i 's/echo 1/echo 2/' known/* && clusterctl apply -y --no-block known", console.AtOnce, 0, ""},
		{"", "clusterctl list-units -o json known", cluster.Soon, 0, `"watch": ?"open"`},
		{"", "for m in m1 m2; do on $m systemctl kill -s KILL nsrun-health; done; clusterctl apply -y known", console.AtOnce, 0, ""},
		{"a settled version gets no second trial", "clusterctl rollback --timeout 25s known", console.AtOnce, 0, `\+.*echo 1`},
	})
}
