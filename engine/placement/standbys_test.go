package placement

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// withStandby is a cluster in which m1 holds the volume data, and m2 has its standby.
func withStandby(t *testing.T, more string) *Cluster {
	c := cluster(t, `machine m1 volume-pool=btrfs GiB=4
		machine m2 volume-pool=btrfs GiB=4 zone=b
		machine m3 volume-pool=btrfs GiB=4
		`+more)
	c.HoldVolume("data", []registry.MachineID{"m1", "m2"})
	c.SetStandby("m2", "data", true)
	return c
}

func TestUnitsAvoidWhatAStandbyNeeds(t *testing.T) {
	const db = "unit db.service on m1 up has data port 8080 MiB 3072 conflicts rival.service\n"
	for _, tt := range []struct {
		name  string
		unit  unit.Name
		given string
		want  registry.MachineID
	}{
		{"its port", "x.service", "port 8080", "m3"},
		{"its memory", "x.service", "MiB 2048", "m3"},
		{"a conflict", "rival.service", "", "m3"},
		{"a group's sum", "x.service", "MiB 1000 requires y.service\nunit y.service MiB 1000", "m3"},
		{"another port, and memory that is left", "x.service", "port 8081 MiB 1024", "m2"},
		{"nothing else fits", "x.service", "port 8080\nunit y.service on m3 port 8080", "m2"},
		{"a follower fits only there", "x.service", "port 8080\nunit y.service with x.service needs zone=b", "m2"},
	} {
		c := withStandby(t, db+"unit "+string(tt.unit)+" prefers zone=b "+tt.given)
		d := c.Plan([]unit.Name{tt.unit})[0]
		if len(d.On) != 1 || d.On[0] != tt.want || strings.Contains(d.Reason, "standby") != (tt.want == "m3") {
			t.Errorf("%s: on %v because %q, want %s", tt.name, d.On, d.Reason, tt.want)
		}
	}
	c := withStandby(t, db+"unit x.service prefers zone=b port 8080")
	c.SetStandby("m2", "data", false)
	if d := c.Plan([]unit.Name{"x.service"})[0]; d.On[0] != "m2" {
		t.Errorf("a former standby is avoided: %v", d)
	}
}

func TestStandbyIsJudgedLikeAPlacement(t *testing.T) {
	for _, tt := range []struct{ name, given, want string }{
		{"it fits", "MiB 4096", ""},
		{"a port", "port 80\nunit x.service on m2 port 80", "is taken by x.service"},
		{"memory", "MiB 3000\nunit x.service on m2 MiB 2000", "of memory free"},
		{"each fits, but not both", "MiB 2000 requires y.service\nunit y.service on m1 MiB 2000\nunit x.service on m2 MiB 1000", "db.service and y.service together"},
		{"a unit that replaces it", "\nunit x.service on m2 replaces db.service", "which replaces it"},
		{"a required unit of the machine", "requires nfs.mount\nlacks m2 nfs.mount", "nfs.mount"},
		{"another user comes along", "\nunit y.service on m1 has data with db.service", ""},
	} {
		got := withStandby(t, "unit db.service on m1 up has data "+tt.given).RefusesCopy([]string{"data"}, "m2")
		if !strings.Contains(got, tt.want) || (got == "") != (tt.want == "") {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}

func TestStandbysAvoidEachOther(t *testing.T) {
	c := withStandby(t, "unit db.service on m1 has data MiB 2000\nunit other.service on m1 has more MiB 2000\nunit x.service on m2 MiB 1000")
	if got := c.StandbyFor([]string{"more"}, []registry.MachineID{"m1"}, map[registry.MachineID]int{"m2": 1, "m3": 5}); got != "m3" {
		t.Errorf("got %s, want m3", got)
	}
}

func TestOnlyAUnitWithoutAPlaceIsStranded(t *testing.T) {
	for given, want := range map[string]bool{"MiB 3000": true, "MiB 1000": false, "MiB 3000 on m1": false} {
		c := withStandby(t, "unit x.service on m1 MiB 3000\nunit db.service has data "+given)
		if got := c.Stranded([]string{"data"}, "m1"); (got != "") != want {
			t.Errorf("%s: got %q", given, got)
		}
	}
}

func TestTakenPortAtTheDataIsASentence(t *testing.T) {
	c := withStandby(t, "unit x.service on m1 port 80\nunit db.service has data port 80")
	if got := tell(c, c.Plan([]unit.Name{"db.service"})); !strings.Contains(got, "is on m1, where port 80/tcp is taken") {
		t.Error(got)
	}
}

func TestGroupFollowsItsDataInASentence(t *testing.T) {
	c := withStandby(t, "unit db.service on m3 has data requires y.service\nunit y.service on m3")
	if got := c.Plan([]unit.Name{"db.service"})[0].Reason; got != "its data (data) is on m1" {
		t.Error(got)
	}
}
