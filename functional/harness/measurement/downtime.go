package measurement

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
)

// Transition is a unit's start, or the beginning of its stop.
type Transition struct {
	Unit    string
	At      time.Time
	Started bool
}

// Transitions reads what systemd says of template units in all machines' journals, in the order of
// time. Lab machines share one clock.
func Transitions(c *cluster.Cluster) []Transition {
	c.Helper()
	const started = "39f53479d3a045ac8e11786248231fbf"
	const stopping = "de5b426a63be47a7b6ac3eaac82e2f6f"
	var all []Transition
	for _, m := range c.Running() {
		for line := range strings.Lines(c.Must(m, "journalctl", "--output=json", "MESSAGE_ID="+started,
			"MESSAGE_ID="+stopping)) {
			var entry struct {
				Unit string `json:"UNIT"`
				ID   string `json:"MESSAGE_ID"`
				At   int64  `json:"_SOURCE_REALTIME_TIMESTAMP,string"`
			}
			if err := json.Unmarshal([]byte(line), &entry); err != nil {
				c.Fatalf("journal of %s: %v: %s", m, err, line)
			}
			if strings.HasPrefix(entry.Unit, "web@") || strings.HasPrefix(entry.Unit, "task@") {
				all = append(all, Transition{entry.Unit, time.UnixMicro(entry.At), entry.ID == started})
			}
		}
	}
	slices.SortFunc(all, func(a, b Transition) int { return cmp.Or(a.At.Compare(b.At), strings.Compare(a.Unit, b.Unit)) })
	return all
}
