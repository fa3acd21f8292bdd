package compose

import (
	"os"
	"path/filepath"
	"strings"

	"github.com/clusterd/clusterd/unit/lazy"
	"github.com/clusterd/clusterd/unit/textcheck"
)

// projectKey matches a top-level key of compose. It ignores indentation, and so errs towards compose.
var projectKey = lazy.Regexp(`\b(services|include|volumes|networks|secrets|configs)["']?\s*:|(?m:^name:)`)

// LooksLikeProject tells a compose file from the other YAML files that a shell's * names.
// A file that can't be searched counts as a compose file, so that the converter reports it.
func LooksLikeProject(path string) bool {
	if !IsFile(path) {
		return false
	}
	info, err := os.Stat(path)
	if err != nil || !info.Mode().IsRegular() || strings.Contains(filepath.Base(path), "compose") {
		return true
	}
	text, err := os.ReadFile(path)
	return err != nil || textcheck.IsUTF16(text) || projectKey().Match(text)
}
