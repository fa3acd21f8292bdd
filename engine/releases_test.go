package engine

import (
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/apps"
	"github.com/clusterd/clusterd/unit"
)

// A backup's release may have ended long ago, so it must not change the units that run now.
func TestRelease_EndsAfterRestore(t *testing.T) {
	for restored, want := range map[registry.Revision]string{1: registry.UnitKey("load@0.service"), 2: "restored or recovered", 3: "restored or recovered"} {
		s := newBenchSet(t)
		s.propose(1, "[Service]\nExecStart=/bin/true\n")
		s.x.RestoredAt = restored // the set is at revision 2
		var got string
		for _, c := range s.x.decided(s.now) {
			got += c.Ops[0].Key + " " + c.Reason + "\n"
		}
		if !strings.Contains(got, want) || strings.Count(got, "\n") != 1 || strings.HasPrefix(got, registry.SetKey("load")) != (restored > 1) {
			t.Errorf("restored at revision %d: got %q, want only %q", restored, got, want)
		}
	}
}

func TestRelease_ConfirmedStartLetsTheNextUnitBeginAndIsStillWatched(t *testing.T) {
	const db, web = "[Service]\nExecStart=/bin/db\n", "[Unit]\nAfter=db.service\n[Service]\nExecStart=/bin/web\n"
	for _, tt := range []struct {
		name, sub, health string
		want              time.Duration
	}{
		{"units that only run begin in turn", "running", "", registry.DiesAtOnce + registry.StartWatch},
		{"healthy units are watched together", "running", "healthy", registry.StartWatch},
		{"programs that have succeeded need no watch", "exited", "", registry.DiesAtOnce},
	} {
		s, texts := newBenchSet(t), map[unit.Hash][]byte{}
		s.sub, s.health = tt.sub, tt.health
		r := apps.Request{Set: "load", Release: &registry.Release{Id: "first"}, Text: func(h unit.Hash) []byte { return texts[h] }}
		add := func(name unit.Name, text []byte) {
			h := unit.HashOf(text)
			texts[h] = text
			s.write([]registry.Op{{Key: registry.FileKey(h), Value: text}})
			state := &registry.UnitState{Version: &registry.UnitVersion{File: string(h)}, Target: registry.Target_LAUNCHED, Set: r.Set}
			r.Units = append(r.Units, apps.Wanted{Name: name, State: state})
		}
		add("db.service", []byte(db))
		add("web.service", []byte(web))
		p, err := apps.Propose(s.m, r)
		must(t, err)
		s.write(append(p.Files, p.Set...))
		s.finish()
		if got := s.now.Sub(start); got != tt.want {
			t.Errorf("%s: the release is good after %v, want %v", tt.name, got, tt.want)
		}
	}
}
