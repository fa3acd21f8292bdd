//go:build linux

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/clusterd/clusterd/agent"
	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/agent/service/replicator/hostsim"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// simSystemd is one boot of systemd, with nsrun. A unit with /bin/false fails, one with /bin/hang
// never finishes its start, and all others run. Volumes are those mounted at /mnt/NAME.
type simSystemd struct {
	local
	disk *hostsim.Machine
	news chan struct{}

	mu      sync.Mutex
	units   map[unit.Name]agent.State
	changed map[unit.Name]agent.Status
	mounts  map[unit.Name][]store.Volume
}

func newSimSystemd(disk *hostsim.Machine) *simSystemd {
	return &simSystemd{disk: disk, news: make(chan struct{}, 1), units: map[unit.Name]agent.State{}, changed: map[unit.Name]agent.Status{}, mounts: map[unit.Name][]store.Volume{}}
}

func (*simSystemd) Forget(unit.Name) {}

func (s *simSystemd) Observe(_ context.Context, names []unit.Name) (map[unit.Name]agent.State, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	states := map[unit.Name]agent.State{}
	for _, name := range names {
		states[name] = s.units[name]
	}
	return states, nil
}

func (s *simSystemd) Status(ctx context.Context, name unit.Name, w io.Writer) (exit int, err error) {
	active := must(s.Observe(ctx, []unit.Name{name}))[name].Active
	if _, err = fmt.Fprintf(w, "● %s\n     Active: %s\n", name, active); active != "active" {
		exit = 3
	}
	return exit, err
}

func (s *simSystemd) Watch(ctx context.Context, changed func(unit.Name, agent.Status)) error {
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-s.news:
		}
		s.mu.Lock()
		all := maps.Clone(s.changed)
		clear(s.changed)
		s.mu.Unlock()
		for name, status := range all {
			changed(name, status)
		}
	}
}

func (s *simSystemd) change(name unit.Name, edit func(*agent.State)) agent.State {
	s.mu.Lock()
	defer s.mu.Unlock()
	u := s.units[name]
	if edit(&u); u.Active != "active" {
		delete(s.mounts, name)
	}
	if u.Status != s.units[name].Status {
		s.changed[name] = u.Status
		hook.Signal(s.news)
	}
	s.units[name] = u
	return u
}

func (s *simSystemd) Do(ctx context.Context, step agent.Request) error {
	if !backoff.Sleep(ctx, 10*time.Millisecond) {
		return ctx.Err()
	}
	switch step.Verb {
	case agent.Write, agent.Remove:
		s.change(step.Unit, func(u *agent.State) { u.File, u.DropIn = step.File, step.DropIn })
	case agent.Stop, agent.Gone, agent.ResetFailed:
		s.change(step.Unit, func(u *agent.State) {
			if step.Verb == agent.Stop || u.Active == "failed" {
				u.Status = agent.Status{}
			}
		})
	case agent.Start, agent.Restart:
		step.Begun()
		switch s.change(step.Unit, func(u *agent.State) { s.start(step, u) }).Active {
		case "failed":
			return &agent.Failure{Unit: step.Unit, Why: "exit status 1"}
		case "activating":
			<-ctx.Done()
			return ctx.Err()
		}
	}
	return nil
}

func (s *simSystemd) start(step agent.Request, u *agent.State) {
	if step.Verb == agent.Start && u.Active == "active" {
		return
	}
	fails := bytes.Contains(u.File, []byte("/bin/false"))
	delete(s.mounts, step.Unit)
	for _, found := range regexp.MustCompile(`:/mnt/(\w+)`).FindAllStringSubmatch(string(u.File), -1) {
		_, err := s.disk.Store.Volumes().Ensure(found[1])
		fails = fails || err != nil
		volume := store.Volume{Name: found[1], Source: s.disk.Store.Volumes().Dir(found[1])}
		s.mounts[step.Unit] = append(s.mounts[step.Unit], volume)
	}
	u.Status = agent.Status{Load: "loaded", Active: "active", Sub: "running", Result: "success", MainPID: 7, Since: time.Now()}
	if fails {
		u.Active, u.Sub, u.Result, u.ExitStatus, u.MainPID = "failed", "failed", "exit-code", 1, 0
	} else if bytes.Contains(u.File, []byte("/bin/hang")) {
		u.Active, u.Sub = "activating", "start"
	}
}

func (s *simSystemd) kill(_ context.Context, names ...unit.Name) (ran []unit.Name, _ error) {
	for _, name := range names {
		s.change(name, func(u *agent.State) {
			if u.Active == "active" {
				u.Active, u.Sub, ran = "failed", "failed", append(ran, name)
			}
		})
	}
	return ran, nil
}

func (s *simSystemd) containers() (all []*store.Container) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(s.mounts)) {
		c := &store.Container{Live: &store.Live{}}
		c.Name, c.Unit, c.Volumes = name.Prefix(), string(name), s.mounts[name]
		all = append(all, c)
	}
	return all
}

// simJournal has what the daemons of all machines have logged, with journald's fields.
type simJournal struct {
	mu      sync.Mutex
	entries []map[string]string
	text    strings.Builder
}

func (j *simJournal) logger(host string) *slog.Logger {
	return slog.New(slog.NewJSONHandler(j, nil)).With("on", host)
}

func (j *simJournal) Write(line []byte) (int, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	var attributes map[string]json.RawMessage
	if err := json.Unmarshal(line, &attributes); err != nil {
		return 0, err
	}
	entry := map[string]string{"__REALTIME_TIMESTAMP": fmt.Sprint(time.Now().UnixMicro())}
	for key, value := range attributes {
		entry["CLUSTERD_"+strings.ToUpper(key)] = strings.Trim(string(value), `"`)
	}
	entry["MESSAGE"] = entry["CLUSTERD_MSG"]
	j.entries = append(j.entries, entry)
	return j.text.Write(line)
}

func (j *simJournal) Entries(_ context.Context, r api.JournalRequest, w io.Writer) error {
	j.mu.Lock()
	entries := slices.Clone(j.entries)
	j.mu.Unlock()
	if r.Reverse {
		slices.Reverse(entries)
	}
	for _, entry := range entries {
		if slices.ContainsFunc(r.Fields, func(fields []string) bool { return hasFields(entry, fields) }) {
			if err := json.NewEncoder(w).Encode(entry); err != nil {
				return err
			}
		}
	}
	return nil
}

func hasFields(entry map[string]string, fields []string) bool {
	return !slices.ContainsFunc(fields, func(field string) bool {
		key, _, _ := strings.Cut(field, "=")
		return !slices.Contains(fields, key+"="+entry[key])
	})
}
