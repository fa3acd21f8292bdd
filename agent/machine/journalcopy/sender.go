package journalcopy

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/calls/monitorcalls"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

const (
	// period is the pause between two rounds. It leaves a busy machine most of the promised 10 s.
	period = 3 * time.Second
	// answerMax is how long another machine may take for a call.
	answerMax = 5 * time.Second
	// reviewEach is how often the log host is chosen again: readers look for it near the front of the
	// present order. Control machines are few, and their events should soon be on one of them.
	reviewEach, reviewControlEach = 10 * time.Minute, 10 * time.Second
	// retryMax is the longest pause between two searches for a log host.
	retryMax = 30 * time.Second
	// warnAfter is how long copying may fail before that is logged. Machines restart.
	warnAfter = time.Minute
	// A round reads scanMin new entries, and scanPerStream more for each stream. If there are more
	// still, it is cheaper to look up the last lines of each stream.
	scanMin, scanPerStream = 500, 10
	// fillGroupsMax is how many groups get their earlier lines in one round. New lines wait meanwhile.
	fillGroupsMax = 4
	// batchBytes is the size from which a batch is sent.
	batchBytes = 1 << 20
)

// Config is what a Sender works with. All fields are needed.
type Config struct {
	Hostname string
	Journal  Journal
	Stamp    func() string      // see [Stamp]
	Units    func() []unit.Name // the cluster's units on this machine
	Control  func() bool        // whether this is a control machine
	// Alone reports that no other machine is alive, and Boot names the boot of a machine that is.
	// Neither may use the network.
	Alone func() bool
	Boot  func(registry.MachineID) string
	// LogHosts and Send make [monitorcalls.LogHostsCall] and [monitorcalls.KeepJournalCall].
	LogHosts func(context.Context) (monitorcalls.LogHosts, error)
	Send     func(context.Context, monitorcalls.LogHost, monitorcalls.JournalBatch) (monitorcalls.JournalReceipt, error)
	Log      *slog.Logger
}

// Sender keeps a copy of this machine's last lines on another machine.
type Sender struct {
	Config
	candidates  []monitorcalls.LogHost // the last ones named; they serve while no control machine answers
	logHost     monitorcalls.LogHost   // zero: none
	logHostBoot string                 // Config.Boot of the log host when it was chosen
	review      time.Time              // when to choose again
	pause       time.Duration          // before the last search; 0 after a round that succeeded
	sent        progress
}

// progress is what one log host has got during one run of its clusterd.
type progress struct {
	machine registry.MachineID
	receipt monitorcalls.JournalReceipt
	stamp   string   // of the journal, before it was last read
	end     position // all new entries up to here were sent
	// filled has the streams of the last round, and whether their earlier lines were sent; nil
	// before the first round.
	filled map[monitorcalls.JournalStream]bool
}

// Run sends until ctx ends. While the journal does not change, it starts no program and sends no lines.
func (s *Sender) Run(ctx context.Context) {
	good, warned := time.Now(), false
	for backoff.Sleep(ctx, period) {
		err := s.round(ctx)
		switch {
		case err != nil && !warned && time.Since(good) > warnAfter && ctx.Err() == nil:
			s.Log.Warn("this machine's last lines and events have no copy on another machine", "error", err)
			warned = true
		case err == nil && s.logHost.Machine != "":
			if warned {
				s.Log.Info("this machine's last lines and events have a copy again", "keeper", s.logHost.Machine)
			}
			good, warned = time.Now(), false
		}
	}
}

func (s *Sender) round(ctx context.Context) (err error) {
	due := !time.Now().Before(s.review)
	switch {
	case s.logHost.Machine == "" && (!due || s.Alone()):
		return nil
	case due || s.Boot(s.logHost.Machine) != s.logHostBoot:
		err = s.chooseLogHost(ctx)
	}
	if err == nil && s.logHost.Machine != "" {
		err = s.update(ctx)
	}
	if err != nil || s.logHost.Machine == "" {
		s.pause = backoff.Double(s.pause, time.Second, retryMax)
		s.logHost, s.review = monitorcalls.LogHost{}, time.Now().Add(s.pause)
		return err
	}
	s.pause = 0
	if soon := time.Now().Add(reviewControlEach); s.Control() && s.review.After(soon) {
		s.review = soon
	}
	return nil
}

