package container

import "github.com/clusterd/clusterd/unit"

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
