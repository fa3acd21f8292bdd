package storetest

import (
	"context"

	"github.com/clusterd/clusterd/registry"
)

// PausedList is a store whose lists stop half way, so that a test can look at an incomplete [registry.Cache].
type PausedList struct {
	registry.Store
	Before string          // the first key that is held back; it must be in the listed range
	Resume <-chan struct{} // closed to deliver the rest
}

// List implements [registry.Store].
func (s PausedList) List(ctx context.Context, r registry.Range, how registry.Listing, each func(registry.Part)) error {
	err := s.Store.List(ctx, registry.Range{From: r.From, To: s.Before}, how, func(p registry.Part) {
		how.At = p.Revision
		p.Last = false
		each(p)
	})
	if err != nil {
		return err
	}
	select {
	case <-s.Resume:
	case <-ctx.Done():
		return ctx.Err()
	}
	return s.Store.List(ctx, registry.Range{From: s.Before, To: r.To}, how, each)
}
