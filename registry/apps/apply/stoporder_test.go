package apply

import (
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/store/mem"
	"github.com/clusterd/clusterd/unit"
)

// planShop plans a change of target for db.service and 200 units that come after it.
func planShop(t *testing.T, from registry.Target, to string) (*changeSet, registry.View, []step) {
	store, request := mem.New(mem.Options{}), api.Apply{}
	add := func(name unit.Name, text string) {
		file := []byte(text + "[Service]\nExecStart=/bin/true\n")
		h := unit.HashOf(file)
		record := registry.Encode(&registry.Unit{File: string(h), Target: from, Generation: 1})
		if _, err := store.Commit(t.Context(), nil, []registry.Op{{Key: registry.FileKey(h), Value: file}, {Key: registry.UnitKey(name), Value: record}}); err != nil {
			t.Fatal(err)
		}
		request.Changes = append(request.Changes, api.Change{Name: name, Target: to, File: h})
	}
	add("db.service", "")
	for i := range 200 {
		add(unit.Name(fmt.Sprintf("web@%d.service", i)), "[Unit]\nAfter=db.service\n")
	}
	copied := registry.NewCache(store, []registry.Range{registry.Everything()}, slog.New(slog.DiscardHandler))
	go func() { _ = copied.Run(t.Context()) }()
	synctest.Wait()
	c, err := checkApply(request, api.ChangesMax)
	if err != nil {
		t.Fatal(err)
	}
	steps, err := c.plan(copied.View(), "root", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	return c, copied.View(), steps
}

func TestStopOfADependencyIsWrittenLast(t *testing.T) {
	for _, to := range []string{api.TargetLoaded, api.TargetGone} {
		synctest.Test(t, func(t *testing.T) {
			c, view, steps := planShop(t, registry.Target_LAUNCHED, to)
			all := orderedBatches(c.Files, view, steps, registry.OpsMin)
			last := all[len(all)-1].steps
			if name := last[len(last)-1].name; name != "db.service" {
				t.Errorf("%s: the last of %d transactions ends with %s", to, len(all), name)
			}
		})
	}
}

func TestUnitThatReturnsWhileItIsDestroyedRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, _, steps := planShop(t, registry.Target_GONE, api.TargetLaunched)
		if u := steps[0].record; u.RestartGeneration != u.Generation {
			t.Errorf("its old process may go on: %v", u)
		}
	})
}
