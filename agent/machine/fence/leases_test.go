package fence

import (
	"testing"
	"time"

	"github.com/clusterd/clusterd/unit"
)

func second(n int) Moment { return Moment(time.Duration(n) * time.Second) }

func TestDeadlineOfAGrantedUnit(t *testing.T) {
	const db = unit.Name("db.service")
	for _, tt := range []struct {
		name   string
		until  string // the registry's file
		grants []Grant
		want   int
	}{
		{"no lease at all", "", nil, 0},
		{"a unit that no grant names has the short deadline", "1000 7 600\n", []Grant{{"other.service", second(30), false}}, 6},
		{"a later promise prolongs it", "1000 7 600\n", []Grant{{db, second(30), false}}, 30},
		{"an earlier one doesn't shorten it", "1000 7 600\n", []Grant{{db, second(2), false}}, 6},
		{"a promise is enough without the cluster store", "", []Grant{{db, second(30), false}}, 30},
		{"without grantors, the times of Fencing=lease apply", "1000 7 600\n", []Grant{{db, 0, true}}, 10},
		{"each of two datasets needs a lease", "1000 7 600\n", []Grant{{db, second(30), false}, {db, second(8), false}}, 8},
		{"also if one has no grantors", "1000 7 600\n", []Grant{{db, second(30), false}, {db, 0, true}}, 10},
		{"garbage is no lease", "soon\n", nil, 0},
	} {
		l := Leases{Disk: &Memory{}, Dir: "fence"}
		if err := l.Disk.Replace("fence/until", tt.until); err != nil || l.Publish(tt.grants) != nil {
			t.Fatal("the files were not written")
		}
		if got := l.Read().Of(db); got != second(tt.want) {
			t.Errorf("%s: got %v, want %d s", tt.name, time.Duration(got), tt.want)
		}
	}
}

func TestWatchdogEndsWithinTheMargin(t *testing.T) {
	for _, tt := range []struct {
		name     string
		deadline Moment
		lease    time.Duration
		want     time.Duration
	}{
		{"a second after the deadline", second(104), 5 * time.Second, 5 * time.Second},
		{"one that may be moved back does not count", second(1000), 5 * time.Second, 7 * time.Second},
		{"a longer lease tolerates a longer pause", second(1000), 30 * time.Second, 32 * time.Second},
		{"all units are frozen", 0, 5 * time.Second, 7 * time.Second},
		{"the look itself was too late, and 0 would turn the watchdog off", second(90), 5 * time.Second, hundredth},
	} {
		if got := WatchdogTime(second(100), tt.deadline, tt.lease); got != tt.want {
			t.Errorf("%s: got %v, want %v", tt.name, got, tt.want)
		}
	}
}
