package container

import (
	"fmt"
	"slices"
	"sort"
)

// runReplacing starts a container in place of one that has its name, as after a power cut.
// A command of its own for the removal would add an eighth to the CPU time of every start.
const runReplacing = "run --replace"

// container adds what runs a container.
func (r *renderer) container() {
	r.identity()
	r.checkCombinations()
	if pod, ok := r.f.Last(r.Section, "Pod"); ok {
		r.podNeeds(pod)
	}
	typ, typed := r.f.Last("Service", "Type")
	if typed && !slices.Contains([]string{"notify", "oneshot", "simple", "exec"}, typ.Text) {
		r.fail(typ.Line, "Type="+clip(typ.Text)+" can't be combined with [Container]", "leave Type= out, or use notify or oneshot")
	}
	settings := [][2]string{{"Type", "notify"}, {"NotifyAccess", "main"}, {"KillMode", "mixed"}, {"SyslogIdentifier", "%N"}}
	if typ.Text == "oneshot" { // systemd stops it by a signal alone: nsrun stays, and does the rest
		settings = slices.Delete(settings, 1, 2)
	}
	r.standard(settings...)
	name := quote(r.name)
	if r.refresh {
		r.run(r.program[0].line, "ExecStartPre=", "pull "+r.program[0].text)
	}
	r.run(r.header, "ExecStart=", runReplacing, append(r.quotedFlags(), r.program...)...)
	if r.reload.before != "" {
		r.run(r.reload.line, "ExecReload=", r.reload.before+" "+name+r.reload.after)
	}
	r.run(r.header, "ExecStop=-", "stop "+name)
}

// identity is what the container is called and what runs in it.
func (r *renderer) identity() {
	image, isImage := r.f.Last(r.Section, "Image")
	root, isRoot := r.f.Last(r.Section, "Rootfs")
	switch {
	case isImage && isRoot:
		r.fail(max(image.Line, root.Line), fmt.Sprintf("Image= (line %d) and Rootfs= (line %d) both say what to run", image.Line, root.Line), "keep one of them")
	case !isImage && !isRoot:
		r.fail(r.header, "[Container] does not say what to run", "put Image= into it, or Rootfs=")
	}
	r.addName("ContainerName")
	r.clearedEntrypoint()
	r.noteOverrides("Image", "Exec", "Entrypoint", "User")
}

// clearedEntrypoint takes away the image's entry point where Entrypoint= is left empty
// at the end.
func (r *renderer) clearedEntrypoint() {
	if _, given := r.f.Last(r.Section, "Entrypoint"); given {
		return
	}
	for _, l := range r.lines {
		if l.section == r.Section && l.key() == "Entrypoint" {
			r.flag(l.first, "entrypoint", "")
			return
		}
	}
}

// noteOverrides notes where one value takes the place of another in the same
// section: in a drop-in, which has a header of its own, that is what it is for.
func (s *sourceFile) noteOverrides(keys ...string) {
	first := map[string]int{}
	for _, l := range s.lines {
		key := l.key()
		if l.header >= 0 {
			clear(first)
		}
		if l.section != s.Section || !slices.Contains(keys, key) {
			continue
		}
		if l.value() == "" { // resets the values above
			delete(first, key)
			continue
		}
		if before, ok := first[key]; ok {
			s.note(l.first, fmt.Sprintf("%s= overrides the one in line %d", key, before), "keep one of them")
		}
		first[key] = l.first
	}
}

// addName names what nsrun runs: with the name from a key, or podman's default.
func (r *renderer) addName(key string) {
	if r.name == "" {
		r.name = r.defaultName(r.unit)
	}
	first := part{"--name=" + r.name, r.header}
	if v, ok := r.f.Last(r.Section, key); ok {
		first.line = v.Line
	}
	r.flags = append([]part{first, {"--rm", r.header}}, r.flags...)
}

// quotedFlags are the flags in the order of the user's lines.
func (r *renderer) quotedFlags() []part {
	sort.SliceStable(r.flags, func(i, j int) bool { return r.flags[i].line < r.flags[j].line })
	quoted := make([]part, len(r.flags))
	for i, f := range r.flags {
		quoted[i] = part{quote(f.text), f.line}
	}
	return quoted
}

// siblings adds the units that other Quadlet files make and this one refers to, and
// what else the user wrote in podman's or docker's way.
func (r *renderer) siblings() {
	for _, l := range r.lines {
		if setting, ok := l.translated(); ok && l.section == "Unit" {
			r.needs = append(r.needs, part{setting, l.first})
		} else if ok {
			r.settings = append(r.settings, part{setting, l.first})
		}
	}
	sort.SliceStable(r.needs, func(i, j int) bool { return r.needs[i].line < r.needs[j].line })
}

// need says that the unit runs only with the one that a Quadlet file makes, and after
// it. Its name may have specifiers in it.
func (r *renderer) need(line int, file string) {
	service, _ := serviceOf(file)
	for _, key := range []string{"Requires=", "After="} {
		if n := (part{key + service, line}); !slices.ContainsFunc(r.needs, func(has part) bool { return has.text == n.text }) {
			r.needs = append(r.needs, n)
		}
	}
}
