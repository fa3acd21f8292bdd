package program

import (
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// A machine installs a program once for all its units, whose users may differ, so all users can read it.

// notePrivate lists a file that other users can't read here, or a directory that they can't enter. The
// program's own directory does not count, like those above it: temporary directories are always private.
func (p *Program) notePrivate(name string, info fs.FileInfo) {
	switch mode := info.Mode(); {
	case mode.IsRegular() && mode&0o004 == 0:
		p.Private = append(p.Private, "./"+name)
	case mode.IsDir() && mode&0o001 == 0 && name != p.Path:
		p.Private = append(p.Private, "./"+name+"/")
	}
}

// IsEnvFile says whether a file is named like those in which projects keep their passwords.
func IsEnvFile(base string) bool {
	isSample := slices.Contains([]string{".example", ".sample", ".template", ".dist"}, path.Ext(base))
	return base == ".env" || strings.HasPrefix(base, ".env.") && !isSample
}

// CheckPrivate stops the upload of private files by accident. Programs that the cluster has already
// pass, so that an unchanged application can be applied again.
func CheckPrivate(programs []*Program, has []api.Image) error {
	var private []string
	seen := map[string]bool{} // the instances of a template have the same programs
	for _, program := range programs {
		if !seen[program.Image] && !slices.ContainsFunc(has, program.isKeptAs) {
			private = append(private, program.Private...)
		}
		seen[program.Image] = true
	}
	if len(private) == 0 {
		return nil
	}
	const format = "every user of the unit's machines would be able to read %s; move confidential data to a secret, and allow the rest with chmod o+rX"
	return api.Refused(format, phrase.SomeOf(private))
}
