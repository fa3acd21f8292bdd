package container

import (
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/run"
)

// What keys about file systems and devices do with their values. Package run reads
// them, as nsrun does at the start; here is what only a unit has.

// reader reads what nsrun is told, and leaves alone what systemd fills in.
var reader = run.Reader{Open: variable}

// directories are what systemd fills in for some specifiers, on every machine.
var directories = strings.NewReplacer("%t", "/run", "%S", "/var/lib", "%C", "/var/cache", "%L", "/var/log", "%E", "/etc", "%T", "/tmp", "%V", "/var/tmp", "%h", "/root", "%U", "0", "%%", "%%")

func doVolume(r *renderer, key string, v unit.Value) {
	text := bare(v.Text)
	if from, rest, _ := strings.Cut(text, ":"); isProvidedByRuntime(from) && (rest == from || strings.HasPrefix(rest, from+":")) {
		r.note(v.Line, key+"="+clip(text)+" is left out", "a container has a view of "+from+" of its own")
		return
	}
	volume, err := reader.Volume(directories.Replace(text))
	if err != nil {
		r.refuse(v, key, err)
		return
	}
	r.shared(v, key, volume)
	if volume.Source != "" {
		var ok bool
		given := text
		if text, ok = r.bundledVolume(v, key, text, volume); !ok {
			return
		}
		if text == given && r.bind(volume.Source) {
			if word, ok := asMount(text, volume); ok {
				r.flag(v.Line, "mount", word)
				return
			}
		}
	}
	if from, _, _ := strings.Cut(text, ":"); strings.HasSuffix(from, ".volume") {
		r.need(v.Line, from)
	}
	r.flag(v.Line, "volume", text)
}

// mustExist says whether a path bound must be there before the start. What the unit
// itself may make or mount as it starts is left to that.
func (s *sourceFile) mustExist(p string) bool {
	if _, makes := s.f.Last("Service", "ExecStartPre"); makes || variable(p) {
		return false
	}
	var below []string
	for key, top := range map[string]string{"RuntimeDirectory": "/run/", "StateDirectory": "/var/lib/", "CacheDirectory": "/var/cache/", "LogsDirectory": "/var/log/", "ConfigurationDirectory": "/etc/"} {
		for _, v := range s.f.Values("Service", key) {
			for _, dir := range strings.Fields(v.Text) {
				dir, _, _ = strings.Cut(dir, ":")
				below = append(below, top+dir)
			}
		}
	}
	for _, v := range s.f.Values("Unit", "RequiresMountsFor") {
		paths, _ := split(v.Text) // Check says what is wrong with them
		below = append(below, paths...)
	}
	return !slices.ContainsFunc(below, func(dir string) bool {
		return variable(dir) || p == dir || strings.HasPrefix(p, strings.TrimSuffix(dir, "/")+"/")
	})
}

// bind notes a path that must be there before the start.
func (r *renderer) bind(p string) (must bool) {
	if must = r.mustExist(p); must && !slices.Contains(r.binds, p) {
		r.binds = append(r.binds, p)
	}
	return must
}

// asMount writes a Volume= that binds a path as a --mount: that way nsrun makes
// no empty directory in its place, when systemd starts the unit again by itself. What
// --mount can't express stays as it is.
func asMount(text string, v run.Volume) (string, bool) {
	part := strings.Split(text, ":")
	if v.Copy {
		return "", false
	}
	if len(part) < 2 || strings.ContainsAny(part[0]+part[1], `,"`) || variable(strings.Join(part[2:], "")) {
		return "", false
	}
	word := "type=bind,source=" + part[0] + ",target=" + part[1]
	for _, option := range []struct {
		on   bool
		word string
	}{{v.ReadOnly, "readonly"}, {v.NoExec, "noexec"}, {v.Own, "U"}, {v.Slave, "bind-propagation=rslave"}} {
		if option.on {
			word += "," + option.word
		}
	}
	return word, true
}

// isProvidedByRuntime says whether a container sees a path of the machine's kernel without being
// given it.
func isProvidedByRuntime(from string) bool {
	top, _, _ := strings.Cut(strings.TrimPrefix(from, "/"), "/")
	return strings.HasPrefix(from, "/") && (top == "sys" || top == "proc")
}

func doTmpfs(r *renderer, key string, v unit.Value) {
	if _, err := reader.Tmpfs(bare(v.Text)); err != nil {
		r.refuse(v, key, err)
		return
	}
	r.flag(v.Line, "tmpfs", bare(v.Text))
}

