package main

import (
	"path"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit/bundle"
)

// diff shows every line that was removed from a text or added to it, without context.
func diff(old, new string) string {
	// Carriage returns are shown where they may be the only difference between two lines.
	lineEnd := "\n"
	if usesCRLF(old) != usesCRLF(new) || strings.ReplaceAll(old, "\r\n", "\n") == strings.ReplaceAll(new, "\r\n", "\n") {
		lineEnd = `\r` + "\n"
	}
	_, hunks, _ := strings.Cut(unified("old", []byte(old), "new", []byte(new)), "\n@@")
	var out strings.Builder
	for line := range strings.Lines(hunks) {
		if line[0] == '-' || line[0] == '+' {
			out.WriteString(strings.Replace(line, "\r\n", lineEnd, 1))
		}
	}
	return out.String()
}

func usesCRLF(text string) bool { return strings.Contains(text, "\r\n") }

// isEmptyDirectory reports whether f is a directory with none of the files in it. A change of
// other directories shows in their files.
func isEmptyDirectory(f bundle.File, files []bundle.File) bool {
	return f.Hash == "" && !slices.ContainsFunc(files, func(other bundle.File) bool { return path.Dir(other.Path) == f.Path })
}
