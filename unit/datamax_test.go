package unit

import (
	"fmt"
	"strings"
	"testing"
)

func TestDataMax(t *testing.T) {
	const data = "[Service]\nExecStart=/usr/bin/nsrun run -v data:/data busybox\n[X-Cluster]\n"
	for _, tt := range []struct{ name, unit, text, want string }{
		{"alone, it asks for a pool", "db.service", data + "DataMax=1G", "1024 1 [volume-pool=btrfs]"},
		{"with a standby", "db.service", data + "DataMax=16M\nCopies=2", "16 2 [volume-pool=btrfs]"},
		{"taken back", "db.service", data + "DataMax=1G\nDataMax=", "0 0 []"},
		{"in a volume's file", "db-volume.service", "[Service]\nExecStart=/usr/bin/nsrun volume create db\n[X-Cluster]\nDataMax=1.5G", "1536 1"},
		{"a forgotten suffix", "db.service", data + "DataMax=500", "DataMax=500: it is a size from 16M"},
		{"a share", "db.service", data + "DataMax=10%", "it is a size"},
		{"the spelling of compose", "db.service", data + "DataFree=2g", "one capital letter as its unit"},
		{"a binary unit", "db.service", data + "DataFree=2GiB", "one capital letter as its unit"},
		{"too large to add up", "db.service", data + "DataMax=9E", "it is a size"},
		{"global", "db.service", data + "DataMax=1G\nGlobal=yes", "Global="},
		{"fresh data", "db.service", data + "DataMax=1G\nData=fresh", "DataMax= and Data=fresh contradict"},
		{"one volume for all instances", "db@1.service", data + "DataMax=1G", "DataMax= needs a volume for each instance"},
		{"only a directory", "db.service", strings.Replace(data, "data:", "/srv:", 1) + "DataMax=1G", "DataMax= is for named volumes"},
	} {
		f, err := Parse(tt.unit, []byte(tt.text+"\n"))
		if err != nil {
			t.Fatal(err)
		}
		o, err := f.Options(Name(tt.unit))
		got := fmt.Sprint(o.DataMax()>>20, o.Replication().Copies, o.Requirements)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, tt.want) {
			t.Errorf("%s: got %s, want %s", tt.name, got, tt.want)
		}
	}
}
