package forecast

import (
	"fmt"
	"maps"
	"slices"

	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// OnlyInDocker is the kind of effect that replaces [Empty] if docker has a volume of the same name.
// A change with such an effect is refused.
const OnlyInDocker = "in-docker"

// DockerVolumes are by name.
type DockerVolumes map[string][]DockerVolume

// DockerVolume is a volume with files that docker has on a machine of the cluster.
type DockerVolume struct {
	Machine string // host name
	Dir     string
}

// findInDocker tells a user who moves in how to bring the data of new volumes along. It returns the
// volumes that docker lacks, or that may start empty anyway.
func (f *forecast) findInDocker(fresh []string) (others []string) {
	mayStartEmpty := func(name string) bool {
		is := f.after.volumes[name]
		return is.local || !slices.ContainsFunc(is.users, func(u Unit) bool { return !u.Options.Fresh })
	}
	var found DockerVolumes
	if asked := slices.DeleteFunc(slices.Clone(fresh), mayStartEmpty); f.InDocker != nil && len(asked) > 0 {
		found = f.InDocker(asked)
	}
	for _, name := range fresh {
		if len(found[name]) == 0 {
			others = append(others, name)
			continue
		}
		var machines []string
		for _, v := range found[name] {
			machines = append(machines, v.Machine)
		}
		first := found[name][0]
		machine := phrase.ShellWord(first.Machine)
		pack := "tar -c --numeric-owner --xattrs -C " + phrase.ShellWord(first.Dir) + " ."
		fill := fmt.Sprintf("clusterctl volume import %s --machine %s", name, machine)
		text := "the volume @@ would start empty, although docker on " + phrase.SomeOf(machines) + " has one of that name"
		fix := fmt.Sprintf("\n  to bring its data, stop its containers and run: ssh root@%s %s | %s"+
			"\n  to start empty: tar -cT /dev/null | %[3]s", machine, phrase.ShellWord(pack), fill)
		f.add(warning(OnlyInDocker, text, "", fix), name)
	}
	return others
}

// reserved is the DataFree= of the volume's group.
func (v volume) reserved() int64 {
	if v.group == nil {
		return 0
	}
	return v.group.DataFree()
}

// compareSpace warns when the program of an existing volume will see less free room than before, or
// than it reserves. Some programs then refuse their own data.
func (f *forecast) compareSpace(names []string) {
	for _, name := range names {
		was := f.before.volumes[name]
		is := f.after.volumes[name]
		stored, exists := f.Stored[name]
		asksMore := is.reserved() > was.reserved() || is.copies > was.copies
		if asksMore && is.reserved() > 0 && f.Rooms != nil {
			f.warnOfOtherPools(name, is)
		}
		if !exists || !is.used() || f.FreeSpace == nil {
			continue
		}
		entersPool := stored.Copies == 0 && was.copies == 0 && is.copies > 0
		if entersPool || was.reserved() != is.reserved() {
			f.warnOfSpace(name, entersPool, was.reserved(), is.reserved())
		}
	}
}

func (f *forecast) warnOfSpace(name string, entersPool bool, hadBytes, reservedBytes int64) {
	const fix = "; if the program sizes itself by free space, reserve enough with DataFree="
	size := func(bytes int64) string { return phrase.Size(uint64(bytes)) }
	primary := f.Stored[name].Primary
	room, known := f.FreeSpace(name)
	before := room.VisibleFreeBytes(hadBytes)
	if entersPool {
		before = room.PlainBytes
	}
	switch after := room.VisibleFreeBytes(reservedBytes); {
	case !known && reservedBytes > hadBytes: // status reports a reservation that is not met
	case !known:
		f.add(warning("room", "the free space in @@ may fall: "+primary+" has not reported its space", "", fix), name)
	case after < reservedBytes:
		text := fmt.Sprintf("@@ can't get %s of free space: %s can spare %s",
			size(reservedBytes), primary, size(room.TotalBytes))
		f.add(warning("room", text, "", "; free some space on that disk, or lower DataFree="), name)
	case after < before-before/20: // two looks at one disk differ a little
		text := fmt.Sprintf("the free space in @@ falls from %s to about %s", size(before), size(after))
		f.add(warning("room", text, "", fix), name)
	}
}

// warnOfOtherPools names the machines that can't keep a volume's reservation: its standbys, and those
// that may get a new copy. warnOfSpace judges the primary.
func (f *forecast) warnOfOtherPools(name string, is volume) {
	stored, exists := f.Stored[name]
	standbys := stored.Standbys[:min(len(stored.Standbys), max(is.copies-1, 0))]
	getsCopy := !exists || len(standbys) < is.copies-1
	if len(standbys) == 0 && !getsCopy {
		return
	}
	rooms := f.Rooms()
	wanted := phrase.Size(uint64(is.reserved()))
	var short []string
	for _, machine := range slices.Sorted(maps.Keys(rooms)) {
		spareBytes := rooms[machine].TotalBytes
		isStandby := slices.Contains(standbys, machine)
		if !isStandby {
			spareBytes -= stored.Bytes
		}
		switch {
		case spareBytes >= is.reserved(), machine == stored.Primary:
		case isStandby:
			text := fmt.Sprintf("@@ can't get %s of free space after a failover: the standby %s can spare %s",
				wanted, machine, phrase.Size(uint64(spareBytes)))
			f.add(warning("room", text, "", "; free some space on that disk, or lower DataFree="), name)
		case getsCopy:
			short = append(short, machine)
		}
	}
	if len(short) > 0 {
		text := fmt.Sprintf("@@ can't get %s of free space if placed on %s", wanted, phrase.SomeOf(short))
		fix := "; free some space there, lower DataFree=, or choose other machines with MachineMetadata="
		f.add(warning("room", text, "", fix), name)
	}
}
