package gossip

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
)

// UseKeys encrypts with one key from now on, and accepts another one, too. other may be empty.
func (g *Gossip) UseKeys(active, other []byte) error {
	err := errors.Join(g.keys.AddKey(active), g.keys.UseKey(active))
	if len(other) > 0 {
		err = errors.Join(err, g.keys.AddKey(other))
	}
	for _, key := range slices.Clone(g.keys.GetKeys()) {
		if !bytes.Equal(key, active) && !bytes.Equal(key, other) {
			err = errors.Join(err, g.keys.RemoveKey(key))
		}
	}
	if err != nil {
		return fmt.Errorf("change the keys of gossip: %w", err)
	}
	return nil
}
