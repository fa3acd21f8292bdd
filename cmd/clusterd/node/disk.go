package node

import (
	"context"
	"time"

	"github.com/clusterd/clusterd/agent/machine"
)

// hasRoom says whether the etcd member has memberRoom on its disk, and at least so many bytes.
func (d *daemon) hasRoom(bytes uint64) bool {
	disk, err := d.disk()
	return err != nil || disk.FreeBytes >= max(bytes, memberRoom) // the code that writes there reports what is wrong
}

// disk is the one that the etcd member writes to, or would.
func (d *daemon) disk() (machine.Disk, error) {
	if disk, err := machine.DiskOf(etcdDir(d.DataDir)); err == nil {
		return disk, nil
	}
	return machine.DiskOf(d.DataDir)
}

// diskEach is how often this machine's disk is looked at.
const diskEach = 5 * time.Second

// watchDisk tells the cluster when this machine's disk fills up.
func (d *daemon) watchDisk(ctx context.Context) {
	tick := time.NewTicker(diskEach)
	defer tick.Stop()
	for told := uint32(0); ; {
		if disk, err := d.disk(); err == nil && disk.Warning(told) != told {
			if told = disk.Warning(told); told != 0 {
				d.log.Warn("the disk fills up; make room there", "directory", d.DataDir, "percent", told)
			}
			d.mu.Lock()
			d.diskPercent = told
			d.mu.Unlock()
			d.tellCondition()
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}
