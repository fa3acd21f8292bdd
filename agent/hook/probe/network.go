package probe

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/linux/mounttable"
	"github.com/clusterd/clusterd/registry"
)

// networkTypes are the file systems that show several machines the same files, as the table of mounts
// names them. Any other counts as local, which keeps a unit on its machine.
var networkTypes = []string{
	"afs", "beegfs", "ceph", "cifs", "gpfs", "lustre", "nfs", "nfs4", "smb3",
	"fuse.ceph-fuse", "fuse.gcsfuse", "fuse.glusterfs", "fuse.juicefs", "fuse.mfs", "fuse.rclone", "fuse.s3fs",
	"fuse.seaweedfs", "fuse.sshfs",
}

// IsOnNetwork says whether a path is on a network file system, or would be if it were made. isKnown is
// false if the file system hangs.
func (f *Finder) IsOnNetwork(path string) (is, isKnown bool) {
	finding := f.begin("type of "+path, func() registry.Finding { return networkAt(f.Outside(path)) }).await()
	return finding == registry.FindingPresent, finding != registry.FindingUnknown
}

func networkAt(path string) registry.Finding {
	var st unix.Stat_t
	err := unix.Stat(path+"/.", &st) // the dot makes an automounter mount it
	isHidden := errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ENOTDIR) || errors.Is(err, unix.EACCES)
	if isHidden {
		err = unix.Stat(path, &st)
	}
	if isHidden && err != nil && path != "/" {
		return networkAt(filepath.Dir(path))
	}
	if err != nil {
		return registry.FindingUnknown
	}
	device := uint64(st.Dev)
	if unix.Major(device) != 0 { // it is on a disk, which spares reading all mounts
		return registry.FindingAbsent
	}
	mounts, err := mounttable.Read()
	if err != nil {
		return registry.FindingUnknown
	}
	number := fmt.Sprintf("%d:%d", unix.Major(device), unix.Minor(device))
	isShared := func(m mounttable.Mount) bool { return m.Device == number && slices.Contains(networkTypes, m.Type) }
	if slices.ContainsFunc(mounts, isShared) {
		return registry.FindingPresent
	}
	return registry.FindingAbsent
}
