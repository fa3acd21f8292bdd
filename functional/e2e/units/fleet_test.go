package units

import (
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/console"
	"github.com/clusterd/clusterd/functional/harness/controlplane"
	"github.com/clusterd/clusterd/functional/lab"
)

// What the tables below are typed with.
const fleetFiles = `
-- functions --
# wish NAME WISH... writes a unit of that name with wishes; on NAME says where it is.
wish() { printf '[Service]\nExecStart=/bin/sleep infinity\n[X-Fleet]\n' >fleet-$1.service; printf '%s\n' "${@:2}" >>fleet-$1.service; }
on() { clusterctl list-units --no-legend --fields hostname fleet-$1 2>/dev/null; }
# stops NAME stops it, and fails if systemd ran out of patience with it or it had to be killed.
stops() {
  clusterctl stop fleet-$1 && clusterctl shell $(on $1) -- journalctl --sync && clusterctl journal fleet-$1 >said &&
    grep -q Stopped said && ! grep -E 'timed out|KILL' said
}
-- fleet-hello.service --
# a comment
[Unit]
Description=Hello

[Service]
ExecStart=/bin/sh -c 'echo hello from it; \
  exec sleep infinity'
-- fleet-job@.service --
[Service]
ExecStart=/bin/sh -c 'echo job %i; exec sleep infinity'
-- fleet-once.service --
[Service]
Type=oneshot
ExecStart=/bin/sleep 1
-- fleet-slow.service --
[Service]
ExecStartPre=/bin/sleep 1
ExecStart=/bin/sleep infinity
-- fleet-bad.service --
[Service]
ExecStart=/bin/false
# On a busy machine, even false can outlive the moment for which start watches it.
ExecStartPost=/bin/sh -c 'while kill -0 $$MAINPID; do sleep 0.1; done'
-- fleet-nowhere.service --
[Service]
ExecStart=/bin/sleep infinity
[X-Fleet]
MachineMetadata=region=moon
-- fleet-global.service --
[Service]
ExecStart=/bin/sh -c 'echo global speaks; exec sleep infinity'
[X-Fleet]
Global=true
UpdateSettle=1
-- fleet-last.service --
[Service]
ExecStart=/bin/sleep infinity
ExecStop=/bin/sh -c 'sleep 0.3; echo its last words'
ExecStopPost=/bin/sh -c 'date +%%s%%N >/run/fleet-ended'
[X-Fleet]
UpdateSettle=1
-- docker.service --
[Service]
TimeoutStartSec=0
ExecStartPre=-/usr/bin/docker kill fleet1
ExecStartPre=-/usr/bin/docker rm fleet1
ExecStartPre=/usr/bin/docker pull busybox
ExecStart=/usr/bin/docker run --name fleet1 busybox /bin/sh -c "while true; do echo Hello World; sleep 1; done"
ExecStop=/usr/bin/docker stop fleet1
-- unnamed.service --
[Service]
ExecStart=/usr/bin/docker run busybox sh -c "while :; do date; sleep 1; done"
-- detached.service --
[Service]
ExecStart=/usr/bin/docker run -d --name fleet2 busybox sleep 60
-- old.json --
{"units":[{"name":"fleet-taken.service","desiredState":"launched","options":[{"section":"Service","name":"ExecStart","value":"/bin/sleep infinity"}]}]}
`

// TestFleet has what people were used to from fleet: 86 behaviours, as fleet had them or
// better. Some are at greater length in tests of their own.
func TestFleet(t *testing.T) {
	c := cluster.Borrow(t)
	defer func() { console.Shell(c, "", "clusterctl destroy 'fleet-*'") }()
	for _, part := range []struct {
		name string
		rows []console.Step
	}{
		{"Client", fleetClient()}, {"Verbs", fleetVerbs()}, {"Templates", fleetTemplates()}, {"Places", fleetPlaces()},
		{"Interfaces", fleetInterfaces()}, {"Containers", fleetContainers()},
	} {
		t.Run(part.name, func(t *testing.T) { console.Run(cluster.New(t, c.Lab), fleetFiles, part.rows) })
	}
}