// chooseLogHost takes the first candidate that accepts lines. It is no error if there is no candidate.
func (s *Sender) chooseLogHost(ctx context.Context) error {
	asking, cancel := context.WithTimeout(ctx, answerMax)
	defer cancel()
	named, failed := s.LogHosts(asking)
	if failed == nil {
		s.candidates = named.LogHosts
	}
	for _, k := range s.candidates {
		s.logHost, s.logHostBoot = k, s.Boot(k.Machine)
		receipt, err := s.call(ctx, nil)
		if err != nil {
			failed = errors.Join(failed, err)
			continue
		}
		if s.sent.machine != k.Machine || s.sent.receipt != receipt {
			s.sent = progress{machine: k.Machine, receipt: receipt}
		}
		s.review = time.Now().Add(backoff.Jitter(reviewEach))
		return nil
	}
	s.logHost = monitorcalls.LogHost{}
	return failed
}

// update sends the new entries, and the earlier ones of some streams that the log host lacks.
func (s *Sender) update(ctx context.Context) (err error) {
	stamp, streams := s.Stamp(), s.streams()
	end := s.sent.end
	if s.sent.filled == nil {
		end, err = s.Journal.end(ctx)
	} else if stamp != s.sent.stamp {
		end, err = s.sendNew(ctx) // also the last words of units that have just left
	}
	if err != nil {
		return err
	}
	filled := make(map[monitorcalls.JournalStream]bool, len(streams))
	for _, stream := range streams {
		filled[stream] = s.sent.filled[stream]
	}
	s.sent.stamp, s.sent.end, s.sent.filled = stamp, end, filled
	lacking := groups(slices.DeleteFunc(streams, func(stream monitorcalls.JournalStream) bool { return filled[stream] }))
	for _, group := range lacking[:min(len(lacking), fillGroupsMax)] {
		if err := s.sendLast(ctx, group, time.Time{}); err != nil {
			return err
		}
		for _, stream := range group {
			filled[stream] = true
		}
	}
	return nil
}

func (s *Sender) streams() []monitorcalls.JournalStream {
	streams := []monitorcalls.JournalStream{monitorcalls.AuditStream, monitorcalls.EventStream, monitorcalls.DaemonStream}
	for _, name := range s.Units() {
		if name, _ = name.StandsInFor(); name.Type() != "slice" { // a slice's lines are those of its units
			streams = append(streams, monitorcalls.JournalStream(name))
		}
	}
	return streams
}

// sendNew sends what the streams of the last round have got since, and returns the journal's end.
func (s *Sender) sendNew(ctx context.Context) (position, error) {
	streams := s.sent.filled
	found, end, err := s.Journal.after(ctx, s.sent.end, scanMin+scanPerStream*len(streams))
	if err == nil && found != nil {
		maps.DeleteFunc(found, func(stream monitorcalls.JournalStream, _ []string) bool {
			_, ours := streams[stream]
			return !ours
		})
		return end, s.send(ctx, found)
	}
	// There are too many entries, or the cursor is no longer valid.
	if end, err = s.Journal.end(ctx); err != nil {
		return end, err
	}
	since := s.sent.end.time
	if end.time.Before(since) { // the clock was set back
		since = time.Time{}
	}
	for _, group := range groups(slices.Collect(maps.Keys(streams))) {
		if err := s.sendLast(ctx, group, since); err != nil {
			return end, err
		}
	}
	return end, nil
}

func (s *Sender) sendLast(ctx context.Context, group []monitorcalls.JournalStream, since time.Time) error {
	found, err := s.Journal.last(ctx, group, since)
	if err != nil {
		return err
	}
	return s.send(ctx, found)
}

func (s *Sender) send(ctx context.Context, found entries) error {
	for _, batch := range batches(found) {
		receipt, err := s.call(ctx, batch)
		if err != nil {
			return err
		}
		if receipt != s.sent.receipt {
			return fmt.Errorf("machine %s: its clusterd was restarted", s.logHost.Machine.Short())
		}
	}
	return nil
}

// batches divides those entries that a copy would keep.
func batches(found entries) (all []entries) {
	room := 0
	for stream, lines := range found {
		for _, line := range lines[max(0, len(lines)-stream.Kept()):] {
			if room <= 0 {
				all, room = append(all, entries{}), batchBytes
			}
			batch := all[len(all)-1]
			batch[stream], room = append(batch[stream], line), room-len(line)
		}
	}
	return all
}

func (s *Sender) call(ctx context.Context, batch entries) (monitorcalls.JournalReceipt, error) {
	ctx, cancel := context.WithTimeout(ctx, answerMax)
	defer cancel()
	receipt, err := s.Send(ctx, s.logHost, monitorcalls.JournalBatch{Hostname: s.Hostname, Entries: batch})
	if err != nil {
		err = fmt.Errorf("machine %s: %w", s.logHost.Machine.Short(), err)
	}
	return receipt, err
}
