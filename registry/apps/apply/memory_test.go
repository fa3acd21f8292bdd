package apply

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

func TestUnitsShareTheirParsedFile(t *testing.T) {
	src := []byte("[Service]\nExecStart=/bin/%p\n#" + strings.Repeat("x", 100<<10) + "\n[X-Cluster]\nPriority=high\n")
	a := api.Apply{Files: map[unit.Hash][]byte{unit.HashOf(src): src}}
	for i := range 1000 {
		a.Changes = append(a.Changes, api.Change{Name: unit.Name(fmt.Sprintf("u%d.service", i)), File: unit.HashOf(src)})
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	c, err := checkApply(a, api.ChangesMax)
	runtime.ReadMemStats(&after)
	if each := (after.TotalAlloc - before.TotalAlloc) / 1000; err != nil || each > 2000 {
		t.Fatalf("%d bytes for each unit, %v; want at most 2000", each, err)
	}
	if _, err := c.parsed["u7.service"].Options("u7.service"); err == nil || !strings.HasPrefix(err.Error(), "u7.service:5:") {
		t.Errorf("want an error with the unit's own name, got %v", err)
	}
}

func TestTooManyLines(t *testing.T) {
	a, request := api.Apply{Files: map[unit.Hash][]byte{}}, api.VerifyRequest{}
	for i := range 5 {
		name, src := unit.Name(fmt.Sprintf("u%d.service", i)), []byte("[Service]"+strings.Repeat("\n", linesMax/5+1+i))
		a.Files[unit.HashOf(src)], a.Changes = src, append(a.Changes, api.Change{Name: name, File: unit.HashOf(src)})
		request.Files = append(request.Files, api.VerifyFile{Name: name, File: src})
	}
	_, applied := checkApply(a, api.ChangesMax)
	_, verified := parseFiles(request)
	for _, err := range []error{applied, verified} {
		if err == nil || !strings.HasPrefix(err.Error(), "u4.service: with this file") {
			t.Errorf("want the fifth file refused, got %v", err)
		}
	}
}
