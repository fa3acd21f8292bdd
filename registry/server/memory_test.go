package server

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/status/unitstatus"
	"github.com/clusterd/clusterd/unit"
)

// manyUnits writes units for several windows of a list. Some are pending, and some have no record.
func (r *rig) manyUnits(n int, text string) (names []unit.Name) {
	hash := unit.HashOf([]byte(text))
	r.write(registry.Op{Key: registry.FileKey(hash), Value: []byte(text)})
	r.machine(machineB, "beta", "")
	r.alive(machineB)
	for i := range n {
		name, on := unit.Name(fmt.Sprintf("%c@%d.service", 'a'+i%3, i)), []registry.MachineID{machineA, machineB}[i%2]
		if names = append(names, name); i%10 > 0 {
			r.put(registry.UnitKey(name), &registry.Unit{File: string(hash), Target: registry.Target_LAUNCHED, Generation: 1, Set: "shop"})
		}
		if i%10 == 1 {
			r.put(registry.PendingKey(name), &registry.Pending{Text: "no room"})
			continue
		}
		r.assign(on, name, registry.Target_LAUNCHED)
		r.observe(on, name, "active", "running")
	}
	must(r.t, r.cache.Fresh(r.ctx)) // the copy is thousands of revisions behind, which no request waits for
	slices.Sort(names)
	return names
}

func TestLongListsHaveEachUnitOnce(t *testing.T) {
	r := newRig(t)
	names := r.manyUnits(7000, web)
	p, err := r.control.Fresh(r.ctx)
	must(t, err)
	client := httpClient(t, r.credentials(pki.Viewer, "vera").ClientTLS())
	for path, wanted := range map[string]func(api.Unit) bool{
		"/units":                   func(api.Unit) bool { return true },
		"/units?name=a@*&name=c@*": func(u api.Unit) bool { return u.Name[0] != 'b' },
		"/units?name=*[0-5].*":     func(u api.Unit) bool { return u.Name[len(u.Name)-len("0.service")] <= '5' },
		"/units?name=z*":           func(api.Unit) bool { return false },
		"/units?set=shop":          func(u api.Unit) bool { return u.Known },
		"/machines/alpha/units":    func(u api.Unit) bool { return u.On(machineA) != nil },
	} {
		want := api.Units{Units: []api.Unit{}}
		for _, name := range names {
			if u, _ := unitstatus.Of(p).Get(name); wanted(u) {
				want.Units = append(want.Units, u)
			}
		}
		text, err := json.Marshal(want)
		must(t, err)
		response, err := client.Get("https://" + r.tcp + api.PathPrefix + path)
		must(t, err)
		got, err := io.ReadAll(response.Body)
		response.Body.Close()
		if err != nil || response.StatusCode != http.StatusOK || string(got) != string(text)+"\n" {
			t.Errorf("%s: got %d bytes with %d units, %v; want %d with %d", path, len(got), strings.Count(string(got), `"name"`), err, len(text)+1, len(want.Units))
		}
	}
}

func heapBytes() int {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}

func TestListKeepsOneTextForAllInstances(t *testing.T) {
	r := newRig(t)
	r.manyUnits(1000, "[Unit]\nDescription=long\n#"+strings.Repeat("x", 100<<10)+"\n[Service]\nExecStart=/bin/true\n")
	before := heapBytes()
	_, err := r.client.Units(r.ctx)
	must(t, err)
	if kept := heapBytes() - before; kept > 20<<20 {
		t.Errorf("%d MiB are kept after a list of 1,000 units with one file of 100 KiB", kept>>20)
	}
}
