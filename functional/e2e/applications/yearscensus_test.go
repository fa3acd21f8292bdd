package applications

import (
	"fmt"
	"strings"
	"time"

	"github.com/clusterd/clusterd/functional/harness/calendar"
	"github.com/clusterd/clusterd/functional/harness/census"
	"github.com/clusterd/clusterd/functional/harness/cluster"
)

// yearsReasons are all the differences that a cluster may have between its 18th and its 36th month.
// Each limit is below the 250 that one leaked thing for each release would add.
var yearsReasons = []census.Reason{
	{Kinds: "goroutine ", GrowthMax: 40, Why: "idle connections stay open for a while"},
	{Kinds: "descriptor ", GrowthMax: 20, Why: "idle connections, and the services of a third pool"},

	{Kinds: "file /var/log/journal/|file /run/systemd/journal/rotated", GrowthMax: 8,
		Why: "journald rotates its files within its limit"},
	{Kinds: "file /var/lib/clusterd/etcd/member/(wal|snap)/", GrowthMax: 15,
		Why: "etcd keeps five logs and five snapshots"},
	{Kinds: "file /var/lib/clusterd/events/", GrowthMax: 30,
		Why: "a year of events has more files if more machines have written some"},
	{Kinds: "file /var/lib/clusterd/journals/[*]/pr-", GrowthMax: 150,
		Why: "copies of previews' journals outlast them, within 512 MiB"},
	{Kinds: "file /var/lib/nsrun/images/(blobs|blueprints|layers|locks|refs/docker.io/library/site)/", GrowthMax: 200,
		Why: "pulled images stay until their room is needed, or their files are old"},
	{Kinds: "key images/(records|machines)/|file /var/lib/nsrun/images/leases/cluster-", GrowthMax: 4,
		Why: "two machines keep each pushed image, and more or fewer of the kept releases have one"},
	{Kinds: "file /var/lib/nsrun/images/refs/docker.io/library/preview/@", GrowthMax: 4,
		Why: "a machine that was off at a purge keeps its copy as an unused image"},
	{Kinds: "file /var/lib/nsrun/pool/site_data/history/.*-hourly$", GrowthMax: 2,
		Why: "a real hour has begun during the test; each copy keeps 24 hourly snapshots"},
	{Kinds: "rule clusterd-overlay severed$", GrowthMax: 20,
		Why: "the kernel drops a reset connection from this set after 15 real minutes"},

	// What follows grows with the machines that a unit has been on, and there are four.
	{Kinds: "file /var/lib/clusterd/journals/", GrowthMax: 8, Why: "another machine has kept copies of a journal"},
	{Kinds: "file /var/lib/nsrun/images/(leases/[*]|refs/docker.io/library/(site|preview|busybox(/:latest)?))$",
		GrowthMax: 3, Why: "another machine has had these images"},
	{Kinds: "file /var/lib/nsrun/(kept$|kept/site-|containers/systemd-site-)", GrowthMax: 3,
		Why: "a machine that lost its power keeps the directories of containers that have moved"},
	{Kinds: "file /var/lib/nsrun/pool/site_data/arrival(/[*]_)?$", GrowthMax: 2,
		Why: "another machine has been a standby, and keeps the one mark of its last round"},
	{Kinds: "(file|mount) /var/lib/nsrun/pool([.]img)?$|file /run/clusterd/(copies|fence/[.]?grants)|" +
		"file /run/systemd/(journal/streams/|.*clusterd-(copies|confirm))", GrowthMax: 2,
		Why: "the failover has given a third machine a pool, and its services"},
	{Kinds: "file /run/(clusterd/applied-as|nsrun/(ids|live|output.sock|network/[*]/live))$|" +
		"(file /run/systemd/.*|unit )nsrun-output", GrowthMax: 3,
		Why: "a machine has these once it has run a container since its boot"},
	{Kinds: "file /run/clusterd/trouble.json", GrowthMax: 1, Why: "m4 wrote it while it was locked out"},
}

// unusedFilesStay is the minute for which the registry keeps an unused unit file, and some slack.
const unusedFilesStay = 65 * time.Second

// census waits until the last preview's lifetime has ended, and until the counts stand still.
func (y *years) census() (counted census.Census) {
	y.outlivePreviews()
	y.takeCare()
	cluster.Pause(y.Cluster, unusedFilesStay)
	counted = census.Census{}
	y.Eventually("the census stands still", 3*time.Minute, func() (string, bool) {
		cluster.Pause(y.Cluster, 10*time.Second)
		next, err := census.Take(y.Context(), y.Lab, "m1")
		y.Check(err)
		_, changes := census.Compare(counted, next, yearsReasons)
		counted = next
		return fmt.Sprint(changes), len(changes) == 0
	})
	y.Logf("census on %s: %v", y.today(), counted.Totals())
	return counted
}

// outlivePreviews takes two steps: after a jump of the date, the notice of a lifetime's end only begins.
func (y *years) outlivePreviews() {
	y.Check(y.calendar.Advance(4 * calendar.Day))
	if isForgotten := y.previews%2 == 0; isForgotten {
		notice := fmt.Sprintf("application pr-%d will be purged", y.previews)
		y.Eventually("an event says: "+notice, 3*time.Minute, func() (string, bool) {
			events := y.Ctl("events")
			return events, strings.Contains(events, notice)
		})
	}
	y.Check(y.calendar.Advance(calendar.Day))
	y.Eventually("no preview is left", 3*time.Minute, func() (string, bool) {
		sets := y.Ctl("list-sets")
		return sets, !strings.Contains(sets, "pr-")
	})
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
