package quota

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/images"
	"github.com/clusterd/clusterd/registry/store/mem"
	"github.com/clusterd/clusterd/unit"
)

// stored are the records of a registry.
type stored map[string][]byte

func (s stored) put(key string, m registry.Message) { s[key] = registry.Encode(m) }

func (s stored) file(mark string, kib int) string {
	text := bytes.Repeat([]byte(mark), kib<<10)
	s[registry.FileKey(unit.HashOf(text))] = text
	return string(unit.HashOf(text))
}

func (s stored) view(t *testing.T) registry.View {
	s.put(registry.ClusterKey, &registry.Cluster{})
	store := mem.New(mem.Options{})
	for key, value := range s {
		if _, err := store.Commit(t.Context(), nil, []registry.Op{{Key: key, Value: value}}); err != nil {
			t.Fatal(err)
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	c, ended := registry.NewCache(store, []registry.Range{registry.Everything()}, slog.New(slog.DiscardHandler)), make(chan error)
	go func() { ended <- c.Run(ctx) }()
	defer func() { cancel(); <-ended }()
	if err := c.Fresh(ctx); err != nil {
		t.Fatal(err)
	}
	return c.View()
}

func TestWhatCounts(t *testing.T) {
	for _, tt := range []struct {
		about      string
		fill       func(stored)
		units, kib uint64
	}{
		{"instances share their text", func(s stored) {
			for _, name := range []unit.Name{"a@.service", "a@1.service", "a@2.service"} {
				s.put(registry.UnitKey(name), &registry.Unit{Set: "shop", File: s.file("a", 10)})
			}
		}, 3, 10},
		{"earlier versions", func(s stored) {
			s.put(registry.UnitKey("a.service"), &registry.Unit{Set: "shop", File: s.file("a", 10), History: []*registry.UnitVersion{{File: s.file("b", 5)}}})
		}, 1, 15},
		{"a unit on its way out", func(s stored) {
			s.put(registry.UnitKey("a.service"), &registry.Unit{Set: "shop", File: s.file("a", 10), Target: registry.Target_GONE})
		}, 0, 10},
		{"the content of a release", func(s stored) {
			s.put(registry.SetKey("shop"), &registry.Set{Releases: []*registry.Release{{Parts: []string{s.file("p", 7)}}}})
		}, 0, 7},
		{"all kept values of a secret", func(s stored) {
			s.put(registry.SecretKey("key"), &registry.Secret{Set: "shop"})
			s[registry.SealedKey("key", 1)], s[registry.SealedKey("key", 2)] = make([]byte, 2<<10), make([]byte, 3<<10)
		}, 0, 5},
		{"nothing of another application", func(s stored) {
			s.put(registry.UnitKey("a.service"), &registry.Unit{Set: "shop-staging", File: s.file("a", 10)})
			s.put(registry.SecretKey("key"), &registry.Secret{})
			s[registry.SealedKey("key", 1)] = make([]byte, 2<<10)
		}, 0, 0},
	} {
		s := stored{}
		tt.fill(s)
		if got := Measure(s.view(t), "shop"); got.Units != tt.units || got.RecordBytes>>10 != tt.kib {
			t.Errorf("%s: %d units and %d bytes, want %d and %d KiB", tt.about, got.Units, got.RecordBytes, tt.units, tt.kib)
		}
	}
}

// A text that other units keep is not freed, however many of them drop it one by one.
func TestASharedTextMakesNoRoom(t *testing.T) {
	s := stored{}
	s.put(registry.GrantKey("shop"), &registry.Grant{RecordBytes: 10 << 10})
	for _, name := range []unit.Name{"a.service", "b.service"} {
		s.put(registry.UnitKey(name), &registry.Unit{Set: "shop", File: s.file("a", 10)})
	}
	smaller := &registry.Unit{Set: "shop", File: s.file("b", 4)}
	view := s.view(t)
	changed := map[unit.Name]*registry.Unit{"a.service": smaller}
	if err := CheckUnits(view, "shop", changed, view.File); api.ExitCode(err) != api.ExitRefused {
		t.Errorf("one of its two units drops it: %v", err)
	}
	changed["b.service"] = smaller
	if err := CheckUnits(view, "shop", changed, view.File); err != nil {
		t.Errorf("both drop it: %v", err)
	}
}

func TestRoomForImages(t *testing.T) {
	image := func(set, tag string, digest int, sent uint64) *registry.Image {
		return &registry.Image{Set: set, Name: "docker.io/library/app:" + tag, Digest: fmt.Sprintf("sha256:%064d", digest), Copies: 2, SentBytes: sent}
	}
	s, older := stored{}, image("shop", "old", 3, 0) // 0.3 records no size
	s.put(registry.GrantKey("shop"), &registry.Grant{ImageBytes: 1000})
	for _, i := range []*registry.Image{image("shop", "1", 1, 300), image("shop", "latest", 1, 5), image("blog", "1", 2, 900), older} {
		s.put(registry.ImageKey(images.ID(i)), i)
	}
	for _, m := range []registry.MachineID{"m1", "m2"} {
		s.put(registry.ImageOrdersOf(m)+images.ID(older), older.Order())
		s.put(registry.ImageReportsOf(m)+images.ID(older), &registry.ImageReport{Digest: older.Digest, Bytes: 400})
	}
	view := s.view(t)
	for _, tt := range []struct {
		about string
		push  *registry.Image
		want  int
	}{
		{"the rest", image("shop", "2", 4, 300), 0},
		{"one byte more", image("shop", "2", 4, 301), api.ExitRefused},
		{"an image that it has", image("shop", "2", 3, 400), 0},
		{"no endless stream under its digest", image("shop", "2", 3, 1001), api.ExitRefused},
		{"a set without a limit", image("blog", "2", 4, 5000), 0},
	} {
		upload := &Upload{From: strings.NewReader(strings.Repeat("x", int(tt.push.SentBytes))), Room: PushOf(view, tt.push)}
		if _, err := io.Copy(io.Discard, upload); api.ExitCode(err) != tt.want {
			t.Errorf("%s: %v, want exit code %d", tt.about, err, tt.want)
		}
	}
}