func fleetClient() []console.Step {
	return []console.Step{
		{"no arguments, help, -h, --help", "clusterctl && clusterctl help && clusterctl -h && clusterctl --help", console.AtOnce, 0, "(Usage:.*){4}"},
		{"version, --version", "clusterctl version && clusterctl --version", console.AtOnce, 0, `^(clusterctl \S+\n){2}$`},
		{"an unknown command or flag", "clusterctl frobnicate", console.AtOnce, 2, "no command"},
		{"", "clusterctl list-units --unknown", console.AtOnce, 2, "unknown flag"},
		{"the beginning of a command", "clusterctl list-m", console.AtOnce, 2, "did you mean list-machines"},
		{"the endpoint from the environment alone", "CLUSTERD_LAB= CLUSTERCTL_ENDPOINT=unix://$SOCKET clusterctl list-machines", console.AtOnce, 0, "^MACHINE"},
		{"a lab that is named, where a cluster runs or is configured", "clusterctl lab shell m1 -- env CLUSTERD_LAB=none clusterctl list-machines", console.AtOnce, 7, "no machine of lab none"},
		{"", `mkdir -p clusterctl; printf '[Cluster]\nEndpoint=unix://%s/none\n' $PWD >clusterctl/config; XDG_CONFIG_HOME=$PWD clusterctl list-machines`, console.AtOnce, 0, "context: lab.*MACHINE"},
		{"an endpoint that is one slash short", "CLUSTERCTL_ENDPOINT=unix:/$SOCKET clusterctl list-machines", console.AtOnce, 2, "want unix:///path"},
		{"from outside, with a certificate", "clusterctl lab shell m1 -- sh -c 'cd /root && rm -f ada* && clusterd operator ada --role admin && clusterctl --endpoint https://10.77.0.12:7421 --cert ada.crt --key ada.key --ca ada-ca.crt list-machines'", console.AtOnce, 0, "MACHINE.*10.77.0.12"},
		{"ssh MACHINE, ssh UNIT", "clusterctl shell m3 hostname", console.AtOnce, 0, "m3"},
		{"", "clusterctl start fleet-hello.service && clusterctl exec fleet-hello id -u", console.AtOnce, 0, "launched.*0\n"},
		{"", "clusterctl ssh m1", console.AtOnce, 2, "on a machine: clusterctl shell"},
		{"--debug: each request", "clusterctl --debug list-units", console.AtOnce, 0, "GET unix://.*/units answered"},
		{"waiting or not", "clusterctl restart --no-block fleet-hello && clusterctl restart --timeout 20s fleet-hello", cluster.Soon, 0, "Triggered.*launched"},
		{"a name without a suffix is a service", "clusterctl cat fleet-hello", console.AtOnce, 0, "Description=Hello"},
		{"patterns", "clusterctl status 'fleet-h*'", console.AtOnce, 0, "fleet-hello.service"},
		{"--fields, --full, --no-legend", "clusterctl list-units --full --no-legend --fields machine,unit fleet-hello", console.AtOnce, 0, `\n[0-9a-f]{32}\S* +fleet-hello.service\n$`},
		{"", "clusterctl list-units --fields wrong", console.AtOnce, 2, "no column"},
	}
}

