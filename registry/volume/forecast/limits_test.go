package forecast

import (
	"testing"

	"github.com/clusterd/clusterd/unit"
)

func TestPlanWarnsWhenALimitTurnsQuotasOn(t *testing.T) {
	const db = "db Volume=pgdata:/a Volume=wal:/b Copies=1 "
	const limited = "pgdata, wal are limited to "
	const measured = " together (with 4.0 GiB of data at the last measurement, "
	const nearLimit = "!" + limited + "5G" + measured + quotasSlow + ")"
	for _, tt := range []struct {
		name, before, after string
		gibEach             int64
		isChanged           bool
		want                string
	}{
		{"far from it", "", "DataMax=5G", 1, true, limited + "5G together (above 3.0 GiB, " + quotasSlow + ")"},
		{"both volumes count", "", "DataMax=5G", 2, true, nearLimit},
		{"it is lowered", "DataMax=9G", "DataMax=5G", 2, true, nearLimit},
		{"below the data", "DataMax=9G", "DataMax=1G", 2, true, "!" + limited + "1G" + measured + "all writes fail)"},
		{"a fraction", "", "DataMax=5.1G", 2, true, "!" + limited + "5.1 GiB" + measured + quotasSlow + ")"},
		{"the data has grown", "DataMax=5G", "DataMax=5G", 2, true, nearLimit},
		{"another unit changes", "DataMax=5G", "DataMax=5G", 2, false, ""},
		{"the data is still small", "DataMax=5G", "DataMax=5G", 1, true, ""},
		{"a small limit stays", "DataMax=1G", "DataMax=1G", 0, true, ""},
	} {
		held := Stored{Copies: 1, Primary: "m1", Bytes: tt.gibEach << 30}
		got := said(Change{
			Before: units(t, db+tt.before), After: units(t, db+tt.after), Pools: 3,
			Stored:  map[string]Stored{"pgdata": held, "wal": held},
			Changed: map[unit.Name]bool{"db.service": tt.isChanged},
		})
		if got != tt.want {
			t.Errorf("%s:\n got %s\nwant %s", tt.name, got, tt.want)
		}
	}
}
