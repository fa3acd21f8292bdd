package unit_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/unit"
)

func TestStateDirectoriesAsVolumes(t *testing.T) {
	const container = "ExecStartPost=nsrun run -v data:/data app\n"
	tests := []struct {
		name             unit.Name
		service, cluster string
		want             string // volumes, possible volumes and directories, or a part of the error
	}{
		{"a.service", "StateDirectory=shop", "", "[] [state.shop] [/var/lib/shop]"},
		{"a.service", "StateDirectory=shop", "Copies=2", "[state.shop] [] []"},
		{"a.service", "StateDirectory=shop", "Backup=daily", "[state.shop] [] []"},
		{"a.service", "StateDirectory=shop", "Copies=2\nCopies=", "[] [state.shop] [/var/lib/shop]"},
		{"a.service", "StateDirectory=shop", "Data=fresh", "[] [] [/var/lib/shop]"},
		{"a.service", "StateDirectory=b/c:link a/x a-1 a/", "Copies=2", "[state.a state.a-1 state.b..c] [] []"},
		{"a.service", "StateDirectory=a\nReadWritePaths=/var/lib/a/b /srv", "Copies=2", "[state.a] [] [/srv]"},
		{"a.service", container + "StateDirectory=a", "Copies=2", "[data] [state.a] [/var/lib/a]"},
		{"a@1.service", "StateDirectory=a/%i", "Copies=2", "[state.a..%i] [] []"},
		{"a@.service", "StateDirectory=a/%i", "Copies=2", "[state.a..%i] [] []"},
		{"a@1.service", "StateDirectory=a", "", "[] [] [/var/lib/a]"},
		{"a@1.service", "StateDirectory=a", "Copies=2", "write it as a/%i"},
		{"a.service", "StateDirectory=a..b", "Copies=2", "no volume can have that name"},
		{"a.service", "StateDirectory=" + strings.Repeat("a", 195), "Copies=2", "at most 194 bytes"},
		{"a.service", "StateDirectory=a+b", "Backup=daily", "no volume can have that name"},
	}
	for _, test := range tests {
		text := "[Service]\nExecStart=/bin/true\n" + test.service + "\n[X-Cluster]\n" + test.cluster + "\n"
		f, err := unit.Parse(string(test.name), []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		got := fmt.Sprint(f.Volumes(test.name), unit.StorageOf(f, test.name).PossibleVolumes(), f.Directories(test.name))
		if _, err := f.Options(test.name); err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, test.want) {
			t.Errorf("%s with %q and %q: %s, want %s", test.name, test.service, test.cluster, got, test.want)
		}
	}
}

func TestNameOfStateVolumeLeadsToNoOtherDirectory(t *testing.T) {
	for name := range strings.FieldsSeq("shop state. state.. state... state.a....b state.a.. state.private..a") {
		if dir, ok := unit.StateDirectoryOf(name); ok {
			t.Errorf("%s stands for %s", name, dir)
		}
	}
}
