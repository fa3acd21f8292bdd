package pool

import (
	"fmt"
	"math"
	"testing"
)

func TestMeasure(t *testing.T) {
	p, live := newLive(t)
	shell(t, live, `take() { btrfs subvolume snapshot -r . ../$1; }
		fallocate -l 1M always; cp --reflink always twin; truncate -s 9G sparse
		fallocate -l 2M first; fallocate -l 4M both; take 1; rm first
		fallocate -l 8M second; take 2; rm second both
		fallocate -l 16M new; for i in $(seq 1000); do printf %1000s >small$i; done; sync -f .`)
	all, err := Measure(t.Context(), live, p.Dir+"/2", p.Dir+"/gone", p.Dir+"/1")
	must(t, err)
	got := ""
	for _, u := range all {
		got += fmt.Sprintf("%d/%d ", u.AddedBytes/mib, u.OwnBytes/mib)
	}
	if want := "17/16 12/8 0/0 2/2 "; got != want {
		t.Errorf("added/own MiB: got %s, want %s", got, want)
	}
	counted := limit(t, p, live, 100*mib) - all[0].AddedBytes
	if guess := all[0].MetadataBytes; guess < counted/2 || guess > counted*2 {
		t.Errorf("metadata: estimated %d bytes, and the kernel counts %d", guess, counted)
	}
}

func TestManyExtentsAreSampled(t *testing.T) {
	const count, page = 1_000_000, 8192
	s, all := newSample(), make([]Usage, 2)
	for subvolume := range all {
		for i := range count { // they share half
			s.add(subvolume, uint64(i+subvolume*count/2)*page, page)
		}
	}
	if s.sum(all); len(s.extents) > extentsMax {
		t.Errorf("%d extents are in memory", len(s.extents))
	}
	for _, got := range []int64{all[0].AddedBytes / 2, all[0].OwnBytes, all[1].AddedBytes, all[1].OwnBytes} {
		if math.Abs(float64(got)/(count/2*page)-1) > 0.01 {
			t.Errorf("%+v is off by more than 1 %%", all)
		}
	}
}
