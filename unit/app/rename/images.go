package rename

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
	"github.com/clusterd/clusterd/unit/container"
	"github.com/clusterd/clusterd/unit/run"
)

// Images returns the files with other images. wanted has the new image of a unit, which is
// named as in the directory, with or without its suffix and its @. Every unit that has the same
// image as that unit gets the new one, too.
func Images(wanted map[string]string, files []File) ([]File, error) {
	type choice struct{ unit, image string }
	chosen := map[string]choice{} // by the image that is replaced
	for _, word := range slices.Sorted(maps.Keys(wanted)) {
		image, err := imageOf(word, files)
		if err != nil {
			return nil, fmt.Errorf("--image %s=%s: %w", word, wanted[word], err)
		}
		if other, twice := chosen[image]; twice && other.image != wanted[word] {
			return nil, fmt.Errorf("--image: %s and %s have the same image, and would get different ones; give one of them another Image=", other.unit, word)
		}
		chosen[image] = choice{word, wanted[word]}
	}
	changed := slices.Clone(files)
	for i, f := range files {
		own, bundled := bundle.Cut(f.Text)
		note := ""
		text := changeImages(own, func(image string, _ bool) string {
			c, ok := chosen[identity(f.Name, image, files)]
			switch {
			case !ok:
				return image
			case strings.HasSuffix(image, ".image"):
				// The .image file changes. So must this text, or a job would not run again.
				note = "\n\n[Unit]\n# Added by clusterctl apply --image: " + c.image + "\n"
				return image
			}
			return c.image
		})
		changed[i].Text = bundle.Append(append(text, note...), bundled)
	}
	return changed, nil
}

// imageOf returns the identity of the image that a unit runs.
func imageOf(word string, files []File) (string, error) {
	name, ok := container.ServiceName(word)
	if !ok {
		name = unit.Name(strings.TrimSuffix(word, ".service") + ".service")
	}
	at := slices.IndexFunc(files, func(f File) bool { return f.Name == name })
	if at < 0 {
		at = slices.IndexFunc(files, func(f File) bool {
			return f.Name == unit.Name(strings.TrimSuffix(string(name), ".service")+"@.service")
		})
	}
	if at < 0 {
		var have []string
		for _, f := range files {
			if mainImage(f) != "" {
				have = append(have, strings.TrimSuffix(strings.TrimSuffix(string(f.Name), ".service"), "@"))
			}
		}
		if len(have) == 0 {
			return "", fmt.Errorf("the files have no unit %s, and none of them runs an image", word)
		}
		return "", fmt.Errorf("the files have no unit %s; name one of these: %s", word, strings.Join(have[:min(len(have), 10)], ", "))
	}
	switch image := mainImage(files[at]); {
	case image == "":
		return "", fmt.Errorf("%s runs no image; name a unit that has Image=, or nsrun run in ExecStart=", files[at].Name)
	case strings.Contains(image, "$"):
		return "", fmt.Errorf("the image of %s is the variable %s, which may mean something else in other units; write the image itself", files[at].Name, image)
	default:
		return identity(files[at].Name, image, files), nil
	}
}

// mainImage is the image that a unit runs, as it is written; empty: it has none.
func mainImage(f File) (last string) {
	changeImages(f.Text, func(image string, main bool) string {
		if main {
			last = image
		}
		return image
	})
	return last
}

// identity is the same for all ways to write an image, including the name of its .image file.
func identity(user unit.Name, image string, files []File) string {
	if name, ok := container.ServiceName(image); ok && strings.HasSuffix(image, ".image") {
		if at := slices.IndexFunc(files, func(f File) bool { return f.Name == name }); at >= 0 {
			image = mainImage(files[at])
		}
	}
	if expanded, err := user.Expand(image); err == nil {
		image = expanded
	}
	if parsed, err := run.ParseImage(image); err == nil {
		return parsed.Registry + "/" + parsed.Repository + ":" + parsed.Tag + "@" + parsed.Digest
	}
	return image
}

// changeImages changes every image in a text. main says that the unit itself runs it.
func changeImages(text []byte, change func(image string, main bool) string) []byte {
	mount := func(value string) string {
		return changeMountSource(value, func(kind, source string) string {
			if kind != "image" {
				return source
			}
			return change(source, false)
		})
	}
	flag := func(name, value string) string {
		if name != "mount" {
			return value
		}
		return mount(value)
	}
	return container.Rewrite(text, func(s container.Setting) string {
		switch {
		case s.Key == "Image" && (s.Section == container.Section || s.Section == "Image"):
			return container.ChangeBare(s.Value, func(image string) string { return change(image, true) })
		case s.Section == container.Section && s.Key == "Mount":
			return container.ChangeWords(s.Value, func(words []string) {
				for i := range words {
					words[i] = mount(words[i])
				}
			})
		case s.Section == container.Section && s.Key == "PodmanArgs":
			return container.ChangeWords(s.Value, func(words []string) { changeFlags(words, flag) })
		case s.Section != "Service" || !strings.HasPrefix(s.Key, "Exec"):
			return s.Value
		}
		return container.ChangeWords(s.Value, func(words []string) {
			name, args := program(words)
			switch verb, rest := verbOf(args); {
			case !isRuntime(name):
			case verb == "run" || verb == "create":
				if image := changeFlags(rest, flag); len(image) > 0 {
					image[0] = change(image[0], s.Key == "ExecStart")
				}
			case verb == "pull" || verb == "image pull":
				for i := firstOperand(rest); i < len(rest); i++ {
					rest[i] = change(rest[i], false)
				}
			}
		})
	})
}
