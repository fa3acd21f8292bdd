package engine

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/apps"
	"github.com/clusterd/clusterd/unit"
)

// benchSet is a set of instances on machines that do at once what they are told.
type benchSet struct {
	b        testing.TB
	x        *index
	m        mirror
	now      time.Time
	revision int64

	sub, health string // that machines report
}

func newBenchSet(b testing.TB) *benchSet {
	s := &benchSet{b: b, now: start, revision: 1}
	s.x, s.m = benchIndex(1000)
	s.x.hooks.Resume.Call()
	return s
}

func (s *benchSet) write(ops []registry.Op) {
	s.revision++
	s.m.tell(s.x, s.revision, ops...)
}

// propose begins a release that gives n instances a text.
func (s *benchSet) propose(n int, text string) {
	h := unit.HashOf([]byte(text))
	r := apps.Request{Set: "load", Release: &registry.Release{Id: string(h)}, Text: func(unit.Hash) []byte { return []byte(text) }}
	state := &registry.UnitState{Version: &registry.UnitVersion{File: string(h)}, Target: registry.Target_LAUNCHED, Set: r.Set}
	for i := range n {
		r.Units = append(r.Units, apps.Wanted{Name: unit.Name(fmt.Sprintf("load@%d.service", i)), State: state})
	}
	p, err := apps.Propose(s.m, r)
	must(s.b, err)
	s.write(append(append(p.Files, registry.Op{Key: registry.FileKey(h), Value: []byte(text)}), p.Set...))
}

// release is propose, and returns how many passes the engine then needed.
func (s *benchSet) release(n int, text string) (passes int) {
	s.propose(n, text)
	return s.finish()
}

// finish runs passes until the release is good.
func (s *benchSet) finish() (passes int) {
	latest := func() *registry.Release {
		record, _, _ := apps.Read(s.m, "load")
		return apps.Latest(record)
	}
	for ; apps.UnderWay(latest()); passes++ {
		s.pass()
	}
	if latest().GetPhase() != registry.ReleasePhase_RELEASE_GOOD {
		s.b.Fatal(apps.Describe("load", latest()))
	}
	return passes
}

// pass writes what the engine decides and what machines report of it, or else lets time go by.
func (s *benchSet) pass() {
	var ops, reports []registry.Op
	for _, c := range s.x.decided(s.now) {
		ops = append(ops, c.Ops...)
	}
	for _, op := range ops {
		if rest, assigns := strings.CutPrefix(op.Key, registry.AssignmentsPrefix); assigns {
			a, _ := registry.Decode[registry.Assignment](registry.Record{Value: op.Value})
			o := &registry.Observed{Load: "loaded", Active: "active", Sub: s.sub, Health: s.health, File: a.File, Generation: a.Generation, Incarnation: "boot"}
			reports = append(reports, registry.Op{Key: registry.ObservedPrefix + rest, Value: registry.Encode(o)})
		}
	}
	if len(ops) > 0 {
		s.write(ops)
		s.write(reports)
	} else if s.now = s.x.deadline(s.now); s.now.IsZero() {
		s.b.Fatal("the release stands still")
	}
}

// BenchmarkRelease is the engine's work for a release that adds instances, and for one that then
// changes them, half at a time.
func BenchmarkRelease(b *testing.B) {
	const text = "[Service]\nExecStart=/bin/serve %d\n[X-Cluster]\nMinAvailable=50%%\n"
	for _, n := range []int{10_000, 100_000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			for b.Loop() {
				s := newBenchSet(b)
				for version, kind := range []string{"add", "change"} {
					began := time.Now()
					b.ReportMetric(float64(s.release(n, fmt.Sprintf(text, version))), kind+"-passes")
					b.ReportMetric(float64(time.Since(began).Microseconds())/float64(n), kind+"-µs/unit")
				}
			}
		})
	}
}
