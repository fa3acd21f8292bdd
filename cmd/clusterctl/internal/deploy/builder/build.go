package builder

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/run"
)

// Suffix ends the name of a file that Read is for.
const Suffix = ".build"

const section = "Build"

// Build is what a .build file says.
type Build struct {
	Path string // of the .build file
	Tag  string
	// Variables are for secrets, in addition to those of this process.
	Variables map[string]string
	Options   Options

	file, context string   // absolute paths of the Containerfile, and of the directory
	flags         []string // of the build command; none has a local path
	pull          bool
	credentials   []credential
}

// Options are those of one command. They are no part of the hash, so the next apply takes the result.
type Options struct {
	Pull, NoCache, Quiet bool
	Args, SSH            []string
}

// Makes says whether an image is the build's, in any form of its name.
func (b *Build) Makes(image string) bool {
	own, _ := run.ParseImage(b.Tag) // Read has checked it
	other, err := run.ParseImage(image)
	return err == nil && own == other
}

// Recipe is equal for builds that differ only in their images' names. Unlike the hash, it covers secrets,
// so it is never stored or shown.
func (b *Build) Recipe() string {
	return fmt.Sprintf("%q %q %q %q %q %v", b.context, b.file, b.flags, b.unhashedFlags(), b.Variables, b.pull || b.Options.Pull)
}

// reader reads one file.
type reader struct {
	Build
	errs []*unit.SyntaxError

	containerfile, directory unit.Value
}

// Read reads the text of a .build file, and finds its Containerfile. locate returns the file and
// the line that a line of the text comes from.
func Read(path string, text []byte, locate func(unit.SyntaxError) unit.SyntaxError) (*Build, error) {
	f, err := unit.Parse(path, text)
	if err != nil {
		return nil, err
	}
	r := reader{Build: Build{Path: path}}
	for _, name := range f.Sections() {
		for _, key := range f.Keys(name) {
			for _, v := range f.Values(name, key) {
				r.setting(name, key, v)
			}
		}
	}
	switch {
	case strings.Contains(filepath.Base(path), "@"):
		r.fail(1, "a .build file can't be a template", "write one file for each image")
	case len(r.errs) > 0:
	case r.Tag == "":
		r.fail(1, "the image has no name", "write ImageTag=NAME:TAG in [Build]")
	default:
		r.findFiles()
	}
	var errs []error
	for _, e := range r.errs {
		errs = append(errs, new(locate(*e)))
	}
	return &r.Build, errors.Join(errs...)
}

func (r *reader) fail(line int, what, fix string) {
	r.errs = append(r.errs, &unit.SyntaxError{File: r.Path, Line: line, What: what, Fix: fix})
}

func (r *reader) setting(in, key string, v unit.Value) {
	switch {
	case in == "Unit" && (key == "Description" || key == "Documentation"), strings.HasPrefix(in, "X-") && in != "X-Cluster":
		return
	case in != section:
		r.fail(v.Line, key+"= in ["+in+"] has no effect: apply builds the image, and makes no unit of this file", "remove it")
		return
	case strings.Contains(strings.ReplaceAll(v.Text, "%%", ""), "%"):
		r.fail(v.Line, key+"= has a specifier, which only a machine can expand", "write the value itself, or %% for a percent sign")
		return
	}
	v.Text = strings.ReplaceAll(v.Text, "%%", "%")
	word := unit.Value{Line: v.Line, Text: strings.Trim(v.Text, `"'`)}
	switch key {
	case "ImageTag":
		r.tag(word)
	case "File":
		r.containerfile = word
	case "SetWorkingDirectory":
		r.directory = word
	case "Target", "Network":
		r.flags = append(r.flags, "--"+strings.ToLower(key)+"="+word.Text)
	case "BuildArg":
		r.pairs(key, "--build-arg=", v)
	case "Environment":
		r.pairs(key, "--env=", v)
	case "Label":
		r.pairs(key, "--label=", v)
	case "Secret":
		r.secret(word)
	case "SSH":
		r.ssh(word)
	case "Pull":
		if r.pull = word.Text == "always" || word.Text == "newer"; !r.pull && word.Text != "missing" {
			r.fail(v.Line, "Pull="+word.Text+" is not supported in [Build]", "use missing, always or newer")
		}
	default:
		r.fail(v.Line, key+"= is not supported in [Build]", "use ImageTag=, File=, SetWorkingDirectory=, BuildArg=, Environment=, Label=, Target=, Network=, Secret=, SSH= and Pull=, "+
			"or build the image yourself, and run clusterctl image push")
	}
}

func (r *reader) tag(v unit.Value) {
	switch ref, err := run.ParseImage(v.Text); {
	case err != nil || ref.Digest != "":
		r.fail(v.Line, "ImageTag="+v.Text+" is not a name for an image", "write NAME:TAG, in lower case")
	case r.Tag != "":
		r.fail(v.Line, "a second ImageTag= is not supported", "keep one of them")
	}
	r.Tag = v.Text
}

// pairs adds a flag for each NAME=VALUE. A name alone would take the caller's variable, which Hash doesn't know.
func (r *reader) pairs(key, flag string, v unit.Value) {
	_, words, err := unit.SplitCommand("env " + v.Text) // it is quoted like the arguments of a command
	if err != nil {
		r.fail(v.Line, key+"=: "+err.Error(), "write NAME=VALUE")
		return
	}
	for _, word := range words[1:] {
		if strings.Index(word, "=") < 1 {
			r.fail(v.Line, key+"= has "+word+" without a name or a value", `write NAME=VALUE, or "NAME=TWO WORDS"`)
		}
		r.flags = append(r.flags, flag+word)
	}
}

// findFiles finds the context and the Containerfile. Relative paths begin at the .build file.
func (r *reader) findFiles() {
	home, err := filepath.Abs(filepath.Dir(r.Path))
	if err != nil {
		r.fail(1, err.Error(), "go to another directory")
		return
	}
	from := func(dir, path string) string {
		if filepath.IsAbs(path) {
			return filepath.Clean(path)
		}
		return filepath.Join(dir, path)
	}
	file := r.containerfile.Text
	switch r.context = home; r.directory.Text {
	case "", "file":
		if file != "" {
			r.context = filepath.Dir(from(home, file))
		}
	case "unit":
	default:
		if r.context = from(home, r.directory.Text); !isA(r.context, os.FileMode.IsDir) {
			r.fail(r.directory.Line, "SetWorkingDirectory="+r.directory.Text+" is not a local directory", "write unit, file, or a path from the .build file")
			return
		}
	}
	candidates := []string{from(home, file), from(r.context, file)}
	if file == "" {
		candidates = []string{from(r.context, "Containerfile"), from(r.context, "Dockerfile")}
	}
	for _, r.file = range candidates {
		if isA(r.file, os.FileMode.IsRegular) {
			return
		}
	}
	r.fail(cmp.Or(r.containerfile.Line, 1), "there is no local file "+candidates[0], "write the path of a Containerfile in File=")
}

func isA(path string, kind func(os.FileMode) bool) bool {
	info, err := os.Stat(path)
	return err == nil && kind(info.Mode())
}
