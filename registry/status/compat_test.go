package status

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
)

func TestTooOld(t *testing.T) {
	leader := &registry.Machine{Hostname: "m1", Software: "v2"}
	for _, tt := range []struct {
		name, reason, software string
		want                   bool
	}{
		{"an older machine can't read a line", "web.service:8: Secret= is not supported", "v1", true},
		{"an older machine gives systemd a section of ours", "Unit data-volume.service has a bad unit file setting; see …", "v1", true},
		{"an older machine knows no files that come along", "runs systemd 252: web.service:2: EnvironmentFile= path is not absolute, ignoring: ./app.env", "v1", true},
		{"an older machine's systemd is too old", "runs systemd 250: web.service:2: Unknown key 'X' in section [Service], ignoring", "v1", false},
		{"a machine like the leader can't read a line", "web.service:8: Secret= is not supported", "v2", false},
		{"a program fails on an older machine", "systemd's job ended as failed", "v1", false},
		{"nothing is wrong on an older machine", "", "v1", false},
	} {
		got := tooOld(tt.reason, &registry.Machine{Hostname: "m4", Software: tt.software}, leader)
		if said := strings.HasPrefix(got, "clusterd v1 on m4 does not know"); said != tt.want || !strings.HasSuffix(got, tt.reason) {
			t.Errorf("%s: got %q", tt.name, got)
		}
	}
}
