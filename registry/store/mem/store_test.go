package mem_test

import (
	"errors"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/store/mem"
	"github.com/clusterd/clusterd/registry/store/storetest"
)

func TestStore(t *testing.T) {
	storetest.Run(t, func(*testing.T) registry.Store { return mem.New(mem.Options{}) })
}

// A store that begins with records knows their revisions, and nothing before them.
func TestStoreOfRecords(t *testing.T) {
	s := mem.New(mem.Options{First: 7, Records: []registry.Record{{Key: "units/a", Value: []byte("1"), Created: 3, Modified: 5, Lease: 9}}})
	found, err := s.Range(t.Context(), registry.Single("units/a"))
	if err != nil || found.Revision != 7 || len(found.Records) != 1 || found.Records[0].Created != 3 || found.Records[0].Modified != 5 || found.Records[0].Lease != 0 {
		t.Fatalf("found %+v, %v", found, err)
	}
	if news := <-s.Watch(t.Context(), registry.Single("units/a"), 4); !errors.Is(news.Err, registry.ErrCompacted) {
		t.Errorf("a watch from before: %+v", news)
	}
	next, err := s.Commit(t.Context(), []registry.Precondition{{Key: "units/a", Modified: 5}}, []registry.Op{{Key: "units/a", Value: []byte("2")}})
	if err != nil || next != 8 {
		t.Errorf("changed at revision %d, %v", next, err)
	}
}
