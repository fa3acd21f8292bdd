package identity

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/version"
)

// refusalOfPackage runs the package's script on a machine with these programs, and returns what it
// says if it refuses.
func refusalOfPackage(t *testing.T, minVersion version.Number, args string, programs map[string]string) string {
	c := newRenewer(t, time.Now())
	must(t, Write(c.Self.DataDir, c.Self.Identity))
	must(t, c.Self.KeepMinVersion(minVersion))
	bin := t.TempDir()
	for name, body := range programs {
		must(t, os.WriteFile(filepath.Join(bin, name), []byte("#!/bin/sh\n"+body), 0o755))
	}
	script := exec.Command("../../../package/floor.sh", strings.Fields(args)...)
	script.Env = append(os.Environ(), "CLUSTERD_DATA_DIR="+c.Self.DataDir, "PATH="+bin+":"+os.Getenv("PATH"))
	said, err := script.CombinedOutput()
	if (err != nil) != (len(said) > 0) {
		t.Errorf("floor.sh %s: %v: %s", args, err, said)
	}
	return string(said)
}

// The rows also check the number that is written in the script.
func TestPackageReadsTheSavedMinVersion(t *testing.T) {
	const (
		current  = version.Current
		previous = version.Previous
	)
	for _, row := range []struct {
		args              string
		minVersion, needs version.Number
	}{
		{"replaced-by " + previous.String() + ".0", 0, 0},
		{"replaced-by " + previous.String() + ".0", previous, 0},
		{"replaced-by " + previous.String() + ".0+20270101.abc", current, current},
		{"replaced-by " + (previous - 1).String() + ".0", 0, previous},
		{"replaced-by 0.10.0", current, 0},
		{"replaced-by 1.0.0", current, 0},
		{"upgrade 0.5.0", current, 0},
		{"install", current + 1, current + 1},
		{"2", current + 1, current + 1}, // rpm
		{"abort-upgrade 0.9.0", current + 1, 0},
	} {
		said := refusalOfPackage(t, row.minVersion, row.args, map[string]string{"systemctl": "exit 3"})
		if (said != "") != (row.needs != 0) || said != "" && !strings.Contains(said, "need "+row.needs.String()) {
			t.Errorf("%+v: %s", row, said)
		}
	}
}

func TestPackageSkipsNoReleaseOfARunningCluster(t *testing.T) {
	previous := version.Previous.String() + ".0+2027.ab"
	for _, row := range []struct {
		name, systemctl, own, others, want string
	}{
		{"the previous release", "exit 0", previous, previous + " alive m2", ""},
		{"an earlier one", "exit 0", "0.4.0+2026.ab", "", "this machine's clusterd 0.4.0"},
		{"one that shows a commit", "exit 0", "11b9379f", "", "this machine's clusterd 11b9379f"},
		{"one that is stopped", "exit 3", "0.4.0", "0.4.0 alive m2", ""},
		{"another machine", "exit 0", previous, "0.4.0 alive m2", "clusterd 0.4.0 on m2"},
		{"a dead machine", "exit 0", previous, "0.4.0 dead m2", ""},
	} {
		said := refusalOfPackage(t, 0, "upgrade", map[string]string{
			"systemctl": row.systemctl, "clusterd": "echo clusterd " + row.own, "clusterctl": "echo " + row.others,
		})
		isRight := strings.Contains(said, row.want) && strings.Contains(said, api.WayForward)
		if said != row.want && (row.want == "" || !isRight) {
			t.Errorf("%s: %q", row.name, said)
		}
	}
}

func TestMakeInstallRefusesLikeThePackage(t *testing.T) {
	c := newRenewer(t, time.Now())
	must(t, Write(c.Self.DataDir, c.Self.Identity))
	must(t, c.Self.KeepMinVersion(version.Current+1))
	bin := t.TempDir()
	must(t, os.WriteFile(filepath.Join(bin, "clusterd"), []byte("#!/bin/sh\n"), 0o755))
	prefix := filepath.Join(t.TempDir(), "usr")
	install := exec.Command("make", "-s", "-C", "../../../..", "install", "BIN="+bin, "PREFIX="+prefix)
	install.Env = append(os.Environ(), "CLUSTERD_DATA_DIR="+c.Self.DataDir)
	said, err := install.CombinedOutput()
	if err == nil || !strings.Contains(string(said), "need "+(version.Current+1).String()) {
		t.Errorf("want a refusal for the floor, got %v: %s", err, said)
	}
	if _, err := os.Stat(prefix); err == nil {
		t.Errorf("%s was written before the refusal", prefix)
	}
}
