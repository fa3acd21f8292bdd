package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"golang.org/x/term"
	"sigs.k8s.io/yaml"
)

// tableFlags are those of every list.
type tableFlags struct {
	full     bool
	noLegend bool
	fields   []string
	output   string
	colour   func(row int) string // of a line, where there are colours; nil: none
	spare    []string             // columns to drop on a terminal when lines are too long
}

// forTerminal returns the flags to use when the user chose no columns: people get lines that
// fit, and host names in place of the column with machine ids, if there is one.
func (t *tableFlags) forTerminal(cmd *cobra.Command, w io.Writer, ids string, spare ...string) *tableFlags {
	shown := *t
	if t.full || cmd.Flags().Changed("fields") || !isTerminal(w) {
		return &shown
	}
	shown.fields, shown.spare = slices.Clone(t.fields), spare
	if i := slices.Index(shown.fields, ids); i >= 0 {
		shown.fields[i] = "hostname"
	}
	return &shown
}

// column is one field that a list of T can show.
type column[T any] struct {
	name string
	cell func(T) string
}

func addTableFlags[T any](cmd *cobra.Command, columns func(full bool) []column[T], shown ...string) *tableFlags {
	t := &tableFlags{}
	cmd.Flags().BoolVar(&t.full, "full", false, "print ids and hashes in full, and long reasons on a terminal, too")
	cmd.Flags().BoolVar(&t.noLegend, "no-legend", false, "print no header")
	cmd.Flags().StringSliceVar(&t.fields, "fields", shown, "columns to print, of "+strings.Join(namesOf(columns(false)), ","))
	cmd.Flags().StringVarP(&t.output, "output", "o", "table", "table, wide (all columns), name, json, yaml, jsonpath=EXPRESSION such as jsonpath='{[*].name}', or template=TEMPLATE with a Go template")
	return t
}

func namesOf[T any](columns []column[T]) []string {
	var names []string
	for _, c := range columns {
		names = append(names, c.name)
	}
	return names
}

// printList prints rows as a table, or all in a form for programs.
func printList[T any](w io.Writer, t *tableFlags, columns func(full bool) []column[T], rows []T, all any) error {
	fields := t.fields
	switch form, expression, _ := strings.Cut(t.output, "="); {
	case t.output == "table":
	case t.output == "wide":
		fields = namesOf(columns(t.full))
	case t.output == "name":
		return printNames(w, columns(t.full)[0], rows)
	case t.output == "json":
		enc := json.NewEncoder(w)
		enc.SetIndent("", "  ")
		return enc.Encode(all)
	case t.output == "yaml":
		text, err := yaml.Marshal(all)
		if err == nil {
			_, err = w.Write(text)
		}
		return err
	case form == "jsonpath":
		return printPath(w, expression, all)
	case form == "template", form == "go-template":
		return printTemplate(w, expression, all)
	default:
		return usageError("--output=%s is unknown; use table, wide, name, json, yaml, jsonpath=EXPRESSION or template=TEMPLATE", t.output)
	}
	shown, err := chosen(columns(t.full), fields)
	if err != nil {
		return err
	}
	return printTable(w, t, shown, rows)
}

// chosen are the columns of these names.
func chosen[T any](columns []column[T], fields []string) ([]column[T], error) {
	var shown []column[T]
	for _, field := range fields {
		i := slices.IndexFunc(columns, func(c column[T]) bool { return c.name == strings.ToLower(field) })
		if i < 0 {
			return nil, usageError("--fields has no column %q; use some of %s", field, strings.Join(namesOf(columns), ","))
		}
		shown = append(shown, columns[i])
	}
	if len(shown) == 0 {
		return nil, usageError("--fields is empty; leave it out for the usual columns")
	}
	return shown, nil
}

// printNames prints what rows are about, each once.
func printNames[T any](w io.Writer, name column[T], rows []T) error {
	last := ""
	for _, row := range rows {
		if is := name.cell(row); is != last {
			if _, err := fmt.Fprintln(w, is); err != nil {
				return err
			}
			last = is
		}
	}
	return nil
}

// sentences are the columns that a terminal cuts when lines are too long for it; names
// and numbers are never cut.
var sentences = []string{"sub", "health", "desc", "state", "why", "answered", "changed", "metadata", "units", "used", "who"}

// wrapping are the sentences whose cells go on in further lines before they are cut.
var wrapping = []string{"sub", "health", "units", "used"}