func fleetVerbs() []console.Step {
	return []console.Step{
		{"submit", "clusterctl submit fleet-hello.service fleet-once.service", console.AtOnce, 0, ""},
		{"an edited file", "sed -i s/Hello/Hi/ fleet-hello.service; clusterctl start fleet-hello.service", console.AtOnce, 1, `-Description=Hello\n.*\+Description=Hi`},
		{"cat: each byte", "sed -i s/Hi/Hello/ fleet-hello.service; clusterctl cat fleet-hello 2>/dev/null | cmp - fleet-hello.service", console.AtOnce, 0, "^$"},
		{"load", "clusterctl submit fleet-job@.service && clusterctl load fleet-job@7 && clusterctl list-units fleet-job@7", console.AtOnce, 0, "loaded.*inactive +dead"},
		{"load of what is launched", "clusterctl start fleet-hello && clusterctl load fleet-hello", console.AtOnce, 0, "it is launched already; to stop it.*launched on"},
		{"start: listed at once", "clusterctl start fleet-job@7 && clusterctl list-units fleet-job@7", console.AtOnce, 0, "active +running"},
		{"start of a oneshot, and after a slow ExecStartPre=", "clusterctl start fleet-once.service fleet-slow.service && clusterctl is-active fleet-slow", console.AtOnce, 0, "active"},
		{"start of what fails", "clusterctl start fleet-bad.service", console.AtOnce, 1, "(exit status|exit-code) 1.*Failed with result"},
		{"start of what has died", "clusterctl exec fleet-hello true; clusterctl kill -s KILL fleet-hello; clusterctl wait --for=failed --timeout 20s fleet-hello && clusterctl start fleet-hello && clusterctl is-active fleet-hello", cluster.Soon, 0, "launched.*active"},
		{"start of what fits nowhere", "timeout 60 clusterctl start fleet-nowhere.service", console.AtOnce, 6, "lacks region=moon.*m[123]"},
		{"stop: it stays loaded", "clusterctl stop fleet-hello && clusterctl list-units --fields load,active,sub fleet-hello", console.AtOnce, 0, "loaded +inactive +dead"},
		{"stop of what is inactive", "clusterctl submit fleet-job@8 && clusterctl stop fleet-job@8 fleet-job@7 && clusterctl is-active fleet-job@7", console.AtOnce, 3, "fleet-job@8.service inactive.*inactive"},
		{"unload: off the machine", "clusterctl unload fleet-job@7 && clusterctl list-units fleet-job@7 2>/dev/null | wc -l", console.AtOnce, 0, "\n[01]\n"},
		{"destroy waits for ExecStop= to end", "clusterctl start fleet-last.service && m=$(on last) && clusterctl destroy fleet-last && clusterctl shell $m -- test -e /run/fleet-ended", console.AtOnce, 0, ""},
		{"", "clusterctl journal fleet-last", cluster.Soon, 0, "its last words"},
		{"restart: a new process", "clusterctl start fleet-hello; a=$(clusterctl show -p MainPID fleet-hello); clusterctl restart fleet-hello; [ $a != $(clusterctl show -p MainPID fleet-hello) ]", console.AtOnce, 0, ""},
		{"restart by pattern of what was stopped", "clusterctl start fleet-job@1; clusterctl load fleet-job@2; clusterctl restart 'fleet-job@*'; clusterctl is-active fleet-job@2", console.AtOnce, 3, "fleet-job@2.service is not launched, and stays so"},
		{"unknown units among known ones", "for verb in start stop load unload destroy restart status cat; do clusterctl $verb fleet-hello fleet-nobody >/dev/null 2>&1; echo $?; done; clusterctl is-active fleet-hello", console.AtOnce, 0, "^(4\n){8}.*active"},
		{"status", "clusterctl status fleet-hello", console.AtOnce, 0, "Loaded: loaded.*Active: active"},
		{"", "clusterctl status fleet-job@2", console.AtOnce, 3, "Active: inactive"},
		{"journal: a program may speak before systemd says that it has started it", "clusterctl journal --lines 2 --output cat fleet-hello 2>/dev/null | sort", cluster.Soon, 0, "^(Started [^\n]*\nhello from it|hello from it\nStarted [^\n]*)\n$"},
		{"", "timeout 20 clusterctl journal --follow fleet-hello | grep -m1 hello", cluster.Soon, 0, "hello"},
		{"status, restart, journal of a global unit", "clusterctl start fleet-global.service && clusterctl restart fleet-global && clusterctl status fleet-global", console.AtOnce, 0, "(Active: active.*){3}"},
		{"", "clusterctl journal --machine m2 fleet-global", cluster.Soon, 0, " m2 .*global speaks"},
		{"--replace: on the same machine, the old one ends first", `clusterctl start fleet-last.service && clusterctl list-units --fields machine fleet-last >was
			sed -i 's|^ExecStart=|ExecStartPre=/bin/sh -c "test -s /run/fleet-ended"\nExecStart=|' fleet-last.service
			clusterctl start --replace fleet-last.service && clusterctl list-units --fields machine fleet-last | cmp - was`, console.AtOnce, 0, "launched"},
		{"--replace with another MachineID=", `read id name < <(clusterctl list-machines --full --no-legend --fields machine,hostname | grep -v " $(clusterctl list-units --no-legend --fields hostname fleet-hello)$")
			printf '[X-Fleet]\nMachineID=%s\n' $id >>fleet-hello.service; clusterctl start --replace fleet-hello.service && clusterctl list-units --no-legend --fields hostname,sub fleet-hello | grep "^$name *running"`, console.AtOnce, 0, "running"},
	}
}

