package sim

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// stack is a compose project in which each service comes after the one before it.
type stack []layer

// layer is one service of a stack.
type layer struct {
	name      string
	shape     shape
	form      form
	does      string // its program; empty: checked
	options   string // lines of [X-Cluster]
	retries   int
	unchanged bool
}

// form is how a service's file is written.
type form int

const (
	composeProgram form = iota
	composeContainer
	plainUnit
)

// shape is which units and copies a service has.
type shape int

const (
	single shape = iota
	oneshot
	startsFirst
	instances
	withDropIn // the last instance has another text
	numbered   // separate units, each after the one before, as replicas with a volume are
	global
)

func (s shape) copies() int {
	if s >= instances {
		return 3
	}
	return 1
}

// available is how many copies serve throughout an update.
func (s shape) available() int {
	if s == startsFirst {
		return 1
	}
	return s.copies() - 1
}

func (s stack) with(i int, does string) stack {
	s = slices.Clone(s)
	s[i].does = does
	return s
}

func (s stack) withOwnSettle() stack {
	s = slices.Clone(s)
	for i := range s {
		s[i].options += "UpdateSettle=10s\n"
	}
	return s
}

func (l layer) units() (names []string) {
	separator := map[shape]string{instances: "@", withDropIn: "@", numbered: "-"}[l.shape]
	if separator == "" {
		return []string{l.stem() + ".service"}
	}
	for i := range l.shape.copies() {
		names = append(names, fmt.Sprint(l.stem(), separator, i+1, ".service"))
	}
	return names
}

// stem begins with the kind by which the general rules know a unit.
func (l layer) stem() string {
	return cmp.Or(map[shape]string{global: globalKind, oneshot: "job", startsFirst: firstKind}[l.shape], "web") + "-" + l.name
}

func (l layer) text(version string, after []string, i int) string {
	if l.unchanged {
		version = ""
	}
	service := fmt.Sprintf("ExecStart=/bin/serve %s %s\n", cmp.Or(l.does, checked), version)
	switch {
	case l.shape == oneshot:
		service += "Type=oneshot\n"
	case l.does == notifies:
		service += "Type=notify\n"
	case l.shape == withDropIn && i == 2:
		service += "Nice=1\n"
	}
	if l.shape == numbered && i > 0 {
		after = append(slices.Clone(after), l.units()[i-1])
	}
	options := l.options + map[shape]string{global: "Global=yes\n", startsFirst: "UpdateOrder=start-first\n"}[l.shape]
	if l.form == composeContainer {
		service = strings.Replace(service, "ExecStart=", "[Container]\nImage=site\nHealthCmd=check\nExec=", 1)
	}
	if strings.Contains(l.does, uncheckedSite) {
		service = strings.Replace(service, "HealthCmd=check\n", "", 1)
	}
	text := fmt.Sprintf("[Unit]\nAfter=%s\n[Service]\n%s[X-Cluster]\n%s", strings.Join(after, " "), service, options)
	if l.form == plainUnit {
		return text
	}
	return text + fmt.Sprintf("[X-Compose]\nService=%s\nRetries=%d\n", l.name, l.retries)
}

func (s stack) files(version string) directory {
	d := directory{}
	var after []string
	for _, l := range s {
		for i, name := range l.units() {
			d[unit.Name(name)] = l.text(version, after, i)
		}
		after = l.units()
	}
	return d
}

// update is what the machines ran during a release, by service. Times count from its beginning.
type update struct {
	fewest        map[string]int           // copies that served at once
	first, second map[string]time.Duration // when that many copies had begun the new version
	all           map[string]time.Duration // when all served it
	ended         time.Duration
}

func (u update) String() string {
	return fmt.Sprintf("fewest %v, first %v, second %v, all %v, ended %v", u.fewest, u.first, u.second, u.all, u.ended)
}

// deploy releases a new version of a stack, which has to end in a phase.
func (w *world) deploy(s stack, want registry.ReleasePhase) update {
	return w.deployAs(fmt.Sprintf("release-%d.", w.project.releases), s, want)
}

// deployAs is deploy for a version that the stack may have had before.
func (w *world) deployAs(version string, s stack, want registry.ReleasePhase) update {
	began := time.Now()
	within := 3 * time.Minute
	// Three checks that hang take that long.
	if strings.Contains(s[0].does, webServer) || strings.Contains(s[0].does, uncheckedSite) {
		within *= 2
	}
	u := update{fewest: map[string]int{}, first: map[string]time.Duration{}, second: map[string]time.Duration{}, all: map[string]time.Duration{}}
	for _, l := range s {
		u.fewest[l.name] = l.shape.copies()
	}
	w.project.observe = func() {
		for _, l := range s {
			u.note(l, w.census(l, version), time.Since(began))
		}
	}
	w.release(s.files(version), want, within)
	u.ended = time.Since(began)
	w.run(2 * settleTime)
	w.project.observe = nil
	w.say("update: %v", u)
	for _, l := range s {
		c := w.census(l, version)
		if l.shape != oneshot && c.serving != l.shape.copies() {
			w.broken("%d copies of %s serve after the release", c.serving, l.name)
		}
		if want == rolledBack && c.begun > 0 {
			w.broken("%s keeps the new version after the rollback", l.name)
		}
	}
	return u
}

// census counts the copies of a service.
type census struct {
	serving int
	begun   int // that run the new version
	updated int // that serve it, without stand-ins
}

func (w *world) census(l layer, version string) (c census) {
	for _, m := range w.machines {
		for name, r := range m.systemd.runs {
			if !r.alive() || !strings.Contains(string(name), "-"+l.name) {
				continue
			}
			isNew := strings.Contains(r.file, version)
			if isNew {
				c.begun++
			}
			hasCheck := strings.Contains(r.file, checked) || strings.Contains(r.file, webServer)
			failsCheck := hasCheck && r.health != "healthy"
			if r.active != "active" || failsCheck || !r.answers() {
				continue
			}
			c.serving++
			if _, standIn := name.StandsInFor(); isNew && !standIn {
				c.updated++
			}
		}
	}
	return c
}

func (u update) note(l layer, c census, at time.Duration) {
	once := func(times map[string]time.Duration, reached bool) {
		if reached && times[l.name] == 0 {
			times[l.name] = at
		}
	}
	u.fewest[l.name] = min(u.fewest[l.name], c.serving)
	once(u.first, c.begun > 0)
	once(u.second, c.begun > 1)
	once(u.all, c.updated == l.shape.copies())
}
