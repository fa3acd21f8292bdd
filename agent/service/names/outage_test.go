package names

import (
	"log/slog"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/registry/api"
)

// runningCache is a cache as a server keeps it, in a synctest bubble.
func runningCache(t *testing.T, d *directory) *Cache {
	d.changed = make(chan struct{})
	cache := NewCache(d, slog.New(slog.DiscardHandler))
	go cache.Run(t.Context())
	go new(attached).follow(t.Context(), cache, new(overlays))
	return cache
}

func TestNamesOutlastAnOutage(t *testing.T) {
	many := make([]api.Place, api.NearbyPlacesMax+1)
	for _, tt := range []struct {
		name   string
		nearby []string
		places []api.Place
		asked  bool // an hour before the outage
		known  bool
	}{
		{"a nearby name that was never asked", []string{"db"}, many[:1], false, true},
		{"another name, after a long silence", nil, many[:1], true, true},
		{"but not one with many places", nil, many, true, false},
		{"nor one that nobody needs here", nil, many[:1], false, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			d := &directory{places: map[string][]api.Place{"db": tt.places}, aliases: map[string][]string{api.NearbyName: tt.nearby}}
			cache := runningCache(t, d)
			if tt.asked {
				_, err := cache.Lookup(t.Context(), "db", true)
				must(t, err)
			}
			<-time.After(time.Hour)
			d.change(func() { d.away = true })
			<-time.After(3 * forgetAfter)
			if found, _ := cache.Lookup(t.Context(), "db", false); (len(found.Places) > 0) != tt.known {
				t.Errorf("%s: got %v", tt.name, found)
			}
		})
	}
}

func TestSetFindsSharedNamesWithoutControlMachine(t *testing.T) {
	t.Parallel()
	r := withSets(t, "")
	r.putOverlay("shared.network", elsewhere, "~mail=10.48.15.4", "~cache=10.48.15.5")
	for _, name := range []string{"set:s", "s-db", "db", "api"} { // as if they were nearby
		_, err := r.cache.Lookup(t.Context(), name, true)
		must(t, err)
	}
	r.directory.change(func() { r.directory.away = true })
	must(t, os.WriteFile(r.attached, []byte("127.0.0.1 shared.network set=s\n"), 0o644))
	r.expect(
		"mail. A: 10.48.15.4", "api.cluster.internal. A: 10.0.0.1, 10.0.0.2", "db. A: 10.0.0.9",
		"cache. A: SERVFAIL", // the set has its own, so another's is no answer
	)
}

// In an outage, no further news would cause another attempt.
func TestFailedSaveIsRepeated(t *testing.T) {
	log, dir := slog.New(slog.DiscardHandler), t.TempDir()
	cache, restarted := NewCache(nil, log), NewCache(nil, log)
	cache.prefetch("db")
	cache.update(api.NamedUnits{Name: "db", Places: make([]api.Place, 1)})
	if cache.save(dir+"/missing/names") == nil {
		t.Fatal("the first attempt must fail")
	}
	must(t, cache.save(dir+"/names"))
	must(t, restarted.Open(dir+"/names"))
	if len(restarted.follow()) == 0 {
		t.Error("a restart loses the name")
	}
}