func fleetTemplates() []console.Step {
	return []console.Step{
		{"instances, in order", "clusterctl destroy 'fleet-job@*'; clusterctl submit fleet-job@.service fleet-job@{1..9} && clusterctl load fleet-job@{1..6} && clusterctl start fleet-job@{1..3} && clusterctl list-unit-files --no-legend --fields unit,state 'fleet-job@?.service'", console.AtOnce, 0,
			`(fleet-job@[1-3].service +launched\n){3}(fleet-job@[4-6].service +loaded\n){3}(fleet-job@[7-9].service +inactive\n){3}$`},
		{"", "clusterctl unload fleet-job@{1..6} && clusterctl list-units --no-legend 'fleet-job@*' 2>/dev/null | wc -l; clusterctl destroy fleet-job@{1..9} >/dev/null; clusterctl list-unit-files --no-legend 'fleet-job@?.service' 2>/dev/null | wc -l", console.AtOnce, 0, `0\n(context: lab\n)?0\n$`},
		{"an instance from a template on disk", "mkdir -p units; clusterctl destroy fleet-job@; cp fleet-job@.service units; clusterctl start units/fleet-job@7.service && clusterctl is-active fleet-job@7", console.AtOnce, 0, "launched.*active"},
		{"start of the template itself", "clusterctl start fleet-job@.service", console.AtOnce, 2, "name an instance, such as fleet-job@1"},
		{"a changed template and its instances", "sed -i 's/echo job/echo new job/' fleet-job@.service; clusterctl submit --replace fleet-job@.service", console.AtOnce, 0, ""},
	}
}

