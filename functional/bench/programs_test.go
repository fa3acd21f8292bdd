package bench

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/storage"
	"github.com/clusterd/clusterd/functional/testutil/goal"
)

// timedProgram is the service of a copy of bash, which notes when it has started.
const timedProgram = `[Service]
ExecStart=%s -c 'echo $${EPOCHREALTIME/[.,]/} >/run/%%N.started; exec sleep infinity'
`

// programUpdates measures updates that are typed on m1.
type programUpdates struct {
	*cluster.Cluster
	binary  []byte
	version int
}

// measure builds a new /root/app/shop, runs a command, and returns the time until a unit has started on
// all of some machines.
func (u *programUpdates) measure(command, name string, machines ...string) time.Duration {
	u.Helper()
	u.version++
	u.Pipe("m1", fmt.Append(slices.Clip(u.binary), u.version), "cat >/root/app/shop; chmod +x /root/app/shop; sync")
	marker := "/run/" + name + ".started"
	u.Everywhere("rm", "-f", marker)
	begun := microseconds(u.Cluster, u.Script("m1", "cd /root/app; begun=${EPOCHREALTIME/[.,]/}; { "+command+"; } >/dev/null; echo $begun"))[0]
	var last time.Duration
	for _, m := range machines {
		u.Eventually(name+" has started on "+m, cluster.Soon, func() (string, bool) {
			said, code := u.On(m, "cat", marker)
			if code == 0 && said != "" {
				last = max(last, microseconds(u.Cluster, said)[0])
			}
			return said, code == 0 && said != ""
		})
	}
	return last - begun
}

// BenchmarkProgramUpdate compares the update of a binary that travels with scp and systemctl restart.
func BenchmarkProgramUpdate(b *testing.B) {
	const (
		binaryBytes = 50 << 20
		rounds      = 5
		ratioMax    = 1.5
	)
	c := benchCluster(b)
	storage.ServeSFTP(c, "m2")
	shell, err := os.ReadFile("/bin/bash")
	c.Check(err)
	code, err := os.ReadFile(filepath.Join(cluster.Bin, "clusterd")) // it compresses as real programs do
	c.Check(err)
	padding := slices.Repeat(code, binaryBytes/len(code)+1)
	u := &programUpdates{Cluster: c, binary: slices.Concat(shell, padding)[:binaryBytes]}

	travelling := fmt.Sprintf(timedProgram, "./shop") + "[X-Cluster]\nUpdateSettle=0\n"
	c.Pipe("m1", []byte(travelling+"MachineID=m2\n"), "mkdir /root/app; cat >/root/app/one.service")
	c.Pipe("m1", []byte(travelling+"Global=yes\n"), "cat >/root/app/all.service")
	c.Pipe("m2", fmt.Appendf(nil, timedProgram, "/var/lib/shop"), "cat >/run/systemd/system/copied.service; systemctl daemon-reload")
	const copyAndRestart = "scp -q shop backups:/var/lib/shop.new; ssh backups 'mv /var/lib/shop.new /var/lib/shop && systemctl restart copied'"
	var copied, one, all []time.Duration
	for range rounds + 1 {
		copied = append(copied, u.measure(copyAndRestart, "copied", "m2"))
		one = append(one, u.measure("clusterctl start --replace one.service 2>&1", "one", "m2"))
		all = append(all, u.measure("clusterctl start --replace all.service 2>&1", "all", c.Running()...))
	}

	t := newTable("An update of 50 MiB\tUntil it runs\tRatio")
	copied = copied[1:] // the first round is no update
	t.row("scp and systemctl restart, to one machine\t%s", ms(middle(slices.Clone(copied))))
	row := func(what string, times []time.Duration) {
		ratio := middle(ratios(times, copied))
		t.row("%s\t%s\t%.2f", what, ms(middle(times)), ratio)
		b.ReportMetric(ratio, "x-scp/"+strings.ReplaceAll(what, " ", "-"))
		goal.AtMost(b, what+", ratio to scp and systemctl restart", ratio, ratioMax)
	}
	row("on one of three machines", one[1:])
	row("on all three machines", all[1:])
	t.print(b)
	b.ReportMetric(0, "ns/op")
}
