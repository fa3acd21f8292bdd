package monitoring

import (
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/walkthrough"
	"github.com/clusterd/clusterd/functional/lab"
	"github.com/clusterd/clusterd/functional/testutil/needs"
)

// TestJournalUpload types the manual's recipe. The server must get all of a unit's lines, also
// those from while it was down, and have them when their machine is lost.
func TestJournalUpload(t *testing.T) {
	debs, _ := filepath.Glob(needs.Built(t, "bin/journal-remote", "bin/journal-remote") + "/*.deb")
	c := cluster.Boot(t, lab.Options{Name: "upload"})
	for _, path := range debs {
		deb, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range c.Running() {
			c.Pipe(m, deb, "cat >/tmp/p.deb && dpkg-deb --fsys-tarfile /tmp/p.deb | tar -x --keep-directory-symlink -C / && systemd-sysusers && systemctl daemon-reload")
		}
	}
	r := walkthrough.NewReader(t, c.Lab)
	steps := r.Steps("logging")
	all := c.Machines()
	server := all[slices.IndexFunc(all, func(m cluster.Machine) bool { return m.Hostname == "m3" })].Address
	inLab := strings.NewReplacer("10.0.0.3", server, "10.0.0.0/24", netip.MustParsePrefix(server+"/24").Masked().String())
	for _, s := range steps {
		if s.File != "" { // the reader copies the certificate next to it
			r.Do([]walkthrough.Shown{{File: "logs.crt", Text: c.Must("m3", "cat", "/etc/systemd/logs.crt") + "\n"}})
		}
		s.Command = inLab.Replace(s.Command)
		s.Text = inLab.Replace(s.Text)
		r.Do([]walkthrough.Shown{s})
	}
	serverHas := func(lines int, matches ...string) {
		t.Helper()
		c.Eventually("the server has the lines of "+matches[0], cluster.Failover, func() (string, bool) {
			out, _ := c.On("m3", append([]string{"journalctl", "-q", "-o", "cat", "--directory", "/var/log/journal/remote"},
				matches...)...)
			return out[max(0, len(out)-500):] + c.Journal("m2", "upload-logs") + c.Journal("m3", "systemd-journal-remote"),
				len(slices.Collect(strings.Lines(out))) >= lines
		})
	}
	serverHas(1, "CLUSTERD_EVENT=change")
	c.Must("m3", "systemctl", "stop", "systemd-journal-remote.socket", "systemd-journal-remote.service")
	c.Ctl("start", c.File("count.service", "[Service]\nSyslogIdentifier=count\nExecStart=/bin/sh -c 'seq 1000; exec sleep infinity'\n[X-Cluster]\nMachineMetadata=hostname=m2\n"))
	c.Says("m2", "count", "1000")
	c.Must("m3", "systemctl", "start", "systemd-journal-remote.socket")
	serverHas(1000, "SYSLOG_IDENTIFIER=count")
	if err := c.Lab.Kill("m2"); err != nil {
		t.Fatal(err)
	}
	c.Must("m3", "journalctl", "--directory", "/var/log/journal/remote", "--vacuum-time=90d")
	if out := c.Must("m3", "journalctl", "-o", "cat", "--directory", "/var/log/journal/remote",
		"--unit=count"); !strings.Contains(out, "\n1\n2\n") {
		t.Errorf("after the loss of m2, the server has: %.500s", out)
	}
}