func fleetPlaces() []console.Step {
	return []console.Step{
		{"MachineID=: whole, its beginning, or a host name", `id=$(clusterctl list-machines --full --no-legend --fields machine,hostname | grep m2); id=${id%% *}
			for to in $id ${id:0:8} m2; do wish pin MachineID=$to; clusterctl start --replace fleet-pin.service >/dev/null 2>&1 && on pin; done`, console.AtOnce, 0, `(m2\s+){3}$`},
		{"MachineOf= before its target, and after it", "wish side MachineOf=fleet-main.service; clusterctl start fleet-side.service", console.AtOnce, 6, "fleet-main.service"},
		{"", "wish main; clusterctl start fleet-main.service && clusterctl wait --timeout 30s fleet-side && on main && on side", console.AtOnce, 0, `(m[123])\s+m[123]\s+$`},
		{"", "[ $(on main) = $(on side) ]", console.AtOnce, 0, ""},
		{"several MachineOf=, of units on two machines", "wish a MachineID=m1; wish b MachineID=m2; clusterctl start fleet-a.service fleet-b.service; wish c MachineOf=fleet-a.service MachineOf=fleet-b.service; clusterctl start fleet-c.service", console.AtOnce, 6, "fleet-[ab]"},
		{"two that are MachineOf= each other", "wish x MachineOf=fleet-y.service; wish y MachineOf=fleet-x.service; clusterctl start fleet-x.service fleet-y.service && [ $(on x) = $(on y) ]", console.AtOnce, 0, ""},
		{"MachineOf= a global unit", "clusterctl start fleet-global.service; wish beside MachineOf=fleet-global.service; clusterctl start fleet-beside.service", console.AtOnce, 0, "launched"},
		{"MachineMetadata=: OR within a key, AND between keys", `clusterctl machine set m1 region=us disk=ssd; clusterctl machine set m2 region=eu disk=ssd; clusterctl machine set m3 region=eu disk=hdd
			wish and MachineMetadata=region=eu MachineMetadata=disk=ssd; wish or 'MachineMetadata="region=us" "region=moon"'; clusterctl start fleet-and.service fleet-or.service && on and && on or`, console.AtOnce, 0, `m2\s+m1\s+$`},
		{"Global= with MachineMetadata=, that changes", "wish some Global=yes MachineMetadata=region=eu; clusterctl start fleet-some.service; on some", cluster.Soon, 0, `m2\s+m3\s+$|m3\s+m2\s+$`},
		{"", "clusterctl machine set m1 region=eu >/dev/null; on some | wc -l", cluster.Soon, 0, `3\n$`},
		{"", "clusterctl machine reset m1; clusterctl machine reset m2; clusterctl machine reset m3", console.AtOnce, 0, "m1 without disk, region"},
		{"MachineMetadata=hostname=%i", "wish at@ MachineMetadata=hostname=%i; clusterctl submit fleet-at@.service; clusterctl start fleet-at@m3 && on at@m3", console.AtOnce, 0, `m3\s+$`},
		{"Conflicts=: three of five run", "clusterctl destroy 'fleet-*' >/dev/null; wish alone@ 'Conflicts=fleet-alone@*.service'; clusterctl submit fleet-alone@.service; clusterctl start fleet-alone@{1..5}", console.AtOnce, 6, "runs the conflicting"},
		{"", "clusterctl list-units 'fleet-alone@*' | grep -c running; clusterctl list-units 'fleet-alone@*' | grep -c 'runs the conflicting'", console.AtOnce, 0, `3\n.*2\n$`},
		{"the blocker goes", "one=$(clusterctl list-units --state running --no-legend --fields unit 'fleet-alone@*' 2>/dev/null | head -1); clusterctl destroy $one", console.AtOnce, 0, "Destroyed"},
		{"", "clusterctl list-units 'fleet-alone@*' | grep -c running", cluster.Soon, 0, `3\n$`},
		{"Global= with Conflicts=: where the other isn't", "clusterctl destroy 'fleet-*' >/dev/null; wish a MachineID=m1; clusterctl start fleet-a.service; wish most Global=yes Conflicts=fleet-a.service; clusterctl start fleet-most.service; on most", cluster.Soon, 0, `(m[23]\s+){2}$`},
		{"two globals in conflict: the first stays", "wish g1 Global=yes; clusterctl start fleet-g1.service; wish g2 Global=yes Conflicts=fleet-g1.service; clusterctl start fleet-g2.service", console.AtOnce, 6, "runs the conflicting fleet-g1"},
		{"", "clusterctl destroy fleet-g1 >/dev/null 2>&1; on g2 | wc -l; clusterctl is-active fleet-g2", cluster.Soon, 0, `3\n.*active`},
		{"Replaces=, and two that replace each other", "wish old; clusterctl start fleet-old.service; on old >was; wish new Replaces=fleet-old.service; clusterctl start fleet-new.service; [ $(on new) = $(cat was) ]", console.AtOnce, 0, ""},
		{"", "[ $(on old) != $(cat was) ] && clusterctl is-active fleet-old", cluster.Soon, 0, ""},
		{"", "wish r Replaces=fleet-s.service; wish s Replaces=fleet-r.service; clusterctl start fleet-r.service fleet-s.service && clusterctl is-active fleet-r fleet-s", console.AtOnce, 0, `active\nactive\n$`},
		{"the old names", "wish ancient X-ConditionMachineID=m1; wish antique X-ConditionMachineMetadata=hostname=m1 X-Conflicts=fleet-z.service; clusterctl start fleet-ancient.service fleet-antique.service && on ancient && on antique", console.AtOnce, 0, `m1\s+m1\s+$`},
		{"%n %N %p %i", "wish spec@ MachineMetadata=hostname=%i Conflicts=%p@no.service; clusterctl submit fleet-spec@.service; clusterctl start fleet-spec@m2 && on spec@m2; wish host MachineID=%H; clusterctl submit fleet-host.service", console.AtOnce, 2, `m2\s.*%H`},
		{"what makes no sense together", `for with in MachineID=m1 MachineOf=fleet-a.service Replaces=fleet-a.service; do wish odd Global=yes $with; clusterctl submit fleet-odd.service 2>&1 | grep -c 'Global=.*:[0-9]\|:[0-9].*Global='; done`, console.AtOnce, 0, `^(1\n){3}$`},
		{"a constraint is not dropped", "wish odd MachineMetadata=junk; clusterctl submit fleet-odd.service", console.AtOnce, 2, "junk"},
		{"unknown keys", "wish odd Unknown=1; clusterctl submit fleet-odd.service", console.AtOnce, 0, "Unknown="},
		{"types of unit", `printf '[Timer]\nOnCalendar=daily\nUnit=fleet-hello.service\n' >fleet-t.timer; printf '[Path]\nPathExists=/none\nUnit=fleet-hello.service\n' >fleet-t.path; printf '[Slice]\nCPUWeight=50\n' >fleet.slice; printf '[Unit]\nDescription=t\n' >fleet-t.target
			clusterctl start fleet-hello.service fleet-t.timer fleet-t.path fleet-t.target fleet.slice && clusterctl is-active fleet-t.timer fleet-t.path fleet-t.target fleet.slice; clusterctl destroy fleet.slice`, console.AtOnce, 0, `(active\n){4}`},
		{"", "printf '[Unit]\n' >fleet-t.device; clusterctl submit ./fleet-t.device", console.AtOnce, 2, "device"},
		{"odd names", `wish 'odd_a:b.c-d'; clusterctl start 'fleet-odd_a:b.c-d.service' && cp fleet-hello.service 'fleet-a\x2db.service' && clusterctl start 'fleet-a\x2db.service' && clusterctl is-active 'fleet-a\x2db'`, console.AtOnce, 0, "active"},
		{"WantedBy= a unit of the cluster", `wish lead; wish tail MachineOf=fleet-lead.service; printf '[Unit]\nBindsTo=fleet-lead.service\nAfter=fleet-lead.service\n[Install]\nWantedBy=fleet-lead.service\n' >>fleet-tail.service
			clusterctl start fleet-lead.service fleet-tail.service && clusterctl stop fleet-lead`, console.AtOnce, 0, "stopped"},
		{"", "clusterctl is-active fleet-tail", cluster.Soon, 3, "inactive"},
		{"", "clusterctl start fleet-lead; clusterctl is-active fleet-tail", cluster.Soon, 0, "active"},
	}
}

