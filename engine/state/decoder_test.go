package state

import (
	"errors"
	"testing"

	"github.com/clusterd/clusterd/registry"
)

// TestDecoder: a record says what it says, whatever its neighbour was.
func TestDecoder(t *testing.T) {
	one, two := registry.Encode(&registry.Unit{Generation: 1}), registry.Encode(&registry.Unit{Generation: 2})
	var d UnitDecoder
	for i, step := range []struct {
		value      []byte
		generation uint64 // 0: it is unreadable
	}{{nil, 0}, {one, 1}, {one, 1}, {two, 2}, {[]byte("junk"), 0}, {[]byte("junk"), 0}, {two, 2}, {nil, 0}, {one, 1}} {
		u, err := d.Decode(registry.Record{Key: "units/a.service", Value: step.value})
		if u.GetGeneration() != step.generation || errors.Is(err, registry.ErrUnreadable) != (step.generation == 0) {
			t.Errorf("record %d: got %v, %v; want generation %d", i, u, err, step.generation)
		}
	}
}
