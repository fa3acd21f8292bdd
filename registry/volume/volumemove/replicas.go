package volumemove

import (
	"fmt"

	"github.com/clusterd/clusterd/registry/api"
)

// Replica is what the two machines say about the copy of a volume.
type Replica struct {
	Name      string
	Survey    api.VolumeSurvey
	FreeSpace api.VolumeRoom
}

// CheckCopies returns an error if the target can't take all the volumes whole. The notes say what
// will be left out.
func CheckCopies(copies []Replica, target string, dropAttributes bool) (notes []string, err error) {
	var names []string
	var bytes, files int64
	for _, c := range copies {
		name := c.Name
		survey := c.Survey
		for _, kind := range c.FreeSpace.Unsupported {
			lost := fmt.Sprintf("volume %s: the disk of %s can't store the attributes %s, for example of the file %s", name, target, kind, survey.Attributes[kind])
			if !dropAttributes {
				return nil, api.Conflict("%s; %s", lost, api.DropAttributesAdvice)
			}
			notes = append(notes, lost+"; they are left out")
		}
		names = append(names, name)
		bytes += max(0, survey.DiskBytes-c.FreeSpace.ArrivedBytes)
		files += max(0, survey.Files-c.FreeSpace.ArrivedFiles)
		const advice = "free disk space there, or choose another machine"
		if free := c.FreeSpace.FreeBytes; free >= 0 && bytes > free {
			return nil, api.Conflict("%s has too little space for %s: %d MiB are needed, and %d MiB are available; %s", target, list(names), (bytes+1<<20-1)>>20, free>>20, advice)
		}
		if free := c.FreeSpace.FreeFiles; free >= 0 && files > free {
			return nil, api.Conflict("%s has too little space for %s: %d inodes are needed, and %d are available; %s", target, list(names), files, free, advice)
		}
	}
	return notes, nil
}

// DuplicateAdvice says what to do when the target of a move has a copy of the volume already.
// That may be an old one, left by --keep, or the new one, left by a move that was cut off at its
// very end. The advice names a copy for removal only if that is idle, and the other is newer and
// not empty.
func DuplicateAdvice(source, target api.Volume, inUse func(api.Volume) bool) string {
	replaces := func(a, b api.Volume) bool {
		return a.Bytes > 0 && !b.Used.IsZero() && a.Used.After(b.Used) && !inUse(b)
	}
	switch {
	case replaces(source, target):
		return fmt.Sprintf("the copy on %s is the older one; if you don't need it, remove it and move again: clusterctl volume rm %s --machine %[1]s", target.Called(), target.Name)
	case replaces(target, source):
		return fmt.Sprintf("the copy on %s is the newer one; if an earlier move brought it there, only the older one is left to remove: clusterctl volume rm %s --machine %s", target.Called(), source.Name, source.Called())
	}
	return "either copy may have the newest data; inspect both before you remove one; see clusterctl volume list"
}
