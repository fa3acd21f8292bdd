package builder

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/clusterd/clusterd/unit"
)

// credential is a secret or an SSH key that a build can mount. As in the builders' own caches, its value
// is no part of the hash; so the cluster learns nothing of it, and each person can build with their own.
type credential struct {
	flag           string
	file, variable string // that must exist; one is empty
}

func (r *reader) secret(v unit.Value) {
	var id string
	var c credential
	understood := true
	for option := range strings.SplitSeq(v.Text, ",") {
		switch key, value, _ := strings.Cut(option, "="); key {
		case "id":
			id = value
		case "src", "source":
			c.file = r.local(value)
		case "env":
			c.variable = value
		default:
			understood = false
		}
	}
	if hasOneSource := (c.file == "") != (c.variable == ""); !understood || id == "" || !hasOneSource {
		r.fail(v.Line, "Secret= needs a name, and one file or variable", "write id=NAME,src=PATH or id=NAME,env=VARIABLE, without further commas")
	}
	if c.flag = "--secret=id=" + id + ",src=" + c.file; c.file == "" {
		c.flag = "--secret=id=" + id + ",env=" + c.variable
	}
	r.credentials = append(r.credentials, c)
}

func (r *reader) ssh(v unit.Value) {
	id, path, _ := strings.Cut(v.Text, "=")
	if id == "" || strings.Contains(path, ",") {
		r.fail(v.Line, "SSH= needs a name, and at most one path", "write default for your SSH agent, or NAME=PATH")
	}
	c := credential{flag: "--ssh=" + id, file: r.local(path)}
	if path == "" {
		c.variable = "SSH_AUTH_SOCK"
	} else {
		c.flag += "=" + c.file
	}
	r.credentials = append(r.credentials, c)
}

// local returns the absolute form of a path that begins at the .build file.
func (r *reader) local(path string) string {
	if path != "" && !filepath.IsAbs(path) {
		path, _ = filepath.Abs(filepath.Join(filepath.Dir(r.Path), path)) // findFiles reports the error
	}
	return path
}

// checkCredentials is for a build that is due. A builder would mount an unset variable as an empty file.
func (b *Build) checkCredentials() error {
	var errs []error
	for _, c := range b.credentials {
		_, given := b.Variables[c.variable]
		_, inherited := os.LookupEnv(c.variable)
		if c.file == "" && !given && !inherited {
			errs = append(errs, fmt.Errorf("%s: the build needs the variable %s, for %s; set it", b.Path, c.variable, c.flag))
		} else if _, err := os.Stat(c.file); c.file != "" && err != nil {
			errs = append(errs, fmt.Errorf("%s: the build needs the file %s: %w; create it, or correct the path", b.Path, c.file, errors.Unwrap(err)))
		}
	}
	return errors.Join(errs...)
}
