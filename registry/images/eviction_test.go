package images

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/store/mem"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/run"
)

const hourMs = 3600_000

// shop is a registry in which web.service has had five versions, each with a pushed image that m1 keeps.
type shop struct {
	*testing.T
	store  registry.Store
	copied *registry.Cache
	unit   *registry.Unit
}

func refOf(n int) run.Image {
	ref, _ := run.ParseImage(fmt.Sprintf("app:1@sha256:%064d", n))
	return ref
}

func newShop(t *testing.T) *shop {
	s := &shop{T: t, store: mem.New(mem.Options{}), unit: &registry.Unit{Set: "shop", Target: registry.Target_LAUNCHED}}
	s.copied = registry.NewCache(s.store, []registry.Range{registry.Everything()}, slog.New(slog.DiscardHandler))
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error)
	go func() { ended <- s.copied.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		<-ended
	})
	text := []byte("[Container]\nImage=app:1\n")
	s.commit(nil, registry.Op{Key: registry.FileKey(unit.HashOf(text)), Value: text})
	for n := 1; n <= 5; n++ {
		s.push(n, int64(n), nil)
		registry.AddVersion(s.unit, &registry.UnitVersion{
			File: string(unit.HashOf(text)), Images: map[string]string{"app:1": refOf(n).Digest}, SubmittedUnixMs: int64(n),
		})
	}
	s.put(registry.UnitKey("web.service"), s.unit)
	return s
}

func (s *shop) commit(preconditions []registry.Precondition, ops ...registry.Op) {
	s.Helper()
	if _, err := s.store.Commit(s.Context(), preconditions, ops); err != nil {
		s.Fatal(err)
	}
}

func (s *shop) put(key string, m registry.Message) {
	s.commit(nil, registry.Op{Key: key, Value: registry.Encode(m)})
}

func (s *shop) push(n int, atUnixMs int64, deployerSets []string) {
	image := &registry.Image{Name: "docker.io/library/app:1", Digest: refOf(n).Digest, Set: "shop", Copies: 1,
		Number: uint64(atUnixMs), AddedUnixMs: atUnixMs, UnusedUnixMs: atUnixMs, DeployerSets: deployerSets}
	s.put(registry.ImageKey(ID(image)), image)
	s.put(registry.ImageOrdersOf("m1")+ID(image), image.Order())
}

// release records releases, the newest first, of which each has the image of its number.
func (s *shop) release(phases map[int]registry.ReleasePhase) {
	set := &registry.Set{}
	for n := 5; n > 0; n-- {
		v := &registry.UnitVersion{File: s.unit.File, Images: map[string]string{"app:1": refOf(n).Digest}}
		units := &registry.ReleaseUnits{Names: []string{"job.service"}, Want: &registry.UnitState{Version: v}}
		step := &registry.ReleaseStep{Units: []*registry.ReleaseUnits{units}}
		content := registry.Encode(&registry.ReleaseContent{Steps: []*registry.ReleaseStep{step}})
		if phase, isKept := phases[n]; isKept {
			s.commit(nil, registry.Op{Key: registry.FileKey(unit.HashOf(content)), Value: content})
			parts := []string{string(unit.HashOf(content))}
			set.Releases = append(set.Releases, &registry.Release{Number: uint64(n), Phase: phase, Parts: parts})
		}
	}
	s.put(registry.SetKey("shop"), set)
}

func (s *shop) snapshot() *status.Snapshot {
	if err := s.copied.Fresh(s.Context()); err != nil {
		s.Fatal(err)
	}
	return status.New(s.copied.View(), nil, status.Health{}, time.UnixMilli(100*hourMs))
}

// spares lists the numbers of the images that the cluster would give up, in their order.
func (s *shop) spares(asker Requester) string {
	room := EvictionOf(s.snapshot(), "m1")
	numbers := slices.DeleteFunc([]int{7, 6, 5, 4, 3, 2, 1}, func(n int) bool {
		return len(room.Decide(refOf(n), asker).Records) == 0
	})
	slices.SortFunc(numbers, func(a, b int) int {
		return room.Decide(refOf(a), asker).Compare(room.Decide(refOf(b), asker))
	})
	return strings.Trim(fmt.Sprint(numbers), "[]")
}

