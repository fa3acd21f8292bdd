package shortnames

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// setOf makes containers from "NAME IMAGE LINE...". as is empty if they are not renamed.
func setOf(as string, all ...string) units {
	made := units{}
	for _, one := range all {
		words := strings.Fields(one)
		if as != "" {
			words[0] = as + "-" + words[0]
		}
		text := strings.Replace(string(containerOf(as, words[2:]...)), "Image=x", "Image="+words[1], 1)
		made[unit.Name(words[0]+".service")] = []byte(text)
	}
	return made
}

func changeOf(t *testing.T, before []registry.Op, set string, all units) Change {
	p, r := snapshot(t, before), Release{Set: set, Units: all}
	names, _ := Reserve(p, r)
	return Compare(p, r, names)
}

// summary has the kind and the names of each note.
func summary(notes []string) string {
	var all []string
	for _, note := range notes {
		for kind, words := range map[string]string{"closed": "no address", "open": "similar application",
			"ports":  "Conflicts=",
			"shared": "can also lead", "called": "seems to call", "unrecorded": "no record of"} {
			if strings.Contains(note, words) {
				all = append(all, kind+" "+listed([]string{note}))
			}
		}
	}
	return strings.Join(all, "; ")
}

func TestNamesThatACopyNeverHad(t *testing.T) {
	production := setOf("", "web shop:1", "db postgres")
	shop, web := stored("shop", "", production), setOf("s", "web shop:2")
	project := stored("shop", "", setOf("", "shop-web shop", "shop-db postgres Network=all.network:alias=db"))
	for _, c := range []struct {
		about, set  string
		before      []registry.Op
		units       units
		deployer    bool
		want, noted string
	}{
		{about: "staging is a part of production", before: shop, units: web, want: "db web", noted: "closed db"},
		{about: "it has all of it", before: shop, units: setOf("s", "web shop", "db postgres"), want: "db web"},
		{about: "it has replicas", before: shop, units: setOf("s", "web@ shop", "web@1 shop", "web@2 shop"), want: "db web", noted: "closed db"},
		{
			about: "it is named after production", set: "shop-test", before: shop,
			units: setOf("shop-test", "web debug", "mail mailhog"), want: "db mail web", noted: "closed db",
		},
		{
			about: "plain services", before: stored("shop", "", units{"web.service": []byte(plain), "db.service": []byte(plain)}),
			units: units{"s-web.service": []byte("[Service]\nExecStart=/bin/db -v\n[X-Cluster]\nAppliedAs=s\n")}, want: "db web", noted: "closed db",
		},
		{
			about: "volumes are no services", before: stored("shop", "", units{"web.service": production["web.service"], "a-volume.service": []byte("[Volume]\n")}),
			units: web, want: "web",
		},
		{
			about: "db is a second name", before: stored("shop", "", setOf("", "web shop", "pg postgres [X-Cluster] Name=db")),
			units: web, want: "db pg web", noted: "closed db, pg",
		},
		{
			about: "a name with production's prefix is for sharing", before: stored("shop", "", setOf("", "web shop", "mail exim [X-Cluster] Name=shop-mail")),
			units: web, want: "mail web", noted: "closed mail",
		},
		{about: "mail is in a set of its own", before: stored("infra", "", setOf("", "mail exim")), units: web, want: "web"},
		{about: "another copy's mail doesn't hide the shared one", before: stored("t", "mail web", setOf("t", "web shop", "mail mailhog")), units: web, want: "web"},
		{about: "a project's db on a shared network", before: project, units: setOf("s", "web shop Network=all.network"), want: "db web", noted: "closed db"},
		{about: "a network that the copy is not on", before: project, units: web, want: "web"},
		{
			about: "a shared application also has a db", before: stored("sso", "", setOf("", "login authelia", "db postgres")),
			units: setOf("s", "web shop", "db postgres"), want: "db web", noted: "closed login",
		},
		{about: "another program called web", before: shop, units: setOf("s", "web blog"), want: "web", noted: "closed db"},
		{about: "that is said once", before: slices.Concat(shop, stored("s", "web", setOf("s", "web blog"))), units: setOf("s", "web blog:2"), want: "web"},
		{about: "production has no set", before: stored("", "", production)[1:], units: web, want: "web", noted: "closed db"},
		{about: "production comes second", set: "shop", before: stored("s", "web", web), units: production, noted: "closed db"},
		{about: "and again", set: "shop", before: slices.Concat(shop, stored("s", "web", web)), units: production},
		{about: "the sets grow apart", before: slices.Concat(shop, stored("s", "db web", web)), units: setOf("s", "web debug"), want: "db web"},
		{about: "the first release after an upgrade", before: slices.Concat(shop, stored("s", "", web)), units: web, want: "db web", noted: "closed db"},
		{about: "only its name says whose copy it is", set: "shop-test", before: shop, units: setOf("shop-test", "job x"), want: "job", noted: "closed db, web"},
		{about: "no service in common", before: shop, units: setOf("s", "job x Environment=HOST=db"), want: "job", noted: "closed db"},
		{about: "in a URL", before: shop, units: setOf("s", "job x Exec=pg://me@db:5432/web"), want: "job", noted: "closed db"},
		{
			about: "an open copy begins to call", before: slices.Concat(shop, stored("s", "job", setOf("s", "job x"))),
			units: setOf("s", "job x Exec=http://db"), want: "job", noted: "called db",
		},
		{about: "words that call nothing", before: shop, units: setOf("s", "job web Exec=/bin/db Environment=db=db.example.org"), want: "job"},
		{
			about: "a call is named once", before: slices.Concat(shop, stored("s", "job", setOf("s", "job x Exec=http://db"))),
			units: setOf("s", "job x:2 Exec=http://db"), want: "job",
		},
		{about: "production beside a copy without recorded names", set: "shop", before: slices.Concat(shop, stored("s", "", web)), units: production, noted: "unrecorded db"},
		{about: "that copy lacks nothing", set: "shop", before: stored("s", "", setOf("s", "web shop", "db postgres")), units: production},
		{
			about: "it has another port", set: "shop", before: stored("s", "", setOf("s", "db pg PublishPort=5433:5432")),
			units: setOf("", "db pg PublishPort=5432:5432"), noted: "unrecorded db",
		},
		{about: "a project is no copy", set: "shop", before: stored("s", "", setOf("", "s-web shop")), units: production},
		{about: "a deployer learns no name", before: shop, units: web, deployer: true, want: "db web", noted: "closed 1 in all"},
		{about: "and no set", set: "shop", before: stored("s", "web", web), units: production, deployer: true},
	} {
		change := changeOf(t, c.before, cmp.Or(c.set, "s"), c.units)
		names, noted := strings.Join(change.Names(), " "), summary(change.Notes(!c.deployer))
		if names != c.want || noted != c.noted {
			t.Errorf("%s: got %q and %q; want %q and %q", c.about, names, noted, c.want, c.noted)
		}
	}
}

