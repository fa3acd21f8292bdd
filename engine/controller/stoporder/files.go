package stoporder

import (
	"slices"
	"time"

	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/unit"
)

const (
	// waitMin covers systemd's default of 90 s, and the requests that a unit finishes before its stop.
	waitMin = 2 * time.Minute
	waitMax = time.Hour
)

// link says that one unit has to stop before another.
type link struct{ dependent, dependency unit.Name }

// files parses units' files. It keeps the last one, since instances follow each other.
type files struct {
	records   *state.Records
	last      state.Parsed
	unordered bool // the last file has no links
}

func (fs *files) parse(u *state.Unit) state.Parsed {
	h := unit.Hash(u.Record.GetFile())
	if h == fs.last.Hash {
		return fs.last
	}
	text := fs.records.Text(h)
	if text == nil {
		return state.Parsed{}
	}
	fs.last = state.Parse(u.Name, text)
	fs.last.Hash, fs.unordered = h, len(linksIn(u.Name, fs.last)) == 0
	return fs.last
}

func (fs *files) linksOf(u *state.Unit) []link {
	if p := fs.parse(u); !fs.unordered {
		return linksIn(u.Name, p)
	}
	return nil
}

func linksIn(name unit.Name, p state.Parsed) (links []link) {
	if p.Err != nil || p.Runs == nil {
		return nil
	}
	for _, d := range p.Runs.Dependencies(name) {
		switch d.Kind {
		case "After", "Requires", "Requisite", "BindsTo", "PartOf": // systemd passes a stop on along the last four
			links = append(links, link{name, d.Unit})
		case "Before":
			links = append(links, link{d.Unit, name})
		}
	}
	options, _ := p.File.Options(name) // a unit with bad options was never placed
	for _, other := range options.After {
		links = append(links, link{name, unit.Name(other)})
	}
	// Every container comes after this target of the machine.
	return slices.DeleteFunc(links, func(l link) bool { return l.dependency == "network-online.target" })
}

// waitFor is how long others wait for a unit's stop.
func (fs *files) waitFor(u *state.Unit) time.Duration {
	f := fs.parse(u).Runs
	if f == nil {
		return waitMin
	}
	v, isSet := f.Last("Service", "TimeoutStopSec")
	if !isSet {
		v, _ = f.Last("Service", "TimeoutSec")
	}
	timeout, isValid := unit.ParseSpan(v.Text, time.Second)
	if isValid && timeout == 0 { // the same as infinity
		return waitMax
	}
	return waitMin + min(timeout, waitMax-waitMin)
}
