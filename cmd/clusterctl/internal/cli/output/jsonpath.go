package output

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"text/template"

	"github.com/clusterd/clusterd/registry/api"
)

// printPath prints what a kubectl-style expression finds in a list: text stays as it is,
// and braces hold paths such as {[*].name}, {[0].states[*].hostname} or {"\n"}. The list
// itself may be called .items, as in kubectl.
func printPath(w io.Writer, expression string, all any) error {
	root, err := fieldsOf(all)
	if err != nil {
		return err
	}
	var out strings.Builder
	for rest := expression; rest != ""; {
		before, after, open := strings.Cut(rest, "{")
		out.WriteString(before)
		if !open {
			break
		}
		path, next, closed := strings.Cut(after, "}")
		if !closed {
			return badPath(expression, "a brace is not closed")
		}
		if text, err := strconv.Unquote(path); err == nil {
			out.WriteString(text)
		} else if found, err := alongPath([]any{root}, strings.TrimPrefix(path, ".items")); err != nil {
			return badPath(expression, err.Error())
		} else {
			out.WriteString(strings.Join(found, " "))
		}
		rest = next
	}
	return printEnded(w, out.String())
}

// printTemplate prints what a Go template makes of a list, as docker's --format and
// kubectl's go-template do. Fields are called as in --output=json.
func printTemplate(w io.Writer, text string, all any) error {
	root, err := fieldsOf(all)
	if err != nil {
		return err
	}
	var out strings.Builder
	t, err := template.New("template").Parse(text)
	if err == nil {
		err = t.Execute(&out, withNumbers(root))
	}
	if err != nil {
		return api.BadRequest("--output=template=%s: %v; write it as in '{{range .}}{{.name}} {{end}}'", text, err)
	}
	return printEnded(w, out.String())
}

// withNumbers converts the JSON numbers in a value to Go numbers, so that a template
// can compare them.
func withNumbers(value any) any {
	switch v := value.(type) {
	case json.Number:
		if n, err := v.Int64(); err == nil {
			return n
		}
		n, _ := v.Float64() // it was written by json
		return n
	case []any:
		for i := range v {
			v[i] = withNumbers(v[i])
		}
	case map[string]any:
		for key := range v {
			v[key] = withNumbers(v[key])
		}
	}
	return value
}

// fieldsOf is a value as its JSON form has it. Numbers stay as they are written.
func fieldsOf(all any) (root any, err error) {
	text, err := json.Marshal(all)
	if err != nil {
		return nil, err
	}
	numbers := json.NewDecoder(bytes.NewReader(text))
	numbers.UseNumber()
	return root, numbers.Decode(&root)
}

// printEnded prints text with an end of line.
func printEnded(w io.Writer, text string) error {
	_, err := fmt.Fprintln(w, strings.TrimSuffix(text, "\n"))
	return err
}

func badPath(expression, why string) error {
	return api.BadRequest("--output=jsonpath=%s: %s; write it as in '{[*].name}' or '{[*].states[0].hostname}'", expression, why)
}

// alongPath follows a path from some values, and returns what it finds as text.
func alongPath(from []any, path string) ([]string, error) {
	if path == "" || path == "." {
		return Map(from, plainText), nil
	}
	var next []any
	if index, rest, ok := strings.Cut(strings.TrimPrefix(path, "["), "]"); ok && path[0] == '[' {
		n, err := strconv.Atoi(index)
		if err != nil && index != "*" {
			return nil, fmt.Errorf("[%s] is neither a number nor [*]", index)
		}
		for _, v := range from {
			next = append(next, elements(v, n, index == "*")...)
		}
		return alongPath(next, rest)
	}
	if path[0] != '.' {
		return nil, fmt.Errorf("%q begins neither with a . nor with a [", path)
	}
	path = path[1:]
	end := strings.IndexAny(path, ".[")
	if end < 0 {
		end = len(path)
	}
	for _, v := range from {
		object, _ := v.(map[string]any)
		if field, ok := object[path[:end]]; ok { // objects leave out fields that have no value
			next = append(next, field)
		}
	}
	return alongPath(next, path[end:])
}

// elements are one or all of a list's, or of an object's values in the order of its keys.
func elements(v any, n int, all bool) []any {
	list, _ := v.([]any)
	if object, ok := v.(map[string]any); ok && all {
		for _, key := range slices.Sorted(maps.Keys(object)) {
			list = append(list, object[key])
		}
	}
	if all {
		return list
	}
	if n < 0 {
		n += len(list)
	}
	if n < 0 || n >= len(list) {
		return nil
	}
	return list[n : n+1]
}

func plainText(v any) string {
	if text, ok := v.(string); ok {
		return text
	}
	text, _ := json.Marshal(v) // it was decoded from JSON
	return string(text)
}
