package hostpath

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/clusterd/clusterd/unit/option"
)

// BytesMax is the length of the longest path. A path is part of a key in the registry.
const BytesMax = 1024

// Key declares HostPath=. Its value has clean paths, each once.
func Key() option.Key[[]string] {
	return option.New("HostPath", option.List, option.Restarts, "/srv/films",
		"Runs the unit on a machine that has these paths, and keeps it there: see [host directories](data.md#host-directories).",
		func(all []string, w option.Word) ([]string, error) {
			if err := Check(w.Text); err != nil || slices.Contains(all, path.Clean(w.Text)) {
				return all, err
			}
			return append(all, path.Clean(w.Text)), nil
		})
}

// Check says why machines can't be asked for a path.
func Check(p string) error {
	switch {
	case !path.IsAbs(p):
		return errors.New("it is not an absolute path")
	case len(p) > BytesMax:
		return fmt.Errorf("it is longer than %d bytes", BytesMax)
	case !utf8.ValidString(p) || strings.ContainsFunc(p, unicode.IsControl):
		return errors.New("it has a control character, or is not UTF-8")
	}
	return nil
}
