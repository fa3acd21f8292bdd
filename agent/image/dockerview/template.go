package dockerview

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"text/template"
)

// PrintJSON prints each JSON value of in by a template, one a line.
func PrintJSON(out io.Writer, format string, in io.Reader) error {
	tmpl, err := parseTemplate(format)
	if err != nil {
		return SyntaxError{err}
	}
	dec := json.NewDecoder(in)
	dec.UseNumber()
	for {
		var v any
		if err := dec.Decode(&v); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		if err := tmpl.Execute(out, numbers(v)); err != nil {
			return err
		}
		fmt.Fprintln(out)
	}
}

// Print prints things as a Go template says, one a line, or json, or a table
// with a line of titles, as docker's --format.
func Print[T any](out io.Writer, format string, things []T, titles T) error {
	format, isTable := strings.CutPrefix(format, "table ")
	if format == "json" {
		format = "{{json .}}"
	}
	parsed, err := parseTemplate(format)
	if err != nil {
		return SyntaxError{fmt.Errorf("--format: %w", err)}
	}
	table := tabwriter.NewWriter(out, 0, 0, 3, ' ', 0)
	if isTable {
		out, things = table, append([]T{titles}, things...)
	}
	for _, thing := range things {
		if err := parsed.Execute(out, thing); err != nil {
			return SyntaxError{fmt.Errorf("--format: %w", err)}
		}
		fmt.Fprintln(out)
	}
	return table.Flush()
}

// parseTemplate reads a template with docker's functions.
func parseTemplate(text string) (*template.Template, error) {
	text = strings.NewReplacer(`\t`, "\t", `\n`, "\n").Replace(text)
	return template.New("").Option("missingkey=error").Funcs(template.FuncMap{
		"json": func(v any) (string, error) {
			data, err := json.Marshal(v)
			return string(data), err
		},
		"split": strings.Split,
		"join": func(list []any, between string) string {
			words := make([]string, len(list))
			for i, v := range list {
				words[i] = fmt.Sprint(v)
			}
			return strings.Join(words, between)
		},
		"lower": strings.ToLower,
		"upper": strings.ToUpper,
		"title": func(s string) string {
			if s == "" {
				return s
			}
			return strings.ToUpper(s[:1]) + s[1:]
		},
		"pad": func(s string, before, after int) string {
			return strings.Repeat(" ", max(0, before)) + s + strings.Repeat(" ", max(0, after))
		},
		"truncate": func(s string, n int) string { return s[:min(len(s), max(0, n))] },
		"println":  fmt.Sprintln,
	}).Parse(text)
}

// numbers turns whole numbers into integers, so that a template can compare them
// with its own constants.
func numbers(v any) any {
	switch v := v.(type) {
	case json.Number:
		if n, err := v.Int64(); err == nil {
			return int(n)
		}
		f, _ := v.Float64()
		return f
	case []any:
		for i := range v {
			v[i] = numbers(v[i])
		}
	case map[string]any:
		texts := make(map[string]string, len(v))
		for k := range v {
			v[k] = numbers(v[k])
			if s, ok := v[k].(string); ok {
				texts[k] = s
			}
		}
		if len(texts) == len(v) { // labels: one that isn't there is empty
			return texts
		}
	}
	return v
}