// doMount reads Mount=, the long way to write a volume or a tmpfs. What is bound must be
// there, as with podman.
func doMount(r *renderer, key string, v unit.Value) {
	for _, word := range r.words(key, v) {
		word, ok := r.bundledMount(v, key, word)
		if !ok {
			continue
		}
		volume, _, err := reader.Mount(directories.Replace(word))
		if err != nil {
			r.refuse(unit.Value{Text: word, Line: v.Line}, key, err)
			continue
		}
		if strings.HasSuffix(volume.Name, ".volume") {
			r.need(v.Line, volume.Name)
		}
		if volume.Exists {
			r.bind(volume.Source)
		}
		if volume.Image != "" {
			word = r.mountedImage(v, key, word)
		}
		r.shared(v, key, volume)
		r.flag(v.Line, "mount", word)
	}
}

// mountedImage treats the image of a Mount= like that of Image=: it is pulled before the start,
// and a version of the unit keeps its digest.
func (r *renderer) mountedImage(v unit.Value, key, word string) string {
	options := strings.Split(word, ",")
	for i, option := range options {
		name, image, _ := strings.Cut(option, "=")
		if name != "source" && name != "src" {
			continue
		}
		ref, known := r.expandImage(image)
		switch {
		case strings.HasSuffix(image, ".build"):
			k, _ := kindOfName(image)
			r.fail(v.Line, key+"="+clip(word)+": images are not built on machines", k.why)
		case strings.HasSuffix(image, ".image"):
			r.need(v.Line, image)
		case known && r.digests[ref] != "":
			options[i] = name + "=" + ref + "@" + r.digests[ref]
			r.mounted = append(r.mounted, ref+"@"+r.digests[ref])
		case known:
			r.mounted = append(r.mounted, ref)
		}
	}
	return strings.Join(options, ",")
}

// shared says what becomes of shared propagation.
func (s *sourceFile) shared(v unit.Value, key string, volume run.Volume) {
	if !volume.Shared {
		return
	}
	var added []string
	for _, capabilities := range s.f.Values(s.Section, "AddCapability") {
		added = append(added, strings.Fields(bare(capabilities.Text))...)
	}
	if err := run.CheckShared(added); err != nil {
		s.refuse(v, key, err)
		return
	}
	s.note(v.Line, key+"=: shared is treated as rslave: the container sees what the machine mounts, and the machine never sees what a container mounts", "write rslave")
}

func doDevice(r *renderer, key string, v unit.Value) {
	if _, err := reader.Device(v.Text); err != nil {
		r.refuse(v, key, err)
		return
	}
	r.flag(v.Line, "device", v.Text)
}

func doShmSize(r *renderer, key string, v unit.Value) {
	text := bare(v.Text)
	if _, err := run.ParseSize(text); err != nil && !variable(text) {
		r.refuse(v, key, err)
		return
	}
	r.flag(v.Line, "shm-size", text)
}

func doVolatileTmp(r *renderer, key string, v unit.Value) {
	if r.boolean(key, v) {
		r.flag(v.Line, "tmpfs", "/tmp")
	}
}

// doReadOnly makes the root read-only, with room for temporary files as podman
// gives it, unless ReadOnlyTmpfs= says no or the user put something there.
func doReadOnly(r *renderer, key string, v unit.Value) {
	if !r.boolean(key, v) {
		return
	}
	r.flags = append(r.flags, part{"--read-only", v.Line})
	if !r.isOn("ReadOnlyTmpfs", true) {
		return
	}
	if _, ok := r.f.Last(r.Section, "Rootfs"); ok {
		return // the user's own directory is left as it is
	}
	used := map[string]bool{}
	for _, v := range r.f.Values(r.Section, "Tmpfs") {
		t, _ := reader.Tmpfs(bare(v.Text))
		used[t.Target] = true
	}
	for _, v := range r.f.Values(r.Section, "Volume") {
		volume, _ := reader.Volume(bare(v.Text))
		used[volume.Target] = true
	}
	for _, v := range r.f.Values(r.Section, "Mount") {
		words, _ := split(v.Text) // mount has said what is wrong with it
		for _, word := range words {
			volume, t, _ := reader.Mount(word)
			used[volume.Target], used[t.Target] = true, true
		}
	}
	for _, dir := range []string{"/run", "/tmp", "/var/tmp"} {
		if !used[dir] {
			r.flag(v.Line, "tmpfs", dir)
		}
	}
}
