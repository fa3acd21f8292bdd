package rename

import "github.com/clusterd/clusterd/unit/bundle"

// Built returns a unit's text with images in place of the .build files that it names. tags has the
// images by the names of those files.
func Built(tags map[string]string, text []byte) []byte {
	own, bundled := bundle.Cut(text)
	return bundle.Append(changeImages(own, func(image string, _ bool) string {
		if tag, built := tags[image]; built {
			return tag
		}
		return image
	}), bundled)
}
