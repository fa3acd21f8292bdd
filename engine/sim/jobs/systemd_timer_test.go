package jobs

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/agent"
	"github.com/clusterd/clusterd/unit"
)

// everyPeriod is the one recurring calendar that the model knows.
const (
	everyPeriod = "*:0/5"
	period      = 5 * time.Minute
)

// timer is an active timer, as systemd.timer(5) describes it.
type timer struct {
	file      *unit.File
	status    agent.Status
	started   time.Time
	triggered time.Time // since it was started; status.LastTrigger may be the stamp
	elapse    *time.Timer
}

func timerOf(service unit.Name) unit.Name { return unit.Name(service.Prefix() + ".timer") }
func serviceOf(timer unit.Name) unit.Name { return unit.Name(timer.Prefix() + ".service") }

func latest(times ...time.Time) time.Time { return slices.MaxFunc(times, time.Time.Compare) }

func (s *manager) isStopping(context.Context) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.stopping
}

// doTimer carries out a step of a timer; it is called with the lock held.
func (s *manager) doTimer(step agent.Request) error {
	u := step.Unit
	switch step.Verb {
	case agent.Write:
		s.files[u], s.dropIns[u] = step.File, step.DropIn
	case agent.Remove:
		delete(s.files, u)
		delete(s.dropIns, u)
	case agent.Stop:
		if t := s.timers[u]; t != nil {
			t.elapse.Stop()
			delete(s.timers, u)
		}
	case agent.Start:
		if s.files[serviceOf(u)] == nil {
			return &agent.Missing{Unit: serviceOf(u)}
		}
		f, err := unit.Parse(string(u), slices.Concat(s.files[u], s.dropIns[u]))
		if err != nil {
			return err
		}
		step.Begun()
		if step.Schedule != nil && !step.Schedule.Stamp.IsZero() {
			s.stamps[u] = step.Schedule.Stamp
		}
		t := &timer{file: f, started: time.Now(), status: agent.Status{Load: "loaded", Active: "active"}}
		if f.IsPersistent() {
			if t.status.LastTrigger = s.stamps[u]; t.status.LastTrigger.IsZero() {
				s.stamps[u] = time.Now()
			}
		}
		s.timers[u] = t
		s.wait(u, t)
	}
	return nil
}

// waitAgain lets the timers whose run has ended wait for the next.
func (s *manager) waitAgain() {
	for u, t := range s.timers {
		if r := s.runs[serviceOf(u)]; t.status.Sub == "running" && r.active != "activating" {
			s.wait(u, t)
		}
	}
	s.tell()
}

func (s *manager) wait(u unit.Name, t *timer) {
	t.status.Sub, t.status.Since, t.status.NextTrigger = "elapsed", time.Now(), time.Time{}
	t.elapse = time.AfterFunc(time.Hour, func() { s.trigger(u, t) })
	t.elapse.Stop()
	if due := s.due(u, t); len(due) > 0 {
		t.status.Sub, t.status.NextTrigger = "waiting", slices.MinFunc(due, time.Time.Compare)
		t.elapse.Reset(max(time.Until(t.status.NextTrigger), 0) + 250*time.Microsecond) // never just when the power is cut
	}
	s.tell()
}

// due returns the next time of each line of a timer.
func (s *manager) due(u unit.Name, t *timer) (times []time.Time) {
	last, service := t.status.LastTrigger, run{}
	if r := s.runs[serviceOf(u)]; r != nil {
		service = *r
	}
	for key, from := range map[string]time.Time{
		"OnActiveSec": t.started, "OnBootSec": s.booted,
		"OnUnitActiveSec": latest(service.began, t.triggered), "OnUnitInactiveSec": latest(service.ended, t.triggered),
	} {
		for _, v := range t.file.Values("Timer", key) {
			span, _ := unit.ParseSpan(v.Text, time.Second)
			spent := !strings.HasPrefix(key, "OnUnit") && !last.IsZero() && from.Add(span).Before(time.Now())
			if !from.IsZero() && !spent {
				times = append(times, from.Add(span))
			}
		}
	}
	if last.IsZero() {
		last = t.started
	}
	for _, v := range t.file.Values("Timer", "OnCalendar") {
		at, err := time.Parse("2006-01-02 15:04:05 MST", v.Text)
		switch {
		case v.Text == everyPeriod:
			times = append(times, last.Truncate(period).Add(period))
		case err != nil:
			s.t.Errorf("%s: %v", u, err)
		case at.After(last):
			times = append(times, at)
		}
	}
	return times
}

func (s *manager) trigger(u unit.Name, t *timer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopping || s.timers[u] != t || s.files[serviceOf(u)] == nil {
		return
	}
	t.triggered = time.Now()
	t.status.Sub, t.status.Since, t.status.LastTrigger, t.status.NextTrigger = "running", t.triggered, t.triggered, time.Time{}
	if t.file.IsPersistent() {
		s.stamps[u] = t.triggered
	}
	if r := s.runs[serviceOf(u)]; r == nil || r.active != "activating" {
		s.begin(serviceOf(u))
	}
	s.tell()
}
