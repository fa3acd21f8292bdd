package model

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/template"
	"github.com/compose-spec/compose-go/v2/types"
)

// A trace says which bytes of a text are the values of variables. While compose-go merges the files,
// a traced text ends with the mark and the number of its trace. [Model.collectTraces] removes these.

// tracedKeys are the keys whose texts are traced.
var tracedKeys = []string{
	"services.*.healthcheck.test", "services.*.healthcheck.test.*", "services.*.labels.*", "services.*.annotations.*",
	"services.*.post_start.*.environment.*", "services.*.pre_stop.*.environment.*", "volumes.*.driver_opts.o",
}

// tracedCommands are traced, too. They have a list of words, or a string that is split as by a shell.
var tracedCommands = []string{
	"services.*.command", "services.*.entrypoint", "services.*.post_start.*.command", "services.*.pre_stop.*.command",
}

// Text is a text of the files after interpolation, in parts.
type Text []Part

// Part is text that stands in the files, or that comes from a variable.
type Part struct {
	Text     string
	Variable string // empty: the text stands in the files
}

func (t Text) String() string { return t.Replace(func(p Part) string { return p.Text }) }

// Replace returns the text with something else in the place of each part that comes from a variable.
func (t Text) Replace(by func(Part) string) string {
	var b strings.Builder
	for _, p := range t {
		if p.Variable == "" {
			b.WriteString(p.Text)
		} else {
			b.WriteString(by(p))
		}
	}
	return b.String()
}

// Trace returns the parts of a text that the keys lead to, such as services, web, command, 0. The
// text of a mapping's entry is NAME=value. Any other text than the files' has no variable's value.
func (m *Model) Trace(text string, keys ...string) Text {
	if t := m.traced[strings.Join(keys, mark)]; t.String() == text {
		return t
	}
	return Text{{Text: text}}
}

// These characters of the private use area enclose a variable's name and its value. Splitting keeps them.
const nameStart = "\ue000"
const valueStart = "\ue001"
const valueEnd = "\ue002"

// enclosed substitutes the last string again, and encloses each value. White space around a value stays
// outside, where it makes no word of its own.
func (o *origins) enclosed() string {
	text, _ := template.Substitute(o.last, func(name string) (string, bool) { // it has worked before
		value, isSet := o.lookUp(name)
		if core := strings.Trim(value, " \t\r\n"); core != "" && o.used[name] != "" {
			value = strings.Replace(value, core, nameStart+name+valueStart+core+valueEnd, 1)
		}
		return value, isSet
	})
	return text
}

// partsOf reads words of [origins.enclosed]. A value may go on in the next word.
func partsOf(words []string) (texts []Text) {
	variable := ""
	for _, word := range words {
		var t Text
		for word != "" {
			p := Part{Variable: variable}
			if variable == "" {
				p.Text, word, _ = strings.Cut(word, nameStart)
				variable, word, _ = strings.Cut(word, valueStart)
			} else {
				var found bool
				p.Text, word, found = strings.Cut(word, valueEnd)
				if found {
					variable = ""
				}
			}
			if p.Text != "" {
				t = append(t, p)
			}
		}
		texts = append(texts, t)
	}
	return texts
}

// markWords returns the words of the last string with their marks. If the enclosed words differ from
// them, as after a backslash before a value, each whole word counts as a variable's value.
func (o *origins) markWords(words, enclosed []string) []string {
	texts := partsOf(enclosed)
	agree := slices.EqualFunc(words, texts, func(word string, t Text) bool { return word == t.String() })
	marked := slices.Clone(words)
	for i, word := range words {
		if word == "" {
			continue
		}
		t := Text{{Text: word, Variable: slices.Min(slices.Collect(maps.Keys(o.used)))}}
		if agree {
			t = texts[i]
		}
		marked[i] += mark + strconv.Itoa(len(o.traced))
		o.traced = append(o.traced, t)
	}
	return marked
}

