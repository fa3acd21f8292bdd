package forecast

import (
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container/hostname"
)

// derivesHostName says that a unit is a lasting container whose host name follows from the unit's name.
func derivesHostName(name unit.Name, f *unit.File) bool {
	hasOther := len(f.RunFlags("hostname"))+len(f.RunFlags("pod")) > 0 || slices.Contains(f.RunFlags("network"), "host")
	return !hasOther && !f.IsOneshot() && len(f.Images(name)) > 0
}

// compareHostNames warns when a volume passes to a unit of another name, as in a rename. A program
// that stores its data under its host name would start empty, and report no error.
func (f *forecast) compareHostNames(name string, was, is volume) {
	stored, exists := f.Stored[name]
	if !exists {
		return
	}
	former := was.userNames()
	if !was.used() { // a project is taken down before it gets another name
		former = slices.DeleteFunc(slices.Clone(stored.Users), unit.MakesVolume)
	}
	present := is.userNames()
	left := slices.IndexFunc(former, func(u unit.Name) bool { return !slices.Contains(present, u) })
	if left < 0 {
		return
	}
	hadIt := func(u unit.Name) bool { return slices.Contains(former, u) }
	for _, user := range present {
		u := f.after.units[user]
		if u.derivesHostName && !slices.ContainsFunc(hostname.SameReplica(user, u.service), hadIt) {
			text := fmt.Sprintf("%s takes @@ over from %s, with another host name", user, former[left])
			const fix = "; if the program stores data under its host name, as RabbitMQ does, " +
				"set the former one with HostName= (hostname in a compose file)"
			f.add(warning("host-name", text, "", fix), name)
			return
		}
	}
}

func (v volume) userNames() (names []unit.Name) {
	for _, u := range v.users {
		names = append(names, u.Name)
	}
	slices.Sort(names)
	return names
}
