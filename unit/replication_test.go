package unit

import (
	"fmt"
	"strings"
	"testing"
)

func TestReplication(t *testing.T) {
	const data = "[Service]\nExecStart=/usr/bin/nsrun run -v data:/data busybox\n[X-Cluster]\n"
	for _, tt := range []struct{ name, unit, text, want string }{
		{"not asked for", "db.service", data, "{0 0s} none []"},
		{"a standby implies fencing", "db.service", data + "Copies=2", "{2 1m0s} lease [volume-pool=btrfs]"},
		{"manual fencing stays", "db.service", data + "Fencing=manual\nCopies=3\nMaxLoss=5min", "{3 5m0s} manual [volume-pool=btrfs]"},
		{"the pool alone needs none", "db.service", data + "Copies=1\nMachineID=m1", "{1 1m0s} none [volume-pool=btrfs]"},
		{"no fencing", "db.service", data + "Copies=2\nFencing=none", "db.service:5: Fencing=none would let two machines write"},
		{"pinned", "db.service", data + "Copies=2\nMachineID=m1", "db.service:4: Copies= lets the unit follow its data to a standby, and MachineID= in line 5"},
		{"too many", "db.service", data + "Copies=6", "db.service:4: Copies=6: it is a number from 1 to 5"},
		{"a limit that can't be kept", "db.service", data + "Copies=2\nMaxLoss=5s", "db.service:5: MaxLoss=5s is not a time between 20s"},
		{"a limit without copies", "db.service", data + "MaxLoss=30s", "db.service:4: MaxLoss= has no effect"},
		{"fresh data", "db.service", data + "Copies=2\nData=fresh", "db.service:4: Copies= and Data=fresh contradict"},
		{"one volume for all instances", "db@1.service", data + "Copies=2", "db@1.service:4: Copies= needs a volume for each instance"},
		{"only a directory", "db.service", strings.Replace(data, "data:", "/srv:", 1) + "Copies=2", "db.service:4: Copies= is for named volumes"},
	} {
		f, err := Parse(tt.unit, []byte(tt.text+"\n"))
		if err != nil {
			t.Fatal(err)
		}
		o, err := f.Options(Name(tt.unit))
		got := fmt.Sprint(o.Replication(), o.Fencing, o.Requirements)
		if err != nil {
			got = err.Error()
		}
		if !strings.HasPrefix(got, tt.want) {
			t.Errorf("%s: got %s, want %s", tt.name, got, tt.want)
		}
	}
}
