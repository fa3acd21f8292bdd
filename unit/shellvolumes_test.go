package unit

import (
	"fmt"
	"testing"
)

func TestDataOfAContainerInAShell(t *testing.T) {
	const replicatedState = "StateDirectory=app\n[X-Cluster]\nCopies=2"
	for _, test := range []struct{ name, lines, want string }{
		{"a volume", inShell("docker pull db; docker run -v rows:/data db"), "[rows] []"},
		{"a mount behind a wrapper", "ExecStart=/usr/bin/env docker run --mount source=rows,target=/data db", "[rows] []"},
		{"a directory", inShell("docker run -v /srv/rows:/data -v /srv/conf:/conf:ro db"), "[] [/srv/rows]"},
		{"one of the machine's own", inShell("docker run -v /var/run/docker.sock:/sock db"), "[] []"},
		{"a variable of the unit", "Environment=D=/srv/rows\n" + inShell("docker run -v ${D}:/data db"), "[] [/srv/rows]"},
		{"a container elsewhere", inShell("ssh m docker run -v rows:/data db"), "[] []"},
		{"disposable files", inShell("docker run -v /srv/tmp:/data db") + "\n[X-Cluster]\nData=fresh /srv/tmp", "[] []"},
		{
			"a replicated state directory stays so", inShell("docker run -v rows:/data db") + "\n" + replicatedState,
			fmt.Sprintf("[%s] []", StateVolume("/var/lib/app")),
		},
	} {
		f := parseService(t, test.lines)
		if got := fmt.Sprint(f.Volumes("a.service"), f.Directories("a.service")); got != test.want {
			t.Errorf("%s: got %s, want %s", test.name, got, test.want)
		}
	}
}
