package pool

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/clusterd/clusterd/registry/volume/space"
)

// Forecast estimates the space that this machine has for volumes, so that a deployment can warn before it
// begins. The pool need not exist yet, and nothing is created or mounted.
//
// dir and disk are as for [Open]. plainDir has the volumes outside the pool, and isDiskShared is the
// machine's SharedDisk=.
func Forecast(dir, disk, plainDir string, isDiskShared bool) (f space.DiskForecast, err error) {
	_, f.PlainBytes, err = statDisk(plainDir)
	if err != nil {
		return f, err
	}

	// location is the mounted pool, or else the place where Open would put it.
	p := &Pool{Dir: dir}
	location := dir
	if !isBtrfs(dir) {
		location = cmp.Or(disk, filepath.Dir(dir))
	}
	if isBtrfs(location) {
		var sizeBytes int64
		sizeBytes, f.TotalBytes, err = statDisk(location)
		f.UsedBytes = sizeBytes - f.TotalBytes
	} else if disk != "" || exists(p.image()) {
		return f, fmt.Errorf("the pool %s is not mounted", dir)
	}

	f.InFile = exists(p.image()) || !isBtrfs(location)
	if !f.InFile {
		return f, err
	}

	// A pool in a file can also grow into the spare space of the machine's disk.
	spareBytes, spareErr := p.spareBytes()
	f.TotalBytes = max(f.TotalBytes+spareBytes, 0)
	f.FairShare = !isDiskShared
	return f, errors.Join(err, spareErr)
}
