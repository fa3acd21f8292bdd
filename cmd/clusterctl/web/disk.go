package web

import (
	"path"

	"github.com/clusterd/clusterd/registry/api"
)

// disk is a machine's file system, as a meter.
type disk struct {
	api.DiskUsage
	Label   string
	Percent uint64 // in use
}

func diskOf(u api.DiskUsage) disk {
	d := disk{DiskUsage: u, Label: "Disk", Percent: 100 * u.Used / max(u.Used+u.Free, 1)}
	if u.Dir != "/" {
		d.Label += " (" + path.Base(u.Dir) + ")"
	}
	return d
}
