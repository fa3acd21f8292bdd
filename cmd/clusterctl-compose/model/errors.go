package model

import (
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/sirupsen/logrus"

	"github.com/clusterd/clusterd/cmd/clusterctl/compose"
)

// compose-go's errors are texts. These find the place in them.
var (
	lineIn    = regexp.MustCompile(`(?:line |\bL)(\d+)`)
	keyIn     = regexp.MustCompile(`\b(?:services|volumes|networks|secrets|configs|include)(?:[.\[][\w.\[\]-]*[\w\]])`)
	serviceIn = regexp.MustCompile(`service "([^"]+)"`)
	unknownIn = regexp.MustCompile(`additional properties '([^']+)'`)
	unsetIn   = regexp.MustCompile(`^The "(.*)" variable is not set`)
	prefixes  = regexp.MustCompile(`^(?:validating \S+: |error while interpolating \S+: |decoding failed due to the following error\(s\):\s*)`)
)

// fixes are those for the errors that contain a text.
var fixes = [][2]string{
	{"required variable", "set it in .env, in a file that --env-file names, or in the environment"},
	{"invalid interpolation format", "write $$ for a dollar sign"},
	{"env file", "create it, or give it required: false"},
	{"additional properties", "correct the key or its indentation; keys of your own begin with x-"},
	{"dependency cycle", "remove one depends_on"},
	{"undefined", "define it, name the file that does, or add its --profile"},
	{"no such file", "create it, or correct the path"},
	{"project name", "write name: in the file, or give --set NAME"},
	{"empty compose file", "write services: into it"},
}

func syntaxError(name string, err error) error {
	place := compose.Place{File: name}
	if found := lineIn.FindAllStringSubmatch(err.Error(), -1); found != nil {
		place.Line, _ = strconv.Atoi(found[len(found)-1][1])
	}
	return fmt.Errorf("%s: %s; correct the YAML there, or in the lines above", place, strings.Join(strings.Fields(err.Error()), " "))
}

// explain gives each line of compose-go's error a place and a fix.
func (m *Model) explain(err error) error {
	var errs []error
	for line := range strings.Lines(err.Error()) {
		place := m.placeIn(line)
		what := prefixes.ReplaceAllString(strings.TrimSpace(line), "")
		what = strings.ReplaceAll(what, m.Dir+"/", strings.TrimPrefix(filepath.Dir(m.files[0].name)+"/", "./"))
		if what = strings.TrimSuffix(what, "."); what == "" {
			continue
		}
		if !strings.Contains(what, "; ") {
			fix := "see the Compose specification"
			if i := slices.IndexFunc(fixes, func(f [2]string) bool { return strings.Contains(what, f[0]) }); i >= 0 {
				fix = fixes[i][1]
			} else if len(m.Warnings) > 0 {
				fix = "set the variables that the warnings name, or " + fix
			}
			what += "; " + fix
		}
		if strings.Contains(what, place.Key) {
			place.Key = ""
		}
		errs = append(errs, fmt.Errorf("%s: %s", place, what))
	}
	return errors.Join(errs...)
}

func (m *Model) placeIn(message string) compose.Place {
	key := strings.FieldsFunc(keyIn.FindString(prefixesOfFiles.ReplaceAllString(message, "")), func(c rune) bool { return strings.ContainsRune(".[]", c) })
	if found := serviceIn.FindStringSubmatch(message); len(key) == 0 && found != nil {
		key = []string{"services", found[1]}
	}
	if found := unknownIn.FindStringSubmatch(message); found != nil {
		key = append(key, found[1])
	}
	if len(key) > 0 {
		return m.At(key...)
	}
	// The message may quote a value, or name a file.
	for _, word := range slices.Backward(strings.Fields(message)) {
		if word = strings.Trim(word, `"':;,`); strings.ContainsAny(word, "./:") {
			if place := m.find(regexp.QuoteMeta(strings.TrimPrefix(word, m.Dir+"/"))); place.Line > 0 {
				return place
			}
		}
	}
	return compose.Place{File: m.files[0].name}
}

var prefixesOfFiles = regexp.MustCompile(`^validating \S+: `)

// find returns the first line that matches, outside comments.
func (m *Model) find(pattern string) compose.Place {
	expression, err := regexp.Compile(`(?m)^[^#\n]*` + pattern)
	for _, f := range m.files {
		if err != nil {
			break
		}
		if at := expression.FindStringIndex(f.text); at != nil {
			return compose.Place{File: f.name, Line: 1 + strings.Count(f.text[:at[1]-1], "\n")}
		}
	}
	return compose.Place{File: m.files[0].name}
}

// warnings takes those that compose-go logs.
type warnings struct{ m *Model }

func (warnings) Levels() []logrus.Level { return []logrus.Level{logrus.WarnLevel} }

func (w warnings) Fire(entry *logrus.Entry) error {
	m, text := w.m, entry.Message
	if strings.Contains(text, "`version` is obsolete") {
		return nil // it never had an effect in this version of the format, so nobody expects one
	}
	place := m.placeIn(text)
	if found := unsetIn.FindStringSubmatch(text); found != nil {
		place = m.find(`\$\{?` + regexp.QuoteMeta(found[1]) + `\b`)
		text = fmt.Sprintf("the variable %s is not set, so it is empty; set it in .env, or write $$ for a dollar sign", found[1])
	}
	if warning := fmt.Sprintf("%s: %s", place, text); !slices.Contains(m.Warnings, warning) {
		m.Warnings = append(m.Warnings, warning)
	}
	return nil
}
