package functional

import (
	"fmt"
	"strings"
	"time"

	"github.com/clusterd/clusterd/functional/census"
)

// yearsReasons are all the differences that a cluster may have between its 18th and its 36th month.
var yearsReasons = []census.Reason{
	{Kinds: "goroutine ", GrowthMax: 40, Why: "idle connections stay open for a while, with about three goroutines at each end"},
	{Kinds: "descriptor ", GrowthMax: 12, Why: "idle connections stay open for a while"},
	{Kinds: "file /var/log/journal/", GrowthMax: 8, Why: "journald rotates its files within its limit"},
	{Kinds: "file /var/lib/clusterd/etcd/member/(wal|snap)/", GrowthMax: 15, Why: "etcd keeps five logs and five snapshots"},
	{Kinds: "file /var/lib/clusterd/journals/[*]/(pr-|crash)", GrowthMax: 100,
		Why: "copies of journals outlast their units, within 512 MiB; a preview has up to four"},
	{Kinds: "key certificates/hosts/pr-", GrowthMax: 25, Why: "a sweep removes expired ones each hour, and none passes"},
	{Kinds: "file /var/lib/nsrun/images/(blobs|blueprints|layers|refs/docker.io/library/site)/", GrowthMax: 250,
		Why: "pulled images stay until their room is needed, or their files are old"},
}

// census waits until the last preview's lifetime has ended, and until the counts stand still.
func (y *years) census() (counted census.Census) {
	y.check(y.calendar.Advance(cycleTime / 4))
	y.eventually("no preview is left", 3*time.Minute, func() (string, bool) {
		sets := y.ctl("list-sets")
		return sets, !strings.Contains(sets, "pr-")
	})
	y.takeCare()
	counted = census.Census{}
	y.eventually("the census stands still", 3*time.Minute, func() (string, bool) {
		pause(y.cluster, 10*time.Second)
		next, err := census.Take(y.Context(), y.lab, "m1")
		y.check(err)
		_, changes := census.Compare(counted, next, yearsReasons)
		counted = next
		return fmt.Sprint(changes), len(changes) == 0
	})
	y.Logf("census on %s: %v", y.today(), counted.Totals())
	return counted
}

func (y *years) compare(half, whole census.Census) {
	explained, unexplained := census.Compare(half, whole, yearsReasons)
	for _, difference := range explained {
		y.Log(difference)
	}
	for _, difference := range unexplained {
		y.Errorf("no listed reason covers %v", difference)
	}
}
