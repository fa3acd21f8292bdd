package protocol

import (
	"errors"
	"testing"

	"github.com/clusterd/clusterd/registry"
)

// primaryA is the sender of all messages of term 3.
var primaryA = Sender{Machine: "a", Term: "1.3"}

func TestRoundsUnderANewOrder(t *testing.T) {
	type decisions struct{ isPrimary, allowsRounds, roundsGoOn bool }
	for name, tt := range map[string]struct {
		order *registry.Dataset
		want  decisions
	}{
		"a hand-over keeps the term":      {order(handingOver), decisions{true, true, true}},
		"other standbys begin new rounds": {order(dropsB), decisions{true, true, false}},
		"a removal ends the rounds":       {order(removed), decisions{true, false, false}},
		"an election ends everything":     {order(electing), decisions{}},
		"so does a withdrawn order":       {nil, decisions{}},
	} {
		got := decisions{primaryA.IsPrimaryIn(tt.order), AllowsRounds(tt.order), RoundsGoOn(order(), tt.order)}
		if got != tt.want {
			t.Errorf("%s: got %+v, want %+v", name, got, tt.want)
		}
	}
	if (Sender{Machine: "c", Term: primaryA.Term}).IsPrimaryIn(order()) {
		t.Error("a standby passes for the holder")
	}
}

func TestOffer(t *testing.T) {
	newest := snapshot(3, 9)
	for name, tt := range map[string]struct {
		offer  Offer
		listed registry.SnapshotID
		want   error
	}{
		"an increment":              {Offer{snapshot(3, 10), newest}, noSnapshot, nil},
		"a whole copy":              {Offer{snapshot(3, 10), noSnapshot}, newest, nil},
		"the same snapshot":         {Offer{newest, newest}, newest, errNotNewer},
		"an older snapshot":         {Offer{snapshot(3, 8), newest}, newest, errNotNewer},
		"another term":              {Offer{snapshot(4, 10), newest}, newest, errNotNewer},
		"a late stream has arrived": {Offer{snapshot(3, 10), snapshot(3, 8)}, snapshot(3, 8), errChanged},
	} {
		if got := tt.offer.Check(term(3), newest, tt.listed); !errors.Is(got, tt.want) {
			t.Errorf("%s: got %v, want %v", name, got, tt.want)
		}
	}
}
