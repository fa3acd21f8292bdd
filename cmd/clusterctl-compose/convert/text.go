package convert

import (
	"slices"

	"github.com/clusterd/clusterd/cmd/internal/compose"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
)

const cluster = "X-Cluster"

// text is a unit file that is being written.
type text struct {
	place compose.Place // of the whole
	lines []line
}

type line struct {
	container.Assignment
	place compose.Place
}

func (t *text) set(at compose.Place, section, key, value string) {
	t.lines = append(t.lines, line{container.Assignment{Section: section, Key: key, Value: value}, at})
}

func (t *text) has(section, key string) bool {
	return slices.ContainsFunc(t.lines, func(l line) bool { return l.Section == section && l.Key == key })
}

func (t *text) drop(section, key string) {
	t.lines = slices.DeleteFunc(t.lines, func(l line) bool { return l.Section == section && l.Key == key })
}

func (t *text) unit(file, service string) compose.Unit {
	u := compose.Unit{File: file, Service: service}
	write := func(at compose.Place, text string) {
		u.Text, u.Places = append(u.Text, text+"\n"...), append(u.Places, at)
	}
	for _, section := range []string{"Unit", container.Section, "Network", "Volume", "Build", "Service", unit.ComposeSection, "Timer", cluster} {
		begun := false
		for _, l := range t.lines {
			if l.Section != section {
				continue
			}
			if !begun && len(u.Text) > 0 {
				write(t.place, "")
			}
			if !begun {
				write(t.place, "["+section+"]")
			}
			begun = true
			write(l.place, l.Key+"="+l.Value)
		}
	}
	return u
}
