package unitfile

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/cmd/clusterctl/output"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
	"github.com/clusterd/clusterd/unit/envfile"
)

// checkTravelling looks at the files that one line of the unit has just added to c, as the
// programs that read them on a machine will.
func (d *Source) checkTravelling(c *collection, n container.BundledFile) {
	onLine := func(what, fix string) unit.SyntaxError {
		return d.locate(unit.SyntaxError{Line: n.Line, What: what, Fix: fix})
	}
	if len(c.leftOut) > 0 {
		d.warn(onLine("left out, as files of version control or of an editor: "+strings.Join(c.leftOut, ", "), "to send one of them, name it in a line of its own"))
	}
	hash := c.files[n.Path].Hash
	switch content := c.contents[hash]; {
	case n.Use == container.Mounted:
		d.checkMounted(c, n, onLine)
	case n.Use == container.Credential:
		d.checkScript(n.Path, content)
	case hash == "" && n.Use != container.SystemdEnvironment: // the unit's own check reports that one
		d.flaws = append(d.flaws, unit.Problem{SyntaxError: onLine("./"+n.Path+" is a directory", "name a file")})
	case n.Use == container.DockerEnvironment:
		d.report(n.Path, envfile.CheckDocker(string(content)))
	case n.Use == container.SystemdEnvironment:
		d.report(n.Path, envfile.CheckSystemd(string(content)))
	case n.Use == container.SeccompProfile:
		if err := json.Unmarshal(content, &struct{}{}); err != nil {
			d.flaws = append(d.flaws, unit.Problem{SyntaxError: onLine(fmt.Sprintf("./%s is not a profile in JSON: %v", n.Path, err), "correct it, and save it as UTF-8 without a byte order mark")})
		}
	}
}

// besidePath is the path by which the user knows a file that travels with the unit.
func (d Source) besidePath(name string) string { return filepath.Join(filepath.Dir(d.File), name) }

// envErrorsMax is how many problems of one env file are reported at once.
const envErrorsMax = 20

// report adds the problems of an env file.
func (d *Source) report(name string, found []envfile.Error) {
	errs, warnings, ignored := 0, 0, 0
	for _, f := range found {
		e := unit.SyntaxError{File: d.besidePath(name), Line: f.Line, What: f.What, Fix: f.Fix}
		switch {
		case f.Ignored:
			if ignored++; ignored <= envErrorsMax {
				d.ignored = append(d.ignored, e)
			}
		case f.Warning && warnings < envErrorsMax:
			warnings++
			d.warn(e)
		case !f.Warning && errs < envErrorsMax:
			errs++
			d.flaws = append(d.flaws, unit.Problem{SyntaxError: e})
		}
	}
}

// checkMounted looks at a file or a directory that the container gets as it is.
func (d *Source) checkMounted(c *collection, n container.BundledFile, onLine func(what, fix string) unit.SyntaxError) {
	var closed []string
	for _, name := range slices.Sorted(maps.Keys(c.files)) {
		if n.Path != "." && !strings.HasPrefix(name+"/", n.Path+"/") {
			continue
		}
		f := c.files[name]
		d.checkScript(name, c.contents[f.Hash])
		if !usableBy(n.User, f.Mode) {
			closed = append(closed, fmt.Sprintf("./%s (mode %04o)", name, f.Mode))
		}
	}
	if len(closed) > 0 {
		d.warn(onLine(fmt.Sprintf("bundled files belong to root, so the container's user %s can't read or run %s", n.User, output.SomeOf(closed)),
			"allow it with chmod o+rX, or use a secret for confidential data: Secret=NAME,target=/PATH"))
	}
}

// usableBy says whether a container's user, given as USER[:GROUP], may read and execute a file
// of root's as far as its owner may. Nothing is known of the user that an image names.
func usableBy(user string, mode fs.FileMode) bool {
	name, group, _ := strings.Cut(user, ":")
	if name == "" || name == "0" || name == "root" {
		return true
	}
	granted := mode
	if group == "0" || group == "root" {
		granted = mode >> 3
	}
	return mode>>6&0o5&^granted == 0
}

// checkScript warns of a script that won't run as it was saved.
func (d *Source) checkScript(name string, content []byte) {
	script, marked := bytes.CutPrefix(content, []byte("\ufeff"))
	if !bytes.HasPrefix(script, []byte("#!")) && filepath.Ext(name) != ".sh" {
		return
	}
	if at := bytes.Index(script, []byte("\r\n")); at >= 0 {
		d.warn(unit.SyntaxError{File: d.besidePath(name), Line: 1 + bytes.Count(script[:at], []byte("\n")),
			What: `the script's lines end in CR LF, and the CR becomes part of each line's last word ("no such file or directory")`, Fix: "save it with LF line ends"})
	}
	if marked {
		d.warn(unit.SyntaxError{File: d.besidePath(name), Line: 1, What: "the script begins with a byte order mark, which hides its first line", Fix: "save it as UTF-8 without one"})
	}
}
