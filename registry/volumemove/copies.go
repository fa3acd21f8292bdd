package volumemove

import (
	"fmt"

	"github.com/clusterd/clusterd/registry/api"
)

// Copy is what the two machines say about the copy of a volume.
type Copy struct {
	Volume api.Volume
	Survey *api.VolumeSurvey // nil: the source has an older clusterd, which can't tell
	Room   *api.VolumeRoom   // nil: the target has
}

// CheckCopies returns an error if the target can't take all the volumes whole. The notes say what
// could not be checked, and what will be left out.
func CheckCopies(copies []Copy, target string, dropAttributes bool) (notes []string, err error) {
	var names []string
	var bytes, files int64
	for _, c := range copies {
		name, survey := c.Volume.Name, c.Survey
		if survey == nil {
			survey = &api.VolumeSurvey{DiskBytes: int64(c.Volume.Bytes)}
			notes = append(notes, fmt.Sprintf("%s has an older clusterd, which leaves out device nodes and sockets, and reads holes as slowly as data; upgrade it first if %s has any", c.Volume.Called(), name))
		}
		if c.Room == nil {
			if survey.NeedsFormat2 != "" {
				return nil, api.Conflict("volume %s: %s, which the older clusterd of %s can't take; upgrade that first", name, survey.NeedsFormat2, target)
			}
			notes = append(notes, fmt.Sprintf("%s has an older clusterd: its room for %s is not checked, and sockets, the times of links and attributes that its disk doesn't support are left out", target, name))
			continue
		}
		for _, kind := range c.Room.Unsupported {
			lost := fmt.Sprintf("volume %s: the disk of %s can't keep the attributes %s, as of the file %s", name, target, kind, survey.Attributes[kind])
			if !dropAttributes {
				return nil, api.Conflict("%s; %s", lost, api.DropAttributesAdvice)
			}
			notes = append(notes, lost+"; they are left out")
		}
		names = append(names, name)
		bytes += max(0, survey.DiskBytes-c.Room.ArrivedBytes)
		files += max(0, survey.Files-c.Room.ArrivedFiles)
		const advice = "make room there, or choose another machine"
		if free := c.Room.FreeBytes; free >= 0 && bytes > free {
			return nil, api.Conflict("%s has no room for %s: %d MiB are needed, and %d MiB are available; %s", target, list(names), (bytes+1<<20-1)>>20, free>>20, advice)
		}
		if free := c.Room.FreeFiles; free >= 0 && files > free {
			return nil, api.Conflict("%s has no room for %s: %d inodes are needed, and %d are available; %s", target, list(names), files, free, advice)
		}
	}
	return notes, nil
}