func (o *origins) traceText(value string) string {
	isKindOfTest := value == "CMD" || value == "CMD-SHELL" || value == "NONE" // compose-go validates it
	if len(o.used) == 0 || isKindOfTest {
		return value
	}
	return o.markWords([]string{value}, []string{o.enclosed()})[0]
}

// traceCommand is a cast of compose-go. It splits a command, so that each word has its own trace.
func (o *origins) traceCommand(value string) (any, error) {
	var words, enclosed types.ShellCommand
	if len(o.used) == 0 || words.DecodeMapstructure(value) != nil || len(words) == 0 {
		return value, nil // compose-go reports the error
	}
	_ = enclosed.DecodeMapstructure(o.enclosed()) // see markWords
	var list []any
	for _, word := range o.markWords(words, enclosed) {
		list = append(list, word)
	}
	return list, nil
}

// cutTrace takes the mark off a text, and returns its trace, if it has one.
func (o *origins) cutTrace(marked string) (string, Text) {
	text, number, _ := strings.Cut(marked, mark)
	i, err := strconv.Atoi(number)
	if err != nil || i < 0 || i >= len(o.traced) {
		return marked, nil
	}
	return text, o.traced[i]
}

// collectTraces takes the marks out of the project, and keeps the traces for [Model.Trace].
func (m *Model) collectTraces() {
	m.traced = map[string]Text{}
	for _, services := range []types.Services{m.Services, m.DisabledServices} {
		for name, s := range services {
			m.collectWords(s.Command, "services", name, "command")
			m.collectWords(s.Entrypoint, "services", name, "entrypoint")
			if s.HealthCheck != nil {
				m.collectWords(s.HealthCheck.Test, "services", name, "healthcheck.test")
			}
			m.collectEntries(s.Labels, "services", name, "labels")
			m.collectEntries(s.Annotations, "services", name, "annotations")
			m.collectHooks(s.PostStart, name, "post_start")
			m.collectHooks(s.PreStop, name, "pre_stop")
		}
	}
	for name, v := range m.Volumes {
		m.collectEntries(v.DriverOpts, "volumes", name, "driver_opts")
	}
}

func (m *Model) keepTrace(t Text, keys []string, last string) {
	if t != nil {
		m.traced[strings.Join(keys, mark)+mark+last] = t
	}
}

func (m *Model) collectWords(words []string, keys ...string) {
	for i := range words {
		word, t := m.origins.cutTrace(words[i])
		words[i] = word
		m.keepTrace(t, keys, strconv.Itoa(i))
	}
}

func (m *Model) collectEntries(entries map[string]string, keys ...string) {
	for _, marked := range slices.Collect(maps.Keys(entries)) {
		name, ofName := m.origins.cutTrace(marked)
		value, t := m.origins.cutTrace(entries[marked])
		delete(entries, marked)
		entries[name] = value
		if ofName != nil { // an item of a list, without =
			t = slices.Concat(ofName, Text{{Text: "="}})
		} else if t != nil && t.String() == value { // the value of a mapping
			t = slices.Concat(Text{{Text: name + "="}}, t)
		}
		m.keepTrace(t, keys, name)
	}
}

// collectHooks also resolves the hooks' variables that have no value: they get the project's.
func (m *Model) collectHooks(hooks []types.ServiceHook, service, key string) {
	for i, hook := range hooks {
		m.collectWords(hook.Command, "services", service, key, strconv.Itoa(i), "command")
		keys := []string{"services", service, key, strconv.Itoa(i), "environment"}
		variables := hook.Environment.ToMapping()
		m.collectEntries(variables, keys...)
		for marked, written := range hook.Environment {
			name, _ := m.origins.cutTrace(marked)
			if value, isSet := m.Environment[name]; written == nil && isSet {
				variables[name] = value
				if value != "" {
					m.keepTrace(Text{{Text: name + "="}, {Text: value, Variable: name}}, keys, name)
				}
			}
		}
		hooks[i].Environment = variables.ToMappingWithEquals()
	}
}
