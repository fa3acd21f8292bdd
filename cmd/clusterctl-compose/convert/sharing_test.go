package convert

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/cmd/clusterctl-compose/paths"
	"github.com/clusterd/clusterd/cmd/internal/compose"
)

// sharingCase is a project shop in a cluster.
type sharingCase struct {
	name     string
	services string // NAME: KEYS, with ; between them
	volumes  string // NAME@MACHINE, or NAME@MACHINE@SERVICE that has had it
	deployed string // SERVICE@MACHINE, with ! if it has data there
	change   func(*compose.Request)
	want     string // texts with | between them; ! in front: it must be absent
}

func (c sharingCase) check(t *testing.T) {
	text := "volumes: {one: {}, two: {}, bound: {driver_opts: {type: none, o: bind, device: /srv/st}}}\nservices:\n"
	for service := range strings.SplitSeq(c.services, "; ") {
		text += "  " + strings.Replace(service, ": ", ": {image: busybox, ", 1) + "}\n"
	}
	r := requestFor(t, "", "shop/compose.yaml", text, "shop/conf/a.conf", "a", "shared/in/x", "x",
		"blog/compose.yaml", "services: {}", "other/compose.yml", "name: wiki", "bare/compose.yaml", text)
	r.Files[0] = filepath.Join(filepath.Dir(r.Files[0]), "shop/compose.yaml")
	r.VolumePlaces, r.Deployed = map[string]compose.VolumePlace{}, compose.Deployed{Services: map[string]compose.DeployedService{}}
	for volume := range strings.FieldsSeq(c.volumes) {
		parts := strings.Split(volume+"@", "@")
		r.Volumes, r.VolumePlaces[parts[0]] = append(r.Volumes, parts[0]), compose.VolumePlace{Machine: parts[1], Units: []string{"shop-" + parts[2] + ".service"}}
	}
	for service := range strings.FieldsSeq(c.deployed) {
		name, machine, _ := strings.Cut(service, "@")
		machine, stays := strings.CutSuffix(machine, "!")
		r.Deployed.Services[name] = compose.DeployedService{Machine: machine, Stays: stays, Active: true, Text: "Volume=/srv/st:/d\nVolume=/etc/mydns:/d\n"}
	}
	if c.change != nil {
		c.change(&r)
	}
	p := Project(t.Context(), r)
	got := readable(p) + messages(p) + fmt.Sprintf("\n%d seeds, asks %v\n", len(p.Needs.Seeds), p.AsksDeployed)
	for _, u := range p.Units {
		if _, lead, follows := strings.Cut(string(u.Text), "MachineOf=shop-"); follows {
			got += u.Service + " follows " + lead
		}
	}
	for _, s := range p.Needs.Sent {
		got += fmt.Sprintln("compare", s.Volume, s.Except, s.Fix)
	}
	for want := range strings.SplitSeq(c.want, "|") {
		if text, absent := strings.CutPrefix(want, "!"); strings.Contains(got, text) == absent || len(p.Errors) > 0 {
			t.Fatalf("want %q in:%s", want, got)
		}
	}
}

