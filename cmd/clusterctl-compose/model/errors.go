package model

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/template"
	"github.com/sirupsen/logrus"

	"github.com/clusterd/clusterd/cmd/internal/compose"
)

// compose-go's errors are texts. These find the place in them.
var (
	lineIn     = regexp.MustCompile(`(?:line |\bL)(\d+)`)
	keyIn      = regexp.MustCompile(`\b(?:services|volumes|networks|secrets|configs|include)(?:[.\[][\w.\[\]-]*[\w\]])`)
	serviceIn  = regexp.MustCompile(`service "([^"]+)"`)
	unknownIn  = regexp.MustCompile(`additional properties '([^']+)'`)
	unsetIn    = regexp.MustCompile(`^The "(.*)" variable is not set`)
	decoderIn  = regexp.MustCompile(`^'\w+\[[^']*' |strconv\.\w+: |failed to cast to expected type: `)
	templateIn = regexp.MustCompile(`^invalid interpolation format for (\S+?)(?:\.\[\])?: (.*)`)
	prefixes   = regexp.MustCompile(`^(?:validating \S+: |error while interpolating \S+: |decoding failed due to the following error\(s\):\s*)`)
)

var rewordings = strings.NewReplacer(" false schema", " is an unknown key")

// fixes are those for the errors that contain a text.
var fixes = [][2]string{
	{"required variable", "set it in .env, in a file that --env-file names, or in the environment"},
	{"begins no variable", "write ${NAME} or ${NAME:-default}, or $$ for a dollar sign"},
	{"unknown key", "correct the key or its indentation; keys of your own begin with x-"},
	{"invalid command line", "close its quotes, or write it as a list"},
	{"include cycle", "remove one include"},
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
	if placed, ok := errors.AsType[placedError](err); ok {
		return placed
	}
	if err := m.envFileError(err.Error()); err != nil {
		return err
	}
	var errs []error
	for line := range strings.Lines(m.joinLines(err.Error())) {
		place := m.placeIn(line)
		what := m.Hide(m.shortPaths(prefixes.ReplaceAllString(strings.TrimSpace(line), "")))
		if what = rewordings.Replace(decoderIn.ReplaceAllString(what, "")); place.Line == 0 && strings.Contains(what, "${") {
			place = m.placeIn(what)
		}
		if found := templateIn.FindStringSubmatch(what); found != nil {
			place.Line, place.Key, what = cmp.Or(m.lineOf(place, found[2]), place.Line), found[1], found[2]+" has a ${ that begins no variable"
		}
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

// joinLines makes one line of each error that compose-go spreads over several.
func (m *Model) joinLines(message string) string {
	message = strings.NewReplacer(".\nYou may need to escape any $ with another $.\n", ": ", "detected:\n", "detected: ", "\n include ", " includes ", "\n  extends ", " extends ").Replace(message)
	for _, text := range m.origins.invalid { // of a block, the line with the fault
		lines := strings.Split(text, "\n")
		at := slices.IndexFunc(lines, func(line string) bool {
			_, err := template.SubstituteWithOptions(line, func(string) (string, bool) { return "x", true }, template.WithoutLogging)
			return err != nil
		})
		message = strings.ReplaceAll(message, ": "+text, ": "+strings.TrimSpace(lines[max(at, 0)]))
	}
	for name, value := range m.origins.all {
		if strings.Contains(strings.TrimSpace(value), "\n") {
			message = strings.ReplaceAll(message, value, "${"+name+"}")
		}
	}
	return message
}

// shortPaths writes the paths below the project's directory as the user has named that.
func (m *Model) shortPaths(text string) string {
	return strings.ReplaceAll(text, m.Dir+"/", strings.TrimPrefix(filepath.Dir(m.files[0].name)+"/", "./"))
}

// lineOf returns the first line at or after a place that has a text; 0 if there is none.
func (m *Model) lineOf(from compose.Place, text string) int {
	for _, f := range m.files {
		for i, line := range strings.Split(f.text, "\n") {
			if f.name == from.File && i+1 >= from.Line && strings.Contains(line, text) {
				return i + 1
			}
		}
	}
	return 0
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
		if word = strings.Trim(word, `"':;,`); strings.ContainsAny(word, "./:$") {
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
	if found := unsetIn.FindStringSubmatch(text); found != nil {
		m.unset[found[1]] = true
		return nil
	}
	place := m.placeIn(text)
	warning := fmt.Sprintf("%s: %s", place, strings.TrimPrefix(text, place.Key+": "))
	if !slices.Contains(m.Warnings, warning) {
		m.Warnings = append(m.Warnings, warning)
	}
	return nil
}

// unsetMax bounds the unset variables that get a warning each: its place takes a search of all files.
const unsetMax = 20

func (m *Model) warnOfUnset() {
	names := slices.Sorted(maps.Keys(m.unset))
	for _, name := range names[:min(len(names), unsetMax)] {
		place := m.find(`\$\{?` + regexp.QuoteMeta(name) + `\b`)
		m.Warnings = append(m.Warnings, fmt.Sprintf("%s: the variable %s is not set, so it is empty; set it in .env, or write $$ for a dollar sign", place, name))
	}
	if more := len(names) - unsetMax; more > 0 {
		m.Warnings = append(m.Warnings, fmt.Sprintf("%s: %d more variables are not set, beginning with %s; check that .env or --env-file is the right file", m.files[0].name, more, names[unsetMax]))
	}
}