func fleetInterfaces() []console.Step {
	const api = "curl -s --unix-socket $SOCKET http://x/fleet/v1"
	return []console.Step{
		{"metadata as fleet had it: region=a,az=b", "clusterctl machine set m1 region=a,az=b", console.AtOnce, 0, "m1 az=b region=a"},
		{"metadata from outside", "clusterctl machine set m1 rack=7 && clusterctl machine show m1 && clusterctl machine reset m1", console.AtOnce, 0, "rack=7"},
		{"/fleet/v1, and as it was called before", api + "/machines; " + api + "/units; " + api + "/state; curl -s --unix-socket $SOCKET http://x/v1-alpha/machines", console.AtOnce, 0, `"machines":.*"units":.*"states":.*"machines":`},
		{"what fleet's sample client reads", api + "/discovery", console.AtOnce, 0, `"rootUrl"|"resources"`},
		{"an invalid target", api + `/units/fleet-api.service -X PUT -H 'Content-Type: application/json' -d '{"desiredState":"flying","options":[{"section":"Service","name":"ExecStart","value":"/bin/true"}]}'`, console.AtOnce, 0, `"code":400.*launched`},
		{"metrics", "curl -s --unix-socket $SOCKET http://x/metrics", console.AtOnce, 0, "clusterd_units"},
		{"an old cluster's units", "clusterctl import old.json && clusterctl is-active fleet-taken", console.AtOnce, 0, "active"},
	}
}

