package main

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
)

// noteBehind says which of these units have an earlier text of their template on
// machines, and what to type. all says that their template has no other instances.
func (p *program) noteBehind(units []api.Unit, all bool) {
	var names []string
	for _, u := range units {
		if u.Behind && wanted(u) {
			names = append(names, string(u.Name))
		}
		all = all && u.Behind && u.Target == "launched"
	}
	if len(names) == 0 {
		return
	}
	slices.Sort(names)
	restart := strings.Join(names, " ")
	if template, _ := unit.Name(names[0]).Template(); all && len(names) > 1 {
		restart = "'" + string(template.InstanceOf("*")) + "'"
	}
	if len(names) == 1 {
		p.note("clusterctl: note: 1 instance is behind: %s keeps the text it has; to restart it with the new one: clusterctl restart %s", names[0], restart)
		return
	}
	p.note("clusterctl: note: %d instances are behind: %s keep the text they have; to restart them with the new one: clusterctl restart %s",
		len(names), someOf(names), restart)
}

// noteInstances says which instances keep the text they have, though their template got
// a new one. Without an answer it says nothing.
func (p *program) noteInstances(ctx context.Context, client *api.Client, verb string, template api.Change, file string) {
	list, err := client.Units(ctx, literal(template.Name.InstanceOf("?*")))
	if err != nil {
		return
	}
	list.Units = slices.DeleteFunc(list.Units, func(u api.Unit) bool { return !u.Known || u.Target == "gone" })
	p.noteBehind(list.Units, true)
	var own []string
	for _, u := range list.Units {
		if !u.Behind && u.Hash != template.File {
			own = append(own, string(u.Name))
		}
	}
	if len(own) == 0 {
		return
	}
	first := filepath.Join(filepath.Dir(file), own[0])
	if suffix := filepath.Ext(file); container.IsQuadlet(file) {
		instance, _ := unit.Name(own[0]).Instance()
		first = strings.TrimSuffix(file, suffix) + instance + suffix
	}
	p.note("clusterctl: note: %s keep the text they have; to give it to them, too: clusterctl %s --replace %s", someOf(own), verb, first)
}

// followers are the instances that have their text from a template among the files, though
// the directory doesn't name them: it is their text, too. Those of other sets are left
// alone.
func followers(ctx context.Context, client *api.Client, set string, files []deployment, known map[unit.Name]api.Unit) ([]deployment, error) {
	var globs []string
	templates := map[unit.Name]deployment{}
	for _, d := range files {
		if d.name.IsTemplate() && known[d.name].Known {
			templates[d.name] = d
			globs = append(globs, literal(d.name.InstanceOf("?*")))
		}
	}
	if len(globs) == 0 {
		return nil, nil
	}
	list, err := client.Units(ctx, globs...)
	if err != nil {
		return nil, err
	}
	var all []deployment
	named := namesIn(files)
	for _, u := range list.Units {
		of, _ := u.Name.Template()
		if named[u.Name] || !u.Known || u.Target == "gone" || set != "" && u.Set != "" || !u.Behind && u.Hash != known[of].Hash {
			continue
		}
		d := templates[of]
		d.name, d.follows = u.Name, true
		known[u.Name] = u
		all = append(all, d)
	}
	return all, nil
}

// someOf names the first few of many.
func someOf(names []string) string {
	text := strings.Join(names[:min(len(names), noticesMax)], ", ")
	if more := len(names) - noticesMax; more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return text
}

// runs says whether a unit is running on a machine, and not between two failures.
func runs(u api.Unit) bool {
	return slices.ContainsFunc(u.States, func(s api.UnitState) bool {
		return s.Active != "" && s.Active != api.Unknown && s.Active != "inactive" && s.Active != "failed" && s.Sub != "auto-restart"
	})
}