func TestServicesThatUseTheMachinesPortsShareIt(t *testing.T) {
	const db, home = "db: ports: ['127.0.0.1:5432:5432']", "; home: network_mode: host"
	const withData = db + ", volumes: [one:/d]" + home + ", volumes: [two:/d]"
	for _, c := range []sharingCase{
		{name: "loopback", services: db + home + "; cache: init: true", want: "home follows db|!cache follows|the machine of db also runs home"},
		{name: "all addresses", services: "db: ports: ['80:80']" + home, want: "home follows db"},
		{name: "a port that nobody knows", services: "db: ports: ['80']" + home, want: "! follows "},
		{name: "two on the machine's network", services: "db: network_mode: host" + home, want: "home follows db"},
		{name: "host-gateway", services: db + "; app: extra_hosts: ['h:host-gateway']", want: "app follows db"},
		{name: "no caller", services: db + "; web: ports: ['80:80']", want: "! follows |db publishes on loopback|asks false"},
		{name: "data leads", services: db + home + ", volumes: [one:/d]", deployed: "db@m1 home@m2!", want: "db follows home"},
		{name: "a chosen machine leads", services: withData + ", x-cluster: {MachineID: m2}", want: "db follows home"},
		{name: "a standby leads", services: withData + ", x-cluster: {Copies: 2}", want: "db follows home"},
		{name: "two chosen machines", services: db + ", x-cluster: {MachineID: m1}" + home + ", x-cluster: {MachineID: m2}", want: "! follows |its own placement"},
		{name: "the same one", services: db + ", x-cluster: {MachineID: m1}" + home + ", x-cluster: {MachineID: m1}", want: "! follows |!may not reach"},
		{name: "no cycle", services: db + ", x-cluster: {MachineOf: home}" + home, want: "!home follows"},
		{name: "data on one machine", services: withData, deployed: "db@m1! home@m1!", want: "home follows db"},
		{name: "data on two", services: withData, deployed: "db@m1! home@m2!", want: "! follows |volume move shop_two m1 --stop"},
		{name: "also after down", services: withData, volumes: "shop_one@m1 shop_two@m2", want: "! follows |home has its data on m2"},
		{name: "data in the container", services: db + home, deployed: "db@m1 home@m2", want: "! follows ", change: func(r *compose.Request) {
			r.ImageVolumes = map[string]compose.ImageVolumes{"home": {Paths: []string{"/d"}, Unkept: []string{"/d"}, Unchanged: true}}
		}},
		{name: "replicas", services: db + home + ", scale: 2", want: "! follows |replicas run on several"},
		{name: "one that does not run", services: db + ", scale: 0" + home, want: "! follows "},
		{name: "one that is not started", services: db + home, change: func(r *compose.Request) { r.Only = []string{"home"} }, want: "! follows "},
	} {
		t.Run(c.name, c.check)
	}
}

func TestProjectsShareAPath(t *testing.T) {
	const app = "app: volumes: [../shared:/d]"
	shared := "_path." + paths.Slug("../shared")
	blog, own := "blog"+shared, "Volume=shop"+shared
	for _, c := range []sharingCase{
		{name: "the first", services: app, want: own + "|1 seeds"},
		{name: "the second", services: app, volumes: blog + "@m1", want: "Volume=" + blog + "|0 seeds|!not shared"},
		{name: "a reader", services: "app: volumes: ['../shared:/d:ro']", volumes: blog + "@m1", want: "Volume=" + blog},
		{name: "of a part", services: "app: volumes: ['../shared/in:/d:ro']", volumes: blog + "@m1", want: blog + ",volume-subpath=in"},
		{name: "a neighbour with name:", services: "app: volumes: [../other/data:/d]", volumes: "wiki_path.data@m1", want: "Volume=wiki_path.data:"},
		{name: "each has its ./data", services: "app: volumes: [./data:/d]", volumes: "blog_path.data@m1", want: "Volume=shop_path.data:|!not shared"},
		{name: "a project from elsewhere", services: app, volumes: "far" + shared + "@m1", want: own + "|not shared with the volume far_"},
		{name: "a computer without the neighbour", services: app, volumes: "far" + shared + "@m1@app", want: "Volume=far_"},
		{name: "both have their volumes", services: app, volumes: blog + "@m1 shop" + shared + "@m2", want: own + "|not shared with the volume blog_"},
		{name: "a part of its own volume", services: "app: volumes: [./data/x:/d]", volumes: "shop_path.data@m1 blog_path." + paths.Slug("../shop/data/x") + "@m1", want: "source=shop_path.data,|not shared"},
		{name: "the neighbour has only a part", services: app, volumes: "blog_path." + paths.Slug("../shared/in") + "@m1", want: own + "|not shared"},
		{name: "data elsewhere", services: "app: volumes: ['../shared:/d:ro']", volumes: blog + "@m1", deployed: "app@m2!", want: "!Volume=blog|not shared"},
		{name: "a separate copy", services: app, volumes: blog + "@m1", change: func(r *compose.Request) { r.Separate = true }, want: own + "|!not shared"},
	} {
		t.Run(c.name, c.check)
	}
}