func fleetContainers() []console.Step {
	return []console.Step{
		{"the guide's docker unit, unchanged", "mv docker.service fleet-docker.service; clusterctl start fleet-docker.service && stops docker", console.AtOnce, 0, "launched.*stopped"},
		{"six at once, with -rm -name", `for i in 1 2 3; do printf '[Service]\nExecStart=/usr/bin/docker run -rm -name fleet-w%s busybox sleep 100000\n' $i >fleet-w$i.service; printf '[Unit]\nBindsTo=fleet-w%s.service\nAfter=fleet-w%s.service\n[Service]\nExecStart=/bin/sleep infinity\n[X-Fleet]\nMachineOf=fleet-w%s.service\n' $i $i $i >fleet-p$i.service; done
			clusterctl start fleet-w?.service fleet-p?.service && clusterctl is-active fleet-w{1,2,3} fleet-p{1,2,3}`, console.AtOnce, 0, `(active\n){6}$`},
		{"a container without a name", "mv unnamed.service fleet-unnamed.service; clusterctl start fleet-unnamed.service && stops unnamed", console.AtOnce, 0, "stopped"},
		{"docker run --detach", "mv detached.service fleet-detached.service; clusterctl start fleet-detached.service && clusterctl is-active fleet-detached", console.AtOnce, 0, "launched.*active"},
	}
}

