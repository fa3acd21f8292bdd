package model

import (
	"cmp"
	"errors"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/consts"
	"github.com/compose-spec/compose-go/v2/interpolation"
	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/template"
	"github.com/compose-spec/compose-go/v2/tree"
	"github.com/compose-spec/compose-go/v2/types"
)

// mark ends a private value while compose-go merges the files. No variable can contain it.
const mark = "\x00"

// origins follows the values of variables through interpolation. compose-go substitutes each
// string, and then calls the cast for its key, so a cast sees the variables that were just used.
type origins struct {
	used    map[string]string // by the last string
	passed  map[string]bool   // NAME=value, for a name that stands alone in a list
	invalid []string          // the texts that can't be interpolated
	all     map[string]string // every variable that was used
	plain   map[string]bool   // the texts in environment that have no variable's value

	last   string           // the last string, before its substitution
	lookUp template.Mapping // that it was substituted with
	traced []Text           // the texts that have a variable's value, by the number after their mark

	expansion expansion
}

func newOrigins() *origins {
	return &origins{used: map[string]string{}, passed: map[string]bool{},
		all: map[string]string{}, plain: map[string]bool{}}
}

func (o *origins) watch(options *loader.Options) {
	casts := maps.Clone(options.Interpolate.TypeCastMapping)
	add := func(key string, change func(string) string) {
		casts[tree.Path(key)] = func(value string) (any, error) { return change(value), nil }
	}
	add("services.*.environment.*", o.markPrivate)
	add("configs.*.content", o.markPrivate)
	add("services.*.volumes.*", o.besideFile)
	add("services.*.volumes.*.source", o.besideFile)
	for _, key := range tracedKeys {
		add(key, o.traceText)
	}
	for _, key := range tracedCommands {
		casts[tree.Path(key)] = o.traceCommand
		add(key+".*", o.traceText)
	}
	options.Interpolate = &interpolation.Options{LookupValue: options.Interpolate.LookupValue, TypeCastMapping: casts, Substitute: o.substitute}
}

func (o *origins) substitute(text string, lookUp template.Mapping) (string, error) {
	clear(o.used)
	o.last = text
	o.lookUp = lookUp
	if o.expansion.err != nil { // only the value that passed the limit is reported
		return text, nil
	}
	if value, ok := lookUp(text); ok {
		o.passed[text+"="+value] = true
	}
	result, err := template.Substitute(text, func(name string) (string, bool) {
		value, ok := lookUp(name)
		if value != "" && name != consts.ComposeProjectName {
			o.used[name], o.all[name] = value, value
		}
		return o.expansion.admit(name, value), ok
	})
	if cause, ok := errors.AsType[*template.InvalidTemplateError](err); ok {
		o.invalid = append(o.invalid, cause.Template)
	}
	return result, cmp.Or(err, o.expansion.err)
}

func (o *origins) markPrivate(value string) string {
	if len(o.used) > 0 {
		return value + mark
	}
	o.plain[value] = true
	return value
}

// besideFile turns ${PWD}/data into ./data, which is what its author means.
func (o *origins) besideFile(value string) string {
	pwd := o.used["PWD"]
	rest, ok := strings.CutPrefix(value, pwd)
	if here, _ := os.Getwd(); pwd == "" || !ok || pwd != here || rest != "" && rest[0] != '/' && rest[0] != ':' {
		return value
	}
	return "." + rest
}

// unmark takes the marks out of a service's environment, and returns the variables whose values
// stand in the file. A name without a value has got that of the project's variable by now.
func (o *origins) unmark(environment types.MappingWithEquals, project types.Mapping) (plain []string) {
	for _, name := range slices.Collect(maps.Keys(environment)) {
		value := environment[name]
		if short, marked := strings.CutSuffix(name, mark); marked { // the name is a variable's value
			delete(environment, name)
			environment[short] = value
		} else if value != nil && strings.HasSuffix(*value, mark) {
			environment[name] = new(strings.TrimSuffix(*value, mark))
		} else if value != nil && !o.passed[name+"="+*value] && (project[name] != *value || o.plain[*value] || o.plain[name+"="+*value]) {
			plain = append(plain, name)
		}
	}
	return plain
}

// Hide puts ${NAME} in the place of each variable's value in a message. It leaves values that are
// too short to be told from other words, and those that the files have anyway.
func (m *Model) Hide(message string) string {
	const bytesMin = 4
	values := m.origins.all
	var pairs []string
	for _, name := range slices.SortedFunc(maps.Keys(values), func(a, b string) int { return cmp.Or(len(values[b])-len(values[a]), strings.Compare(a, b)) }) {
		value := values[name]
		if len(value) >= bytesMin && !slices.ContainsFunc(m.files, func(f *file) bool { return strings.Contains(f.text, value) || strings.Contains(f.name, value) }) {
			quoted := strconv.Quote(value)
			pairs = append(pairs, value, "${"+name+"}", quoted[1:len(quoted)-1], "${"+name+"}")
		}
	}
	return strings.NewReplacer(pairs...).Replace(message)
}
