package doctor

import (
	"context"
	"encoding/json"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/agent/machine"
	"github.com/clusterd/clusterd/agent/runtime"
)

func TestJudgements(t *testing.T) {
	now := time.Date(2026, 5, 1, 0, 0, 0, 0, time.UTC)
	day := 24 * time.Hour
	for _, tt := range []struct {
		name  string
		found Finding
		grade Grade
		is    string
	}{
		{"a system of today", ageOf("systemd 252 (252.39-1~deb12u1)\n+PAM"), Good, "252"},
		{"one that isn't released yet", ageOf("systemd 262~rc1 (262~rc1-1)"), Good, "262~rc1"},
		{"one with a second number", ageOf("systemd 254.5 (254.5-1)"), Good, "254.5"},
		{"one that may work, but isn't supported", ageOf("systemd 249 (249.11-0ubuntu3)"), Doubt, "249"},
		{"an old one", ageOf("systemd 219"), Bad, "219"},
		{"all controllers", controllers([]string{"cpuset", "cpu", "io", "memory", "pids"}), Good, "limits"},
		{"a Raspberry Pi as it comes", controllers([]string{"cpu", "pids"}), Doubt, "no controller for memory"},
		{"a firewall that lets all pass", firewallFindings([]byte("[]\n"))[0], Good, "no known obstacle"},
		{"an answer that is no list", firewallFindings([]byte("it drops them\n"))[0], Doubt, "nsrun-network firewall"},
		{"one that doesn't know our bridge", firewallFindings([]byte(`[{"What":"the chain drops them; all","Fix":"allow it"}]`))[0], Doubt, "the chain drops them; all"},
		{"Flatcar's files", writable([]string{"/usr"}), Good, "read-only: /usr"},
		{"a disk that became read-only", writable([]string{"/usr", "/etc", "/var/lib"}), Bad, "/var/lib"},
		{"no subordinate ids", ids(false, 28000), Good, "no /etc/subuid"},
		{"users have all ids", ids(true, 0), Doubt, "all the ids"},
		{"NixOS's programs", programs(func(p string) bool { return p != "/bin/true" }, "", false)[0], Doubt, "no /bin/true"},
		{"nsrun in /opt", programs(func(p string) bool { return p != "/usr/bin/nsrun" }, "/opt/bin/nsrun", true)[0], Bad, "no /usr/bin/nsrun"},
		{"units in the store", readsUnits([]string{unitDir, "/nix/store/x/lib/systemd/system"}), Good, "in /nix/store/x/lib/systemd/system, too"},
		{"a systemd that doesn't read ours", readsUnits([]string{"/etc/systemd/system"}), Bad, "doesn't read"},
		{"room enough", room("/var", 0.79), Good, "/var: 79% used"},
		{"a disk that fills", room("/var", 0.8), Doubt, "80%"},
		{"one that lacks inodes", spaceOf("/var", machine.Disk{UsedBytes: 39, FreeBytes: 61, UsedInodes: 93, FreeInodes: 7}),
			Doubt, "93% used (inodes)"},
		{"a full one", room("/var", 0.999), Bad, "100%"},
		{"a new certificate", lasts(now.Add(-day), now.Add(364*day), now, false, false), Good, "2027-04-30"},
		{"one that wasn't renewed", lasts(now.Add(-300*day), now.Add(65*day), now, false, false), Doubt, "2026-07-05"},
		{"one that ended", lasts(now.Add(-365*day), now, now, false, false), Bad, "expired"},
		{"a clock that was reset", lasts(now, now.Add(365*day), now.Add(-day), false, false), Bad, "valid only from"},
		{"a new authority", authorityLasts(now, now.Add(7000*day), now), Good, "2045"},
		{"one in its last year", authorityLasts(now.Add(-7000*day), now.Add(300*day), now), Doubt, "2027"},
		{"one made by a clock that was ahead", authorityLasts(now.Add(day), now.Add(7000*day), now), Bad, "valid only from"},
		{"clocks that agree", Clocks(now.Add(time.Second), now, now.Add(2*time.Second)), Good, "the same"},
		{"clocks a minute apart", Clocks(now.Add(-time.Minute), now, now), Doubt, "1m0s apart"},
		{"clocks a day apart", Clocks(now.Add(day), now, now), Bad, "24h0m0s apart"},
	} {
		if tt.found.Grade != tt.grade || !strings.Contains(tt.found.Is, tt.is) || (tt.grade != Good) != (tt.found.Fix != "") {
			t.Errorf("%s: got %+v, want %s, %q, and a way out if it isn't good", tt.name, tt.found, tt.grade, tt.is)
		}
	}
}