// TestFleetWhenMachinesFail: what becomes of units when machines do.
func TestFleetWhenMachinesFail(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "fleet", Machines: 4})
	// Each fault begins with a whole cluster. A clusterd has started before it has registered: cut
	// off in between, its machine is still away, and rightly keeps its units.
	allAlive := console.Step{"", "clusterctl list-machines --no-legend --fields state >states && grep -cx alive states", cluster.Soon, 0, `4\n$`}
	controls, ordinary := controlplane.Roles(c)
	listOn := func(machine string) string { return "clusterctl lab shell " + machine + " -- clusterctl list-machines" }
	console.Run(c, fleetFiles, []console.Step{
		{"the client on any control machine", listOn(controls[2]), console.AtOnce, 0, "10.77.0.11"},
		{"another one names them", listOn(ordinary[0]), console.AtOnce, 5, "10.77.0.11:7421"},
		{"an ordinary user", `clusterctl lab shell m1 -- sh -c 'groupadd -f cluster; useradd -G cluster ada; mkdir -p /etc/clusterd; printf "[Clusterd]\nSocketGroup=cluster\n" >/etc/clusterd/clusterd.conf; systemctl restart clusterd; su ada -c "clusterctl list-machines"'`, console.AtOnce, 0, "10.77.0.11"},
		{"metadata=region=us-west,az=us-west-1, as fleet's file had it, by a reload", `clusterctl lab shell m1 -- sh -c 'printf "Metadata=\"region=us-west,az=us-west-1\"\n" >>/etc/clusterd/clusterd.conf; systemctl reload clusterd'`, console.AtOnce, 0, ""},
		{"", `wish west MachineID=m1 MachineMetadata=region=us-west MachineMetadata=az=us-west-1; clusterctl start fleet-west.service`, cluster.Soon, 0, "launched"},
		{"a machine dies: what it had runs elsewhere", "wish pair MachineOf=fleet-hello.service; clusterctl start fleet-hello.service fleet-pair.service && on hello | tee was", console.AtOnce, 0, `m\d\s+$`},
		{"", "clusterctl lab kill $(cat was)", console.AtOnce, 0, ""},
		{"", "! on hello | cmp -s - was && clusterctl is-active fleet-hello && [ $(on hello) = $(on pair) ]", cluster.Failover, 0, "active"},
		{"it is back, and nothing runs twice", "clusterctl lab start $(cat was) && clusterctl wait fleet-hello && on hello | wc -l", console.AtOnce, 0, `1\n$`},
		allAlive,
		{"of units that conflict only the lost one moves, once there is a place", `wish alone@ 'Conflicts=fleet-alone@*.service'; clusterctl submit fleet-alone@.service; clusterctl start fleet-alone@{1..4} && clusterctl list-units --no-legend --fields unit,hostname 'fleet-alone@*' 2>/dev/null >places && clusterctl lab kill m3`, console.AtOnce, 0, "launched"},
		{"", "clusterctl list-units --state=pending", cluster.Failover, 0, "fleet-alone@.*runs the conflicting"},
		{"", "clusterctl lab start m3; clusterctl wait --timeout 30s 'fleet-alone@*' && clusterctl list-units --no-legend --fields unit,hostname 'fleet-alone@*' 2>/dev/null | cmp - places", console.AtOnce, 0, ""},
		{"a machine shuts down: its units go elsewhere", "clusterctl destroy 'fleet-alone@*'; on hello >was; clusterctl lab shell $(cat was) -- systemctl poweroff; echo", console.AtOnce, 0, ""},
		{"", "! on hello | cmp -s - was && clusterctl is-active fleet-hello", cluster.Failover, 0, "active"},
		{"", "sleep 2; clusterctl lab start $(cat was)", cluster.Soon, 0, ""},
		allAlive,
		{"the daemon is stopped: nothing stops or moves", "on hello >was; clusterctl show -p MainPID fleet-hello >pid; clusterctl lab shell $(cat was) -- systemctl stop clusterd; clusterctl list-machines", console.AtOnce, 0, "away"},
		// its lease is over; the next row shows that the engine is at work all the same
		{"", "sleep 8", console.AtOnce, 0, ""},
		{"", "wish sign; clusterctl start fleet-sign.service && clusterctl destroy fleet-sign && clusterctl list-machines --fields hostname,state | grep $(cat was)", cluster.Soon, 0, `launched.*m\d +away`},
		{"", "on hello | cmp - was && clusterctl lab shell $(cat was) -- systemctl start clusterd", console.AtOnce, 0, ""},
		{"", "clusterctl show -p MainPID fleet-hello 2>/dev/null | cmp - pid", cluster.Soon, 0, ""},
		allAlive,
		{"etcd without a majority: units stay, and lists say how old they are", "clusterctl status | sed -n 's/.*alive (\\(m.\\), \\(m.\\).*/\\1 \\2/p' >members; for m in $(cat members); do clusterctl lab shell $m -- systemctl stop clusterd; done", console.AtOnce, 0, ""},
		{"", "clusterctl list-units fleet-hello", cluster.Soon, 7, "fleet-hello.*ago"},
		{"", "for m in $(cat members); do clusterctl lab shell $m -- systemctl start clusterd; done; clusterctl show -p MainPID fleet-hello 2>/dev/null | cmp - pid", cluster.Soon, 0, ""},
		allAlive,
		{"a machine is cut off: its unit runs in one place once that ends", "on hello >was; clusterctl lab partition $(cat was)", console.AtOnce, 0, ""},
		{"", "! on hello | cmp -s - was && clusterctl is-active fleet-hello", 2 * cluster.Failover, 0, "active"},
		{"", "clusterctl lab heal; for m in m1 m2 m3 m4; do clusterctl lab shell $m -- systemctl is-active fleet-hello; done | grep -cx active", cluster.Soon, 0, `1\n$`},
		{"the power of all is cut: what the list calls active is", "clusterctl lab kill m1 m2 m3 m4; clusterctl lab start m1 m2 m3 m4; clusterctl list-units --no-legend --state=running --fields hostname fleet-hello >was 2>/dev/null; [ ! -s was ] || clusterctl lab shell $(cat was) -- systemctl is-active fleet-hello", console.AtOnce, 0, ""},
		{"", "clusterctl wait --timeout 30s fleet-hello && clusterctl lab shell $(on hello) -- systemctl is-active fleet-hello", cluster.Soon, 0, "active"},
		{"a machine leaves", "clusterctl lab shell m4 -- systemctl stop clusterd", console.AtOnce, 0, ""},
		{"", "clusterctl machine remove --yes m4", cluster.Soon, 0, "removed"}, // stopped before it had registered, it is suspect for a lease's time
		{"", "clusterctl list-machines --no-legend --fields hostname 2>/dev/null | sort | xargs", console.AtOnce, 0, "^m1 m2 m3\n$"},
		{"another with an id that is in use is refused", "token=$(clusterctl token create 2>/dev/null); id=$(clusterctl lab shell m1 -- cat /etc/machine-id); clusterctl lab shell m4 -- sh -c \"cp /etc/machine-id /root/id; echo $id >/etc/machine-id; rm -rf /var/lib/clusterd; clusterd join $token\"", console.AtOnce, 1, "in use|m1"},
		{"it joins again", "token=$(clusterctl token create 2>/dev/null); clusterctl lab shell m4 -- sh -c \"cp /root/id /etc/machine-id; clusterd join $token && systemctl start clusterd\"", console.AtOnce, 0, "joined cluster"},
		{"", "clusterctl list-machines --fields hostname,state", cluster.Soon, 0, `m4 +alive`},
	})
}
