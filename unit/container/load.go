package container

import (
	"github.com/clusterd/clusterd/unit"
)

// Loaded is what systemd runs for a file of the cluster.
type Loaded struct {
	Text []byte     // the file's own bytes, unless it has a [Container] section, files next to it or pinned commands
	File *unit.File // the same, parsed: its limits and ports are those that count

	Images  []string // as in Rendered, and the pinned images of commands
	Refresh bool
	Bound   []string // likewise

	lines []int
}

// Load reads a file of the cluster and renders it if need be. A caller that asks
// what the unit needs, or runs, asks the result. Errors are those of unit.Parse and
// Render; files were checked when they came, so one is rare.
func Load(name unit.Name, src []byte) (*Loaded, error) { return LoadPinned(name, src, nil) }

// LoadPinned is Load for a version of the unit whose images are known by their digests:
// what runs is that image, wherever the tag in the file points by now. digests has them
// by the names that Images has otherwise, or by those of [CommandImages]; an image that isn't
// among them goes by its name.
func LoadPinned(name unit.Name, src []byte, digests map[string]string) (*Loaded, error) {
	l, err := loadSections(name, src, digests)
	if err != nil {
		return l, err
	}
	return l, l.pinCommands(name, src, digests)
}

// loadSections is LoadPinned, except that it leaves the user's commands as they are.
func loadSections(name unit.Name, src []byte, digests map[string]string) (*Loaded, error) {
	f, err := unit.Parse(string(name), src)
	if err != nil {
		return nil, err
	}
	if !Has(f) {
		if p := place(name, f); len(p.dots) > 0 {
			src = p.text()
			f, err = unit.Parse(string(name), src)
		}
		return &Loaded{Text: src, File: f}, err
	}
	r, err := renderPinned(name, f, digests)
	if err != nil {
		return nil, err
	}
	f, err = unit.Parse(string(name), r.Text)
	if err != nil {
		return nil, err
	}
	return &Loaded{Text: r.Text, File: f, Images: r.Images, Refresh: r.Refresh, Bound: r.Bound, lines: r.Lines}, nil
}

// Line is the user's line that a line of Text is, or stands for; both
// count from 1.
func (l *Loaded) Line(n int) int {
	if n < 1 || n > len(l.lines) {
		return n
	}
	return l.lines[n-1]
}

// Update is what AutoUpdate= of a container's file asks for.
type Update struct {
	Container string // its name
	Image     string // named as in the digests, see LoadPinned; as it is written when only the machine can expand it
	Policy    string // registry or local
}

// UpdateOf returns what AutoUpdate= asks for; ok is false when the file has none, or says
// that it is disabled.
func UpdateOf(u unit.Name, f *unit.File) (up Update, ok bool) {
	last := func(key string) string {
		v, _ := f.Last(Section, key)
		return bare(v.Text)
	}
	up.Policy = last("AutoUpdate")
	if up.Policy != "registry" && up.Policy != "local" {
		return Update{}, false
	}
	k, _ := kindOf(f)
	up.Container, up.Image = last("ContainerName"), last("Image")
	if up.Container == "" {
		up.Container = k.defaultName(u)
	}
	for _, text := range []*string{&up.Container, &up.Image} {
		if expanded, known := expand(*text, u); known {
			*text = expanded
		}
	}
	return up, true
}