const (
	sentenceMin = 12 // the fewest characters that are left of one
	wrapMax     = 3  // lines of one cell
	gap         = 2  // between columns
)

func printTable[T any](w io.Writer, t *tableFlags, shown []column[T], rows []T) error {
	var lines [][]string
	if !t.noLegend {
		lines = append(lines, nil)
		for _, c := range shown {
			lines[0] = append(lines[0], strings.ToUpper(c.name))
		}
	}
	legend := len(lines)
	for _, row := range rows {
		line := make([]string, len(shown))
		for i, c := range shown {
			line[i] = cmp.Or(strings.Map(printable, c.cell(row)), "-")
		}
		lines = append(lines, line)
	}
	widths := make([]int, len(shown))
	for _, line := range lines {
		for i, cell := range line {
			widths[i] = max(widths[i], utf8.RuneCountInString(cell))
		}
	}
	if !t.full && !narrow(widths, namesOf(shown), widthOf(w)) {
		for _, name := range t.spare {
			if i := slices.Index(namesOf(shown), name); i >= 0 {
				return printTable(w, t, slices.Delete(slices.Clone(shown), i, i+1), rows)
			}
		}
	}
	var text strings.Builder
	for n, line := range lines {
		colour := ""
		if t.colour != nil && n >= legend {
			colour = t.colour(n - legend)
		}
		for _, out := range rowLines(line, namesOf(shown), widths) {
			fmt.Fprintln(&text, colours(colour != "").in(colour, out))
		}
	}
	_, err := io.WriteString(w, text.String())
	return err
}

// rowLines lays out the cells of one row. It has one line, unless a cell wraps.
func rowLines(row, names []string, widths []int) (lines []string) {
	row = slices.Clone(row)
	for more := true; more; {
		var out strings.Builder
		more = false
		for i, cell := range row {
			row[i] = ""
			if slices.Contains(wrapping, names[i]) && len(lines)+1 < wrapMax {
				cell, row[i] = breakAt(cell, widths[i])
				more = more || row[i] != ""
			}
			cell = cutTo(cell, widths[i])
			out.WriteString(cell)
			if i < len(row)-1 {
				out.WriteString(strings.Repeat(" ", widths[i]-utf8.RuneCountInString(cell)+gap))
			}
		}
		if len(lines) == 0 {
			lines = append(lines, out.String())
		} else {
			lines = append(lines, strings.TrimRight(out.String(), " "))
		}
	}
	return lines
}

// breakAt splits a text so that its first part fits a width, after a space or a comma if it can.
func breakAt(text string, width int) (first, rest string) {
	if utf8.RuneCountInString(text) <= width {
		return text, ""
	}
	first = string([]rune(text)[:width])
	if i := strings.LastIndexAny(first, " ,"); i > 0 && text[len(first)] != ' ' {
		first = first[:i+1]
	}
	return strings.TrimRight(first, " "), strings.TrimLeft(text[len(first):], " ")
}

// widthOf is how many characters a line of a terminal has; 0 if w is not a terminal.
func widthOf(w io.Writer) int {
	file := terminalOf(w)
	if file == nil {
		return 0
	}
	width, _, err := term.GetSize(int(file.Fd()))
	if err != nil {
		return 0
	}
	return width
}

// narrow shortens the columns of sentences, the widest first, until a line fits, and
// reports whether it does.
func narrow(widths []int, names []string, width int) bool {
	over := (len(widths) - 1) * gap
	for _, w := range widths {
		over += w
	}
	for over -= width; width > 0 && over > 0; over-- {
		widest := -1
		for i, w := range widths {
			if slices.Contains(sentences, names[i]) && w > sentenceMin && (widest < 0 || w > widths[widest]) {
				widest = i
			}
		}
		if widest < 0 {
			return false
		}
		widths[widest]--
	}
	return true
}

// cutTo shortens a text to some characters.
func cutTo(text string, width int) string {
	if utf8.RuneCountInString(text) <= width {
		return text
	}
	return string([]rune(text)[:width-1]) + "…"
}

// printable keeps control characters and tabs out of a table.
func printable(c rune) rune {
	if unicode.IsControl(c) {
		return ' '
	}
	return c
}

// printableLines does so with a text of several lines.
func printableLines(text string) string {
	return strings.Map(func(c rune) rune {
		if c == '\n' {
			return c
		}
		return printable(c)
	}, text)
}