func TestFixForMissingNsrun(t *testing.T) {
	with, without := t.TempDir(), t.TempDir()
	if err := os.WriteFile(filepath.Join(with, "nsrun"), nil, 0o755); err != nil {
		t.Fatal(err)
	}
	link := "link it: ln -s '" + with + "/nsrun' /usr/bin/nsrun"
	for _, tt := range []struct{ name, beside, path, want string }{
		{"beside the program, and not in PATH", with, without, link},
		{"in PATH only", without, with, link},
		{"nowhere", without, without, "install nsrun"},
	} {
		t.Setenv("PATH", tt.path)
		nsrun := findNsrun(filepath.Join(tt.beside, "clusterctl"))
		if fix := programs(func(string) bool { return false }, nsrun, false)[0].Fix; !strings.HasPrefix(fix, tt.want) {
			t.Errorf("%s: got %q, want %q", tt.name, fix, tt.want)
		}
	}
}

func TestTriedByNsrun(t *testing.T) {
	if all := missingFeatures([]feature{{Name: "clone3", Works: true}}, true); len(all) != 1 || all[0].Grade != Good {
		t.Errorf("all works: %+v", all)
	}
	if fix := missingFeatures([]feature{{Name: "journal"}}, false)[0].Fix; !strings.Contains(fix, "sudo") {
		t.Errorf("for others than root: %s", fix)
	}
}

func TestFeaturesAreReadAsNsrunWritesThem(t *testing.T) {
	text, _ := json.Marshal([]runtime.Feature{{Name: "a", Works: true}, {Name: "b", Optional: true}, {Name: "c", Note: "d", Fix: "e"}})
	var all []feature
	if err := json.Unmarshal(text, &all); err != nil {
		t.Fatal(err)
	}
	if found := missingFeatures(all, true); len(found) != 2 || found[0].Grade != Good || found[1].Is != "no c; instead: d" || found[1].Fix != "e" {
		t.Errorf("%+v", found)
	}
}

func TestPorts(t *testing.T) {
	open, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer open.Close()
	shut, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	shut.Close()
	if found := ports(context.Background(), []string{open.Addr().String()}); len(found) != 1 || found[0].Grade != Good {
		t.Errorf("an open port: %+v", found)
	}
	found := ports(context.Background(), []string{open.Addr().String(), shut.Addr().String()})
	if len(found) != 1 || found[0].Grade != Bad || !strings.Contains(found[0].Is, shut.Addr().String()+" doesn't answer: connection refused") {
		t.Errorf("a closed one: %+v", found)
	}
}

func TestLabels(t *testing.T) {
	const program, units, moved = "system_u:object_r:bin_t:s0", "system_u:object_r:systemd_unit_file_t:s0", "unconfined_u:object_r:user_home_t:s0"
	for _, tt := range []struct {
		name         string
		enforcing    bool
		nsrun, units string
		want         string
	}{
		{"permissive", false, program, units, "good"},
		{"enforcing", true, program, units, "doubt"},
		{"a program moved from a home", true, moved, units, "doubt, bad: restorecon -R /usr/bin/nsrun"},
		{"which matters once it enforces", false, moved, units, "good, doubt: restorecon -R /usr/bin/nsrun"},
		{"units without a label", true, program, "", "doubt, bad: restorecon -R /run/systemd/system"},
	} {
		found := labelled(tt.enforcing, map[string]string{"/usr/bin/nsrun": tt.nsrun, unitDir: tt.units})
		got := string(found[0].Grade)
		for _, f := range found[1:] {
			got += ", " + string(f.Grade) + ": " + f.Fix
		}
		if got != tt.want {
			t.Errorf("%s: got %s, want %s", tt.name, got, tt.want)
		}
	}
}

func TestStockKernelRaisesNoDoubt(t *testing.T) {
	found := missingFeatures([]feature{{Name: "a", Note: "later", Optional: true}, {Name: "b", Optional: true}}, true)
	if len(found) != 2 || found[0].Grade != Good || found[1].Grade != Good || found[0].Fix+found[1].Fix != "" {
		t.Errorf("got %+v", found)
	}
}

func TestOnlyOrdinaryMachinesNeedAToken(t *testing.T) {
	now := time.Now()
	for _, control := range []bool{false, true} {
		if fix := lasts(now.Add(-time.Hour), now, now, control, false).Fix; strings.Contains(fix, "clusterd join TOKEN") == control {
			t.Errorf("a control machine: %t; the fix is %q", control, fix)
		}
	}
}

func TestTroubleHoldsWhileItsStatusLineIsShown(t *testing.T) {
	path := t.TempDir() + "/trouble.json"
	if err := (trouble{"any words", MemberDown("disk full")}).save(path); err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		name, status string
		want         []Finding
	}{
		{"the saved line", "any words", []Finding{MemberDown("disk full")}},
		{"a later line", "machine of cluster c", nil},
		{"clusterd has never run", "", nil},
	} {
		if got := troubleOf(path, tt.status); !slices.Equal(got, tt.want) {
			t.Errorf("%s: got %v, want %v", tt.name, got, tt.want)
		}
	}
}
