package units

import (
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/console"
)

// What the table below is typed with.
const conventionFiles = `
-- week-web@.service --
[Service]
ExecStart=/bin/sh -c 'echo web %i speaks; exec sleep infinity'
[X-Cluster]
UpdateSettle=1
-- week-db.service --
[Unit]
Description=Database
[Service]
` + begunFirst + `ExecStart=/bin/sh -c 'echo db speaks; exec sleep infinity'
[X-Cluster]
UpdateSettle=1
-- week-slow.service --
[Service]
ExecStartPre=/bin/sh -c 'sleep 1.5; while [ -e /run/week-held ]; do sleep 0.1; done'
ExecStart=/bin/sleep infinity
-- week-ends.service --
[Service]
` + begunFirst + `ExecStart=/bin/sh -c 'echo no such disk; exit 3'
-- week-nowhere.service --
[Service]
ExecStart=/bin/sleep infinity
[X-Cluster]
MachineMetadata=disk=tape
-- week-box.container --
[Container]
Image=busybox
Exec=httpd -f -p 80 -h /etc
-- week-typo.service --
[Service]
ExceStart=/bin/sleep infinity
-- dir/week-a.service --
[Service]
ExecStart=/bin/sleep infinity
-- dir/week-b.service --
[Service]
ExecStart=/bin/sleep infinity
`