func TestTwoCopiesOnTheMachinesNetwork(t *testing.T) {
	for _, c := range []struct{ own, other, want string }{
		{"Network=host", "Network=host", "ports db; ports db"},
		{"PublishPort=5433:5432", "Network=host", "ports db; ports db"},
		{"PublishPort=5433:5432", "PublishPort=5432:5432", ""},
		{"Network=s-n.network", "Network=host", ""},
		{"", "", ""},
	} {
		change := changeOf(t, stored("t", "db", setOf("t", "db pg "+c.other)), "s", setOf("s", "db pg "+c.own))
		if got := summary(change.Notes(true)); got != c.want {
			t.Errorf("%q beside %q: got %q, want %q", c.own, c.other, got, c.want)
		}
	}
}

// See https://github.com/docker/compose/issues/8223.
func TestTwoProjectsOnASharedNetwork(t *testing.T) {
	const db = " pg Network=all.network:alias=db"
	before := slices.Concat(stored("shop", "", setOf("", "shop-db"+db)), stored("s", "", setOf("", "s-web x Network=all.network:alias=web")))
	for _, c := range []struct {
		about string
		units units
		want  string
	}{
		{"both have db there", setOf("", "s-db"+db), "shared db"},
		{"only its client is there", setOf("", "s-db pg Network=s_default.network:alias=db", "s-web x Network=all.network"), "shared db"},
		{"it uses the other's db", setOf("", "s-web x Network=all.network:alias=web"), ""},
		{"it is not there", setOf("", "s-db pg Network=l.network:alias=db"), ""},
		{"it is a copy", setOf("s", "db pg Network=all.network:alias=s-db Network=s_default.network:alias=db"), ""},
	} {
		if got := summary(changeOf(t, before, "s", c.units).Notes(false)); got != c.want {
			t.Errorf("%s: got %q, want %q", c.about, got, c.want)
		}
	}
}

func TestAReleaseAfterAnUpgradeCutsNoCallerOff(t *testing.T) {
	for _, c := range []struct {
		line, recorded string
		machine        registry.MachineID
		refused        bool
	}{
		{line: "Environment=DB=db:5433", machine: "a", refused: true},
		{line: "Environment=DB=postgres://me@db:5433/shop", machine: "a", refused: true},
		{line: "Environment=DB=db:5433", machine: "b"},
		{line: "Environment=DB=db:5433", machine: "a", recorded: "db web"},
		{line: "Environment=DB=s-db:5433", machine: "a"},
		{line: "Environment=DB=db:5432", machine: "a"},
		{line: "Environment=DB=db:54330", machine: "a"},
		{line: "#Environment=DB=db:5433", machine: "a"},
	} {
		staging := setOf("s", "db pg PublishPort=5433:5432", "web shop "+c.line)
		assigned := registry.Encode(&registry.Assignment{Generation: 1})
		before := slices.Concat(stored("shop", "", setOf("", "db pg PublishPort=5432:5432")), stored("s", c.recorded, staging), []registry.Op{
			{Key: registry.MachineKey("a"), Value: registry.Encode(&registry.Machine{Hostname: "m1"})},
			{Key: registry.AssignmentKey("a", "db.service"), Value: assigned},
			{Key: registry.AssignmentKey(c.machine, "s-db.service"), Value: assigned},
		})
		warning, err := changeOf(t, before, "s", staging).CheckCallers()
		if err != nil || c.refused != strings.HasSuffix(warning, "write s-db:5433") {
			t.Errorf("%+v, without a removal: %q, %v", c, warning, err)
		}
		before = append(before, stored("s", c.recorded, setOf("s", "cache redis"))...)
		_, err = changeOf(t, before, "s", staging).CheckCallers()
		if c.refused != (err != nil) {
			t.Errorf("%+v: %v", c, err)
		}
		if hasFix := strings.HasSuffix(fmt.Sprint(err), "write s-db:5433"); err != nil && (!hasFix || api.ExitCode(err) != 5) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
