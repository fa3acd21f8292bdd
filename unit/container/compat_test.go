package container

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/unit"
)

func TestIsWrittenAs(t *testing.T) {
	const (
		// The user's own commands look like those that are generated.
		own      = "[Service]\nExecStartPre=-/usr/bin/nsrun rm --force other\n"
		keys     = "Container]\nImage=a\nPull=always\n"
		source   = own + "[" + keys
		settings = "[Service]\nType=notify\nNotifyAccess=main\nKillMode=mixed\nSyslogIdentifier=%N\n"
		commands = `ExecStartPre=-/usr/bin/nsrun rm --force systemd-%N
ExecStartPre=/usr/bin/nsrun pull a
ExecStart=/usr/bin/nsrun run \
    --name=systemd-%N \
    --rm \
    a
ExecStop=-/usr/bin/nsrun stop systemd-%N
`
	)
	stands := "\n# [Container] of the file " + string(unit.HashOf([]byte(source))) + " stands for:\n"
	earlier := own + "[X-" + keys + stands + settings + commands
	loaded, err := Load("web.service", []byte(source))
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		name, written string
		want          bool
	}{
		{"today's text", string(loaded.Text), true},
		{"the text of release 0.4", earlier, true},
		{"that text with another image", strings.Replace(earlier, "    a\n", "    b\n", 1), false},
		{"that text without the pull", strings.Replace(earlier, "ExecStartPre=/usr/bin/nsrun pull a\n", "", 1), false},
		{"no file", "", false},
	} {
		if got := loaded.IsWrittenAs([]byte(tt.written)); got != tt.want {
			t.Errorf("%s: got %t, want %t; today's text is:\n%s", tt.name, got, tt.want, loaded.Text)
		}
	}
}