// TestCommandLineConventions has the 25 things that people expect of a command line.
func TestCommandLineConventions(t *testing.T) {
	c := cluster.Borrow(t)
	defer func() { console.Shell(c, "", "clusterctl destroy 'week-*'") }()
	console.Run(c, conventionFiles, []console.Step{
		{"5 start waits", "clusterctl start week-slow.service && clusterctl is-active week-slow", console.AtOnce, 0, "launched.*active"},
		{"", "clusterctl exec week-slow touch /run/week-held; clusterctl stop week-slow; clusterctl start --no-block week-slow; clusterctl is-active week-slow", console.AtOnce, 3, "activating|inactive"},
		{"", "clusterctl shell $(clusterctl list-units --no-legend --fields hostname week-slow) rm /run/week-held", console.AtOnce, 0, ""},
		{"", "clusterctl wait --for=active --timeout 20s week-slow && clusterctl is-active week-slow", cluster.Soon, 0, "active"},
		{"", "clusterctl submit week-web@.service week-db.service && clusterctl start week-db week-web@{1,2,3}", console.AtOnce, 0, "(launched.*){4}"},

		{"1 systemctl's verbs and flags; see also TestNoLoginIsNeeded", "clusterctl list-units --type=service --state=running -a 'week-w*'", console.AtOnce, 0, "(week-web@.*){3}"},

		{"2 completion knows what there is; BenchmarkAnswers says how fast", "clusterctl __complete status week-d", cluster.Soon, 0, "week-db\tactive on m"},
		{"", "clusterctl __complete shell ''", cluster.Soon, 0, "m1\talive"},
		{"", "for shell in bash zsh fish; do clusterctl completion $shell | grep -c __complete; done", console.AtOnce, 0, `^([1-9]\d*\n){3}$`},

		{"3 forms of output", "clusterctl list-units -o json week-db 2>/dev/null | python3 -c 'import json, sys; print(json.load(sys.stdin)[0][\"name\"])'", console.AtOnce, 0, "^week-db.service\n$"},
		{"", "clusterctl list-units -o yaml week-db", console.AtOnce, 0, "name: week-db.service"},
		{"", "clusterctl list-units -o wide week-db", console.AtOnce, 0, "HOSTNAME.*week-db"},
		{"", "clusterctl list-units -o name 'week-w*' 2>/dev/null", console.AtOnce, 0, "^(week-web@[123].service\n){3}$"},
		{"", "clusterctl list-machines -o jsonpath='{[*].hostname}'", console.AtOnce, 0, "m1"},
		{"", "clusterctl list-units -o template='{{range .}}{{.name}} is {{.target}}{{end}}' week-db 2>/dev/null", console.AtOnce, 0, "^week-db.service is launched\n$"},

		{"4 lists that follow", "clusterctl start week-web@3 >/dev/null; (sleep 1; clusterctl stop week-web@3 >/dev/null) & timeout 20 clusterctl list-units --watch week-web@3 | grep -m1 inactive", cluster.Soon, 0, "inactive *dead"},
		{"", "clusterctl start week-web@3", console.AtOnce, 0, "launched"},

		{"6 exit codes", "clusterctl list-units --nosuch", console.AtOnce, 2, "unknown flag"},
		{"", "clusterctl submit week-nowhere.service; clusterctl is-active week-nowhere", console.AtOnce, 3, "inactive"},
		{"", "clusterctl status week-nobody", console.AtOnce, 4, "not in the cluster store"},
		{"", "clusterctl --endpoint https://10.77.0.11:7421 list-units", console.AtOnce, 5, "no client certificate; give one"},
		{"", "clusterctl start week-nowhere", console.AtOnce, 6, "lacks disk=tape"},
		{"", "clusterctl --endpoint unix://$PWD/none list-units", console.AtOnce, 7, "is clusterd running"},
		{"", "clusterctl wait --for=active --timeout 200ms week-nowhere", console.AtOnce, 124, "week-nowhere"},
		{"", "timeout --preserve-status -s INT 1 clusterctl wait --for=gone week-db", cluster.Soon, 130, "interrupted"},
		{"", "for i in {1..5}; do clusterctl start week-ends.service >/dev/null 2>&1; echo $?; clusterctl destroy week-ends >/dev/null 2>&1; done", cluster.Soon, 0, "^(1\n){5}$"},

		{"7 errors say why and what to do", "clusterctl destroy week-ends >/dev/null 2>&1; clusterctl start week-ends.service", cluster.Soon, 1, "see clusterctl journal week-ends.service.*no such disk"},
		{"", "clusterctl destroy week-nobody", console.AtOnce, 4, "not in the cluster store; clusterctl list-unit-files"},
		{"", "script -qec 'clusterctl start week-nobody' /dev/null; clusterctl errors no-such-unit", console.AtOnce, 0, `clusterctl \(no-such-unit\): .*no-such-unit, exit code 4: .*list-unit-files`},
		{"", "clusterctl shell m1 -- curl -s --unix-socket /run/clusterd/clusterd.sock http://c/clusterd/v1/units/week-nobody.service", console.AtOnce, 0, `"id":"no-such-unit"`},

		{"8 explain", "clusterctl explain week-nowhere", console.AtOnce, 6, "lacks disk=tape.*set disk=tape in the metadata of m"},
		{"", "clusterctl explain --all week-nowhere", console.AtOnce, 6, "(m[123] +metadata +lacks disk=tape.*){3}"},

		{"9 never silent", "clusterctl list-units week-nowhere", cluster.Soon, 0, "lacks disk=tape"},
		{"", "timeout --preserve-status -s INT 2 clusterctl restart week-slow 2>&1 | head; clusterctl wait week-slow --timeout 20s", cluster.Soon, 0, ""},

		{"10 plan, diff, dry runs", "clusterctl destroy --dry-run week-db", console.AtOnce, 0, "week-db"},
		{"", "sed -i 's/db speaks/db says more/' week-db.service; clusterctl submit week-db.service", console.AtOnce, 1, `-ExecStart=.*speaks.*\+ExecStart=.*says more`},
		{"", "clusterctl submit --replace --dry-run week-db.service; clusterctl cat week-db", console.AtOnce, 0, "restart.*db speaks"},
		{"", "clusterctl apply --dry-run dir", console.AtOnce, 8, "week-a.*week-b"},
		{"", "r=$(clusterctl list-units -o jsonpath='{[0].revision}' week-slow 2>/dev/null) && clusterctl restart --no-block --if-revision $r week-slow && clusterctl stop --if-revision $r week-slow", console.AtOnce, 1, "Triggered.*it has changed after revision"},

		{"11 colour on terminals only", "script -qc 'clusterctl status week-db' /dev/null", console.AtOnce, 0, "\x1b\\[[0-9;]+m●"},
		{"", "NO_COLOR=1 script -qc 'clusterctl status week-db' /dev/null | grep -c $'\\x1b'", console.AtOnce, 1, "^0"},
		{"", "clusterctl status week-db 2>&1 | grep -c $'\\x1b'", console.AtOnce, 1, "^0"},

		{"12 images are pulled before a unit is stopped", "clusterctl start week-box.container && sed -i s/busybox/nosuch/ week-box.container && clusterctl start --replace week-box.container", console.AtOnce, 9, "nosuch"},
		{"", "clusterctl exec week-box echo still here", console.AtOnce, 0, "still here"},

		{"13 top", "clusterctl top --once 'week-*'", console.AtOnce, 0, "CPU.*MEMORY.*week-db"},

		{"14 journals in one stream", "timeout 20 clusterctl journal -f 'week-web@*' | grep -m3 speaks", cluster.Soon, 0, "web . speaks.*web . speaks.*web . speaks"},

		{"15 status", "clusterctl status week-db", cluster.Soon, 0, "Active: active.*Machine: m.*Version: 1.*db speaks.*Events:.*placed on m"},
		{"", "clusterctl status week-ends", cluster.Soon, 3, "no such disk.*next: clusterctl "},

		{"16 exec, shell, cp, port-forward", "clusterctl exec week-db sh -c 'echo in >/tmp/week-in; exit 7'", console.AtOnce, 7, ""},
		{"", "clusterctl cp week-db:/tmp/week-in . && cat week-in && clusterctl exec week-db rm /tmp/week-in", console.AtOnce, 0, "in\n"},
		{"", "clusterctl shell m2 hostname", console.AtOnce, 0, "m2\n"},
		{"", "clusterctl port-forward week-box 18080:80 & sleep 1; curl -s localhost:18080/hostname localhost:18080/hosts; kill $!", cluster.Soon, 0, "leads to port 80.*127.0.0.1"},

		{"17 history, the way back, and who it was", "clusterctl start --replace -m 'more words' week-db.service && clusterctl history week-db", console.AtOnce, 0, "more words"},
		{"", "clusterctl diff week-db@1 week-db@2", console.AtOnce, 0, "db speaks.*db says more"},
		{"", "clusterctl rollback week-db && clusterctl cat week-db", console.AtOnce, 0, "db speaks"},
		{"", "clusterctl events week-db", cluster.Soon, 0, "by root: more words"},

		{"18 what is dangerous is asked about", "script -qec \"clusterctl destroy 'week-web@*'\" /dev/null <<<n", console.AtOnce, 1, `destroy \d units: week-web@.*\[y/N\]`},
		{"", "clusterctl is-active week-web@1", console.AtOnce, 0, "active"},

		{"19 short ids and host names", "id=$(clusterctl list-machines --no-legend --full --fields machine,hostname | grep m2 | cut -c1-6); clusterctl status $id", console.AtOnce, 0, "m2"},
		{"", "clusterctl status m2", console.AtOnce, 0, "m2 - alive"},

		{"20 it says which cluster is meant", "clusterctl list-machines", console.AtOnce, 0, "context: lab"},

		{"21 doctor", "clusterctl doctor --all m1", console.AtOnce, 0, "m1.*systemd"},

		{"22 examples and manuals", "clusterctl help start; clusterctl help troubleshooting", console.AtOnce, 0, "Examples:.*# Troubleshooting"},
		{"", "clusterctl pages . && man -l man/man1/clusterctl-start.1 2>/dev/null || ls man/man1", console.AtOnce, 0, "clusterctl-start"},

		{"23 did you mean", "clusterctl status week-bd", console.AtOnce, 4, "did you mean week-db"},
		{"", "clusterctl stauts week-db", console.AtOnce, 2, "did you mean status"},
		{"", "clusterctl submit week-typo.service", console.AtOnce, 2, "ExceStart=; write ExecStart="},

		{"24 standard input, directories, twice the same", "clusterctl cat week-slow | clusterctl submit --name week-copy.service -", console.AtOnce, 0, "week-copy.service"},
		{"", "clusterctl apply --yes dir && clusterctl apply --yes dir", console.AtOnce, 0, "week-a.*week-b"},
		{"", "clusterctl apply --dry-run dir", console.AtOnce, 0, ""},

		{"25 made for scripts; BenchmarkAnswers says how fast", "clusterctl list-units --no-legend --fields unit,active week-db 2>/dev/null", console.AtOnce, 0, "^week-db.service  active\n$"},
	})
}