func TestWhatAMountAsksFor(t *testing.T) {
	const rw = "volumes: ['./conf:/etc/app:rw']"
	bare := func(r *compose.Request) { r.Files[0] = filepath.Join(r.Files[0], "../../bare/compose.yaml") }
	for _, c := range []sharingCase{
		{name: "the guess", services: "app: volumes: [./conf:/etc/app]", want: "./conf travels|asks false"},
		{name: "rw", services: "app: " + rw, want: "Volume=shop_path.conf:|1 seeds"},
		{name: "of a file", services: "app: volumes: ['./conf/a.conf:/a:z,rw']", want: "source=shop_file."},
		{name: "the long form", services: "app: volumes: [{type: bind, source: ./conf, target: /etc/app/, read_only: false}]", want: "Volume=shop_path.conf:"},
		{name: "x-cluster wins", services: "app: x-cluster: {Files: [./conf]}, " + rw, want: "./conf travels"},
		{name: "users with data apart", services: "a: " + rw + "; b: " + rw, deployed: "a@m1! b@m2!", want: "travels with its units, since b has its data on m2"},
		{name: "replicas keep their names", services: "app: scale: 2, " + rw, deployed: "app@m1", want: "shop-app@.container"},
		{name: "a deployer", services: "app: " + rw, change: func(r *compose.Request) { r.Deployed.MayNotSeed = true }, want: "only an admin|0 seeds"},
		{name: "only the compose file", services: "app: volumes: ['.:/world']", change: bare, want: ". is kept in"},
		{name: "and sources", services: "app: volumes: ['.:/world']", want: ". travels"},
		{name: "edits", services: "app: volumes: [./conf:/d, './conf/a.conf:/a:ro']", volumes: "shop_path.conf@m1", want: "compare shop_path.conf [a.conf]|add ./conf to Files"},
		{name: "results", services: "app: volumes: [./backups:/b]", want: "cp app:/b/. ./backups"},
		{name: "a bound volume", services: "app: volumes: [bound:/d]", want: "Volume=/srv/st:/d:copy\n"},
		{name: "with nocopy", services: "app: volumes: ['bound:/d:nocopy']", want: "Volume=/srv/st:/d\n"},
		{name: "that runs", services: "app: volumes: [bound:/d]", deployed: "app@m1", want: "Volume=/srv/st:/d\n"},
		{name: "a plain bind", services: "app: volumes: [/srv/st:/d]", want: "Volume=/srv/st:/d\n"},
		{name: "below /etc", services: "app: volumes: [/etc/mydns:/d]", want: "RequiresMountsFor=/etc/mydns"},
		{name: "that runs too", services: "app: volumes: [/etc/mydns:/d]", deployed: "app@m1", want: "!RequiresMountsFor"},
		{name: "the system's files", services: "app: volumes: [/etc/timezone:/a, /etc/localtime:/b, /etc/x.conf:/c]", want: "!RequiresMountsFor|set TZ|/etc/x.conf must exist"},
	} {
		t.Run(c.name, c.check)
	}
}

func TestFileThatOnlyItsOwnerReads(t *testing.T) {
	owner := os.Getuid()
	if owner == 0 {
		owner = 1000
	}
	restrict := func(r *compose.Request) {
		file := filepath.Join(r.Files[0], "../conf/a.conf")
		if os.Chmod(file, 0o600) != nil || os.Chown(file, owner, -1) != nil {
			t.Error("can't change", file)
		}
	}
	for _, c := range []sharingCase{
		{name: "alone", services: "app: volumes: ['./conf/a.conf:/a:ro']", change: restrict, want: fmt.Sprintf("target=/a,uid=%d,|mode=0600", owner)},
		{name: "in a directory", services: "app: volumes: ['./conf:/a:ro']", change: restrict, want: "can't read those like ./conf/a.conf"},
	} {
		t.Run(c.name, c.check)
	}
}
