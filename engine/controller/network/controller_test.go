package network

import (
	"log/slog"
	"net/netip"
	"testing"
	"time"

	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// texts is a registry that only answers lookups.
type texts struct {
	state.View
	byKey map[string][]byte
}

func (v texts) Get(key string) (registry.Record, bool) {
	text, ok := v.byKey[key]
	return registry.Record{Key: key, Value: text, Modified: 1}, ok
}

type neverRestored struct{}

func (neverRestored) UnheardMachines() []registry.MachineID { return nil }

func (neverRestored) MayHold(registry.MachineID, unit.Network) bool { return true }

func TestNothingIsParsedWithoutAnOverlay(t *testing.T) {
	s, view := state.New(slog.New(slog.DiscardHandler), state.Timing{}, nil), texts{byKey: map[string][]byte{}}
	s.Records.SetView(view)
	ns := New(s, netip.Prefix{}, neverRestored{}, nil)
	for name, text := range map[unit.Name]string{
		"web.service":           "[Container]\nImage=example.com/app\nNetwork=shop.network\n",
		"other.service":         "[Container]\nImage=example.com/app\nNetwork=other.network\n",
		"other-network.service": "[Network]\n",
	} {
		h := unit.HashOf([]byte(text))
		view.byKey[registry.FileKey(h)] = []byte(text)
		view.byKey[registry.UnitKey(name)] = registry.Encode(&registry.Unit{File: string(h), Target: registry.Target_INACTIVE, Generation: 1})
		file, _ := view.Get(registry.FileKey(h))
		s.Files.Apply(h, registry.Event{Record: file})
		ns.members.note(s.Records.Unit(name), nil)
	}
	if len(ns.Decide(time.Time{})) > 0 || ns.members.parsed.Hash != "" || ns.addresses != nil {
		t.Error("there was work to do without an overlay network")
	}
	if len(ns.members.unread) != 2 {
		t.Errorf("the possible members are %v, want both containers", ns.members.unread)
	}
}

func TestACorrectedShortageReachesPlacement(t *testing.T) {
	limits := newOverlayLimits(state.New(slog.New(slog.DiscardHandler), state.Timing{}, nil))
	key := registry.NetworkKey("shop")
	for _, want := range []registry.Shortage{registry.Shortage_SHORTAGE_REPORTS, registry.Shortage_SHORTAGE_SLICES} {
		value := registry.Encode(&registry.Network{Full: "it is full", Shortage: want})
		event := registry.Event{Record: registry.Record{Key: key, Value: value}}
		limits.applyNetwork(key[len(registry.NetworksPrefix):], event)
		if got := limits.Cluster.Network("shop").Lacks; got != want {
			t.Errorf("placement has %v, want %v", got, want)
		}
	}
}
