package volumes

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/store/mem"
	"github.com/clusterd/clusterd/unit"
)

const (
	rootDisk = iota + 1
	dataDisk
	newDisk
)

// mountPoint is a machine with empty directories, and a disk at /mnt/data.
type mountPoint struct {
	noVolumes
	disk uint64
}

func (m mountPoint) Inspect(dir string) (Directory, bool) {
	if strings.HasPrefix(dir, "/mnt/data") {
		return Directory{IsEmpty: true, Disk: m.disk}, true
	}
	return Directory{IsEmpty: true, Disk: rootDisk}, true
}

func TestUnitDoesNotWaitForADiskThatItsStartMounts(t *testing.T) {
	const path = "/mnt/data/db"
	for _, row := range []struct {
		line  string
		disk  uint64
		waits bool
	}{
		{line: "Requires=mnt-data.mount", disk: rootDisk},
		{line: "BindsTo=mnt-data.mount", disk: rootDisk},
		{line: "Requires=mnt-data.mount", disk: newDisk, waits: true},
		{line: "Wants=mnt-data.mount", disk: rootDisk, waits: true},
		{line: "Requires=mnt-dat.mount", disk: rootDisk, waits: true},
		{line: "RequiresMountsFor=" + path, disk: rootDisk, waits: true}, // it also holds without any mount
	} {
		f, err := unit.Parse("db.service", []byte("[Unit]\n"+row.line+"\n[Service]\nExecStart=/bin/true\n"))
		if err != nil {
			t.Fatal(err)
		}
		h := newHook(mem.New(mem.Options{}))
		h.here = mountPoint{disk: row.disk}
		h.known = map[string]*registry.Volume{path: {Disk: dataDisk}}
		awaited := h.firstOnOtherDisk(hook.Unit{Name: "db.service", File: f}, []string{path})
		if waits := awaited != ""; waits != row.waits {
			t.Errorf("%s with disk %d: waits is %v", row.line, row.disk, waits)
		}
	}
}
