package operators

import (
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

func TestFindSerial(t *testing.T) {
	all := []*registry.OperatorCertificate{{Serial: "abcd01"}, {Serial: "abcd02"}, {Serial: "f00dd"}}
	record := &registry.Operator{Certificates: all}
	for text, want := range map[string]string{
		"abcd01": "abcd01", "f00d": "f00dd", "0F:00:DD": "f00dd",
		"abcd": "2", "f00": "2", "": "2", "ada!": "2", "1234": "4",
	} {
		cert, err := findSerial(record, "ada", text)
		got := cert.GetSerial()
		if err != nil {
			got = strconv.Itoa(api.ExitCode(err))
		}
		if got != want {
			t.Errorf("%q: got %s, %v; want %s", text, got, err, want)
		}
	}
}

func TestPruneKeepsWhatGivesOrDeniesAccess(t *testing.T) {
	now := time.Now()
	record := &registry.Operator{}
	add := func(n int, left time.Duration, revokedUnixMs int64) {
		for range n {
			i := len(record.Certificates) + 1
			record.Certificates = append(record.Certificates, &registry.OperatorCertificate{
				Serial: strconv.Itoa(i), IssuedUnixMs: int64(i),
				ExpiresUnixMs: now.Add(left).UnixMilli(), RevokedUnixMs: revokedUnixMs,
			})
		}
	}
	add(1, time.Hour, 5)
	add(1, time.Hour, 0)
	add(1, -time.Hour, 5)
	add(2*certificatesMax, -time.Hour, 0)
	prune(record, now)
	keepsBoth := Certificate(record, "1") != nil && Certificate(record, "2") != nil
	if !keepsBoth || len(record.Certificates) != certificatesMax+2 {
		t.Errorf("kept %v", record.Certificates)
	}
	add(2*validMax, time.Hour, 0)
	prune(record, now)
	if Certificate(record, "1") == nil || len(record.Certificates) != validMax+1 {
		t.Errorf("kept %d, with the revoked one: %v", len(record.Certificates), Certificate(record, "1"))
	}
}

func TestSudoRules(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"README", "zz-clusterd-first%last", "zz-clusterd-ann.new"} {
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if found, err := sudoRulesIn(dir); err != nil || len(found.Rules) != 1 || found.Rules[0].User != "first.last" {
		t.Errorf("got %+v, %v", found, err)
	}
	if found, err := sudoRulesIn(filepath.Join(dir, "without sudo")); err != nil || len(found.Rules) > 0 {
		t.Errorf("got %+v, %v", found, err)
	}
}
