package container

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/testutil/golden"
	"github.com/clusterd/clusterd/unit"
)

func TestNeeds(t *testing.T) {
	const start = "[Service]\nExecStart=/bin/true\n"
	for _, tt := range []struct {
		name, src string
		want      int
	}{
		{"what was always there", start + "Restart=always\n", 0},
		{"a setting that came later", start + "ProtectProc=default\n", 247},
		{"the latest of several", start + "ProtectProc=default\nRestartSteps=5\n", 254},
		{"a container's service", "[Container]\nImage=a\n[Service]\nRestartSteps=5\n", 254},
		{"what only a systemd has that is newer than the table", start + "FromTheFuture=5\nProtectProc=default\n", unit.Newest + 1},
	} {
		f, err := unit.Parse("web.service", []byte(tt.src))
		if err != nil {
			t.Fatal(err)
		}
		if got := Needs("web.service", f); got != tt.want {
			t.Errorf("%s: needs %d, want %d", tt.name, got, tt.want)
		}
	}
}

func TestCheck(t *testing.T) {
	for _, tt := range []struct{ name, src, want string }{
		{"a plain unit is checked as ever", "[Service]\nExecStrat=/bin/true\n",
			"pin:no-setting web.service:2 [Service] ExecStrat="},
		{"a blank behind a backslash, which podman doesn't mind", "[Container]\nImage=a\nExec=sh -c \\ \n  \"sleep 5\" \\\t\n  x\nRetry=3\n", "warning: pin:left-out web.service:6 Retry="},
		{"docker's words, which are near to others", "[Container]\nImage=a\nEnv=A=b\nPort=80\n",
			"pin:no-key web.service:3 [Container] web.service:4"},
		{"what was pasted into a container, once", "[Container]\nImage=a\nExec=sleep \u20135 \u201ca b\u201d\nEnvironment=\"A=b \u2013 c\"\nLabel=a=b\u00a0c=d\n",
			"warning: pin:en-dash-from-page web.service:3 Exec= web.service:5 Label="},
		{"a container that is fine", "[Container]\nImage=a\nNetwork=none\n[Service]\nRestart=always\n", ""},
		{"notes are warnings", "[Unit]\n[Container]\nImage=a\nRetry=3\n",
			"warning: pin:left-out-2 web.service:4 Retry="},
		{"what is wrong around a container, once, and in it", "[Container]\nImage=a\nPorts=80\n[Service]\nNice=100\nFoo=bar\n",
			"pin:no-key-2 web.service:3 [Container] web.service:5 Nice=100 web.service:6 [Service]"},
		{"said of the user's lines once, though the rendered text has them, too", "[Container]\nImage=a\nNetwork=none\n[Service]\nNice=100\n[X-Cluster]\nGlobl=yes\n",
			"pin:out-of-range web.service:5 Nice=100 web.service:7 [X-Cluster]"},
		{"what only the whole tells", "[Container]\nImage=a\nNetwork=none\n\n[Service]\nType=oneshot\nRestart=always\n",
			"pin:in-line-and-in-line web.service:7 Restart=always 7 Type=oneshot 6"},
		{"podman's own section", "[Container]\nImage=a\nNetwork=none\n[Quadlet]\nDefaultDependencies=no\n", ""},
		{"and what isn't in it", "[Container]\nImage=a\nNetwork=none\n[Quadlet]\nDefaultDependencies=no\nFrob=1\nDefaultDependencies=maybe\n",
			"pin:no-key-3 web.service:6 [Quadlet] web.service:7 DefaultDependencies=maybe"},
		{"lines of the user's in what is said of the rendered text", "[Container]\nImage=a\nNetwork=none\nMemory=2m\n[X-Cluster]\nRequests=memory=5M\n",
			"pin:in-line-asks-for-more web.service:6 Requests= 6 MemoryMax= 4"},
	} {
		f, err := unit.Parse("web.service", []byte(tt.src))
		if err != nil {
			t.Fatal(err)
		}
		lines := []string{}
		for _, p := range Check("web.service", f, unit.CheckOptions{}) {
			lines = append(lines, fmt.Sprint(p))
		}
		if !golden.Equal(t, strings.Join(lines, "\n"), tt.want) {
			t.Errorf("%s: got\n%s\nwant\n%s", tt.name, strings.Join(lines, "\n"), tt.want)
		}
	}
}