func TestWhichImagesTheClusterGivesUp(t *testing.T) {
	const good = registry.ReleasePhase_RELEASE_GOOD
	const failed = registry.ReleasePhase_RELEASE_ROLLED_BACK
	for _, row := range []struct {
		name  string
		given func(*shop)
		asker Requester
		want  string
	}{
		{"all but the present version and the one before", func(*shop) {}, Requester{}, "1 2 3"},
		{"a failed version is no way back", func(s *shop) { s.unit.History[1].Failed = "crashed" }, Requester{}, "1 2 4"},
		{"the last two good releases stay", func(s *shop) {
			s.release(map[int]registry.ReleasePhase{5: good, 4: failed, 3: failed, 2: good, 1: good})
		}, Requester{}, "1 3"},
		{"a version that a machine still has stays", func(s *shop) {
			old := &registry.Assignment{File: s.unit.File, Images: s.unit.History[4].Images}
			s.put(registry.AssignmentsOf("m2")+"web.service", old)
		}, Requester{}, "2 3"},
		{"a standby's image stays", func(s *shop) {
			s.put(registry.StandbyImagesOf("m1")+"standby-1", &registry.ImageOrder{Image: refOf(2).String()})
		}, Requester{}, "1 3"},
		{"a push waits for its apply", func(s *shop) { s.push(6, 100*hourMs-1, nil) }, Requester{}, "1 2 3"},
		{"so does a push of an old image", func(s *shop) { s.push(1, 100*hourMs-1, nil) }, Requester{}, "2 3"},
		{"but not for ever", func(s *shop) { s.push(6, 98*hourMs, nil) }, Requester{}, "6 1 2 3"},
		{"nor once it is replaced", func(s *shop) {
			s.push(6, 100*hourMs-2, nil)
			s.push(7, 100*hourMs-1, nil)
		}, Requester{}, "6 1 2 3"},
		{"a deployer displaces its own", func(*shop) {}, Requester{Sets: []string{"blog", "shop"}}, "1 2 3"},
		{"and no other's", func(*shop) {}, Requester{Sets: []string{"blog"}}, ""},
		{"nor does a copy of its image", func(s *shop) { s.push(6, 100*hourMs-1, []string{"blog"}) }, Requester{Image: refOf(6)}, ""},
		{"unless another set needs that, too", func(s *shop) { s.push(5, 5, []string{"blog"}) }, Requester{Image: refOf(5)}, "1 2 3"},
		{"a copy of an old image displaces only older ones", func(*shop) {}, Requester{Image: refOf(2)}, "1"},
	} {
		s := newShop(t)
		row.given(s)
		s.put(registry.UnitKey("web.service"), s.unit)
		if got := s.spares(row.asker); got != row.want {
			t.Errorf("%s: got %q, want %q", row.name, got, row.want)
		}
	}
}

func TestOnlyTheUnitsMachineKeepsAPulledImage(t *testing.T) {
	s := newShop(t)
	s.commit(nil, registry.Op{Delete: registry.Prefix(registry.ImagesPrefix)})
	s.put(registry.AssignmentsOf("m1")+"web.service", &registry.Assignment{File: s.unit.File, Images: s.unit.Images})
	stays := func(m registry.MachineID, n int) bool {
		return EvictionOf(s.snapshot(), m).Decide(refOf(n), Requester{}).MustKeep
	}
	got := []bool{stays("m1", 5), stays("m1", 4), stays("m1", 3), stays("m2", 5)}
	if want := []bool{true, true, false, false}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestAGivenUpImageIsKnownUntilItIsPushedAgain(t *testing.T) {
	s := newShop(t)
	giveUp := func(n int) ([]registry.Precondition, []registry.Op) {
		room := EvictionOf(s.snapshot(), "m1")
		v := room.Decide(refOf(n), Requester{})
		return room.Evict(v, v.Records[0])
	}
	isGone := func(n int) bool { return FindGivenUp(s.snapshot(), "web.service", "shop", s.unit.History[5-n]) != "" }
	rollback := s.snapshot().View.Unchanged(registry.LastImageKey)
	preconditions, ops := giveUp(1)
	s.commit(preconditions, ops...)
	if !isGone(1) || isGone(2) {
		t.Errorf("gone are the first: %v, the second: %v", isGone(1), isGone(2))
	}
	if _, err := s.store.Commit(s.Context(), []registry.Precondition{rollback}, ops[:1]); err == nil {
		t.Error("a rollback that was planned before is committed")
	}
	s.push(1, 100*hourMs, nil)
	if isGone(1) {
		t.Error("it is gone after its push")
	}

	preconditions, ops = giveUp(2)
	registry.AddVersion(s.unit, s.unit.History[3])
	s.put(registry.UnitKey("web.service"), s.unit)
	if _, err := s.store.Commit(s.Context(), preconditions, ops); err == nil {
		t.Error("an image is given up after a rollback to it")
	}
}
