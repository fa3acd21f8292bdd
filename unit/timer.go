package unit

import (
	"slices"
	"time"
)

// Timer is what the [Timer] section of a file says about when it elapses. Spans that never
// end are left out.
type Timer struct {
	// AfterStart are the spans of OnActiveSec=, AfterBoot those of OnBootSec= and
	// OnStartupSec=. Each elapses once.
	AfterStart, AfterBoot []time.Duration
	// AfterRunStart are the spans of OnUnitActiveSec=, AfterRunEnd those of OnUnitInactiveSec=.
	AfterRunStart, AfterRunEnd []time.Duration
	// Calendar says that it has OnCalendar=.
	Calendar bool
	// Persistent says that it makes up for a run that it missed while it was stopped.
	Persistent bool
	// PullsService says that it requires or wants its own service, which so starts with it, and
	// no other unit.
	PullsService bool
	// Leeway is how much later than it is due it may elapse: AccuracySec= and RandomizedDelaySec=.
	Leeway time.Duration
	// Recurring are the lines, as KEY=VALUE, of all but AfterStart and AfterBoot.
	Recurring []string
	// Schedule is equal for two timers that have the same times.
	Schedule string
}

// Timer reads the [Timer] section for the unit n. A span that only the machine can tell,
// by a specifier, is among Recurring only.
func (f *File) Timer(n Name) Timer {
	span := func(v Value) (time.Duration, bool) {
		text, err := n.Expand(v.Text)
		d, ok := ParseSpan(text, time.Second)
		return d, ok && err == nil && d != forever
	}
	t := Timer{Calendar: len(f.Values("Timer", "OnCalendar")) > 0, Persistent: f.IsPersistent()}
	lists := map[string]*[]time.Duration{
		"OnActiveSec": &t.AfterStart, "OnBootSec": &t.AfterBoot, "OnStartupSec": &t.AfterBoot,
		"OnUnitActiveSec": &t.AfterRunStart, "OnUnitInactiveSec": &t.AfterRunEnd,
	}
	var times []byte
	for _, key := range timeKeys {
		list := lists[key]
		for _, v := range f.Values("Timer", key) {
			times = append(times, key+"="+v.Text+"\n"...)
			d, ok := span(v)
			if ok = ok && list != nil; ok {
				*list = append(*list, d)
			}
			if once := list == &t.AfterStart || list == &t.AfterBoot; !ok || !once {
				t.Recurring = append(t.Recurring, key+"="+v.Text)
			}
		}
	}
	t.Schedule = HashOf(times).Short()
	for key, d := range map[string]time.Duration{"AccuracySec": time.Minute, "RandomizedDelaySec": 0} {
		v, _ := f.Last("Timer", key)
		if written, ok := span(v); ok {
			d = written
		}
		t.Leeway += min(d, forever/4)
	}
	service, _ := f.Activated(n)
	pulled := slices.DeleteFunc(f.Dependencies(n), func(d Dependency) bool {
		return !slices.Contains([]string{"Requires", "Requisite", "BindsTo", "Wants", "Upholds"}, d.Kind)
	})
	t.PullsService = len(pulled) > 0 && !slices.ContainsFunc(pulled, func(d Dependency) bool {
		return d.Unit != service || d.Kind != "Requires" && d.Kind != "Wants"
	})
	return t
}
