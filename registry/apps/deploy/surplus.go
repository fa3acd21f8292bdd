package deploy

import (
	"slices"
	"strconv"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// Surplus is the launched instances of a template beyond its Instances=, which a plan leaves running.
type Surplus struct {
	Template  File
	Wanted    int // the value of Instances=
	Instances []unit.Name
}

// Surplus returns the numbered instances that no file of the set asks for, and that belong to no set.
func (c Cluster) Surplus(set Set) (all []Surplus) {
	given := namesOf(set.Files)
	for _, f := range set.Files {
		if !f.Name.IsTemplate() || !f.setsInstances() {
			continue
		}
		s := Surplus{Template: f, Wanted: f.options().Instances}
		for _, u := range c.Instances {
			of, _ := u.Name.Template()
			instance, _ := u.Name.Instance()
			number, _ := strconv.Atoi(instance) // 0 for a name
			isOutside := !given[u.Name] && (u.Set == "" || set.Name == "")
			runsBeyond := number > s.Wanted && u.Target == api.TargetLaunched
			if of == f.Name && isOutside && runsBeyond {
				s.Instances = append(s.Instances, u.Name)
			}
		}
		if len(s.Instances) > 0 {
			all = append(all, s)
		}
	}
	return all
}

// setsInstances tells Instances=0 from a file that leaves the number to scale.
func (f File) setsInstances() bool {
	return len(slices.Concat(f.parsed.Values("X-Cluster", "Instances"), f.parsed.Values("X-Fleet", "Instances"))) > 0
}
