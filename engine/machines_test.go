package engine

import (
	"fmt"
	"io"
	"log/slog"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/version"
)

func record(key string, m registry.Message) registry.Event {
	return registry.Event{Record: registry.Record{Key: key, Value: registry.Encode(m), Created: 1, Modified: 1}}
}

// How long a machine is away is counted by the leader's clock if it saw the
// machine leave, so that one whose clock is behind keeps its units, too.
func TestAwayLimitDoesNotTrustTheMachinesClock(t *testing.T) {
	for _, test := range []struct {
		name  string
		news  bool
		clock time.Duration // the machine's, ahead
		want  placement.State
	}{
		{"clock an hour behind, seen to leave", true, -time.Hour, placement.Held},
		{"clock an hour ahead, seen to leave", true, time.Hour, placement.Held},
		{"left an hour before this leader came", false, -time.Hour, placement.Lost},
		{"left a minute before this leader came", false, -time.Minute, placement.Held},
	} {
		t.Run(test.name, func(t *testing.T) {
			x := newIndex(slog.New(slog.NewTextHandler(io.Discard, nil)), Timing{}.WithDefaults(), silent{}, netip.Prefix{})
			x.Listed = test.news
			x.apply(record(registry.MachineKey("m1"), version.Current.MarkMachine(&registry.Machine{Hostname: "m1"})), start)
			x.apply(record(registry.AwayKey("m1"), &registry.Away{SinceUnixMs: start.Add(test.clock).UnixMilli()}), start)
			x.apply(registry.Event{Record: registry.Record{Key: registry.AliveKey("m1")}, Deleted: true}, start.Add(5*time.Second))
			got := x.Timing.Judge(x.Machines.ByID["m1"], silent{}, start.Add(6*time.Second))
			if got.State != test.want {
				t.Errorf("judged %v (%s), want %v", got.State, got.Why, test.want)
			}
			if test.news {
				if late := x.Timing.Judge(x.Machines.ByID["m1"], silent{}, start.Add(15*time.Minute)); late.State != placement.Lost {
					t.Errorf("after the limit it is %v (%s)", late.State, late.Why)
				}
			}
		})
	}
}

func TestBrakeIsASetting(t *testing.T) {
	for _, test := range []struct {
		brake   float64
		missing int
		want    bool
	}{{0, 2, false}, {0, 3, true}, {0.2, 1, true}, {0.8, 3, false}, {1, 4, false}} {
		x := newIndex(slog.New(slog.NewTextHandler(io.Discard, nil)), Timing{Brake: test.brake}.WithDefaults(), silent{}, netip.Prefix{})
		for i := range 4 {
			id := registry.MachineID(fmt.Sprintf("m%d", i))
			x.apply(record(registry.MachineKey(id), version.Current.MarkMachine(&registry.Machine{Hostname: string(id)})), start)
			if i >= test.missing {
				x.apply(record(registry.AliveKey(id), &registry.Alive{Incarnation: "boot1"}), start)
			}
		}
		if x.Machines.JudgeBrake(start); x.Machines.Braked != test.want {
			t.Errorf("brake %v, %d of 4 missing: %v", test.brake, test.missing, x.Machines.Braked)
		}
	}
}

// doubting is gossip that suspects all machines, as after a pause of its own machine.
type doubting struct{ silent }

func (doubting) Liveness(registry.MachineID) Liveness { return Suspect }

func TestDoubtBrakesWithoutAnEvent(t *testing.T) {
	var log strings.Builder
	x := newIndex(slog.New(slog.NewTextHandler(&log, nil)), Timing{}.WithDefaults(), doubting{}, netip.Prefix{})
	for _, id := range []registry.MachineID{"m1", "m2", "m3"} {
		x.apply(record(registry.MachineKey(id), version.Current.MarkMachine(&registry.Machine{Hostname: string(id)})), start)
		x.apply(record(registry.AliveKey(id), &registry.Alive{Incarnation: "boot1"}), start)
	}
	for want, id := range []registry.MachineID{"m1", "m2"} {
		x.apply(registry.Event{Record: registry.Record{Key: registry.AliveKey(id)}, Deleted: true}, start)
		x.Machines.JudgeBrake(start)
		if got := strings.Count(log.String(), "too many machines are missing"); got != want || !x.Machines.Braked {
			t.Errorf("without %s: %d events, want %d; braked: %t", id, got, want, x.Machines.Braked)
		}
	}
}

// A write may take a while. A machine that is restored meanwhile keeps its units.
func TestADrainThatHasEndedMovesNothing(t *testing.T) {
	w := newWorld(t, `
		machine m1 drained
		machine m2
		unit a.service launched
		assigned m1 a.service launched
		observed m1 a.service active`)
	x := w.index(nil)
	w.feed(x, start)
	late := x.decided(start)
	w.say("restore m1")
	k := w.committer()
	if o := k.commit(t.Context(), late); len(o.written) > 0 || len(o.undone) != 1 {
		t.Errorf("written %v, undone %v", o.written, o.undone)
	}
	if got := w.assignments(); got != "m1/a.service launched" {
		t.Errorf("assignments are %q", got)
	}
}
