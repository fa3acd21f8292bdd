package output

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"golang.org/x/term"
	"sigs.k8s.io/yaml"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// TableFlags are those of every list.
type TableFlags struct {
	Full     bool
	noLegend bool
	Fields   []string
	Output   string
	Colour   func(row int) string // of a line, where there are colours; nil: none
	spare    []string             // columns to drop on a terminal when lines are too long
}

// ForTerminal returns the flags to use when the user chose no columns: people get lines that
// fit, and host names in place of the column with machine ids, if there is one.
func (t *TableFlags) ForTerminal(cmd *cobra.Command, w io.Writer, ids string, spare ...string) *TableFlags {
	shown := *t
	if t.Full || cmd.Flags().Changed("fields") || !IsTerminal(w) {
		return &shown
	}
	shown.Fields, shown.spare = slices.Clone(t.Fields), spare
	if i := slices.Index(shown.Fields, ids); i >= 0 {
		shown.Fields[i] = "hostname"
	}
	return &shown
}

// Column is one field that a list of T can show.
type Column[T any] struct {
	Name string
	Cell func(T) string
}

// AddTableFlags adds the flags of a list; shown are its default columns.
func AddTableFlags[T any](cmd *cobra.Command, columns func(full bool) []Column[T], shown ...string) *TableFlags {
	t := &TableFlags{}
	cmd.Flags().BoolVar(&t.Full, "full", false, "don't shorten ids, hashes or long reasons")
	cmd.Flags().BoolVar(&t.noLegend, "no-legend", false, "print no header")
	cmd.Flags().StringSliceVar(&t.Fields, "fields", shown, "columns to print, of "+strings.Join(namesOf(columns(false)), ","))
	cmd.Flags().StringVarP(&t.Output, "output", "o", "table", "table, wide (all columns), name, json, yaml, jsonpath=EXPRESSION such as jsonpath='{[*].name}', or template=TEMPLATE with a Go template")
	return t
}

func namesOf[T any](columns []Column[T]) []string {
	return Map(columns, func(c Column[T]) string { return c.Name })
}

// PrintList prints rows as a table, or all in a form for programs.
func PrintList[T any](w io.Writer, t *TableFlags, columns func(full bool) []Column[T], rows []T, all any) error {
	fields := t.Fields
	switch form, expression, _ := strings.Cut(t.Output, "="); {
	case t.Output == "table":
	case t.Output == "wide":
		fields = namesOf(columns(t.Full))
	case t.Output == "name":
		return printNames(w, columns(t.Full)[0], rows)
	case t.Output == "json":
		return PrintJSON(w, all)
	case t.Output == "yaml":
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
		return api.BadRequest("--output=%s is unknown; use table, wide, name, json, yaml, jsonpath=EXPRESSION or template=TEMPLATE", t.Output)
	}
	shown, err := chosen(columns(t.Full), fields)
	if err != nil {
		return err
	}
	return printTable(w, t, shown, rows)
}

// PrintJSON prints a value as indented JSON.
func PrintJSON(w io.Writer, value any) error {
	enc := json.NewEncoder(w)
	enc.SetIndent("", "  ")
	return enc.Encode(value)
}

// chosen are the columns of these names.
func chosen[T any](columns []Column[T], fields []string) ([]Column[T], error) {
	var shown []Column[T]
	for _, field := range fields {
		i := slices.IndexFunc(columns, func(c Column[T]) bool { return c.Name == strings.ToLower(field) })
		if i < 0 {
			return nil, api.BadRequest("--fields has no column %q; use some of %s", field, strings.Join(namesOf(columns), ","))
		}
		shown = append(shown, columns[i])
	}
	if len(shown) == 0 {
		return nil, api.BadRequest("--fields is empty; leave it out for the usual columns")
	}
	return shown, nil
}

// printNames prints what rows are about, each once.
func printNames[T any](w io.Writer, name Column[T], rows []T) error {
	last := ""
	for _, row := range rows {
		if is := name.Cell(row); is != last {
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
	SentenceMin = 12 // the fewest characters that are left of one
	wrapMax     = 3  // lines of one cell
	Gap         = 2  // between columns
)

func printTable[T any](w io.Writer, t *TableFlags, shown []Column[T], rows []T) error {
	var lines [][]string
	if !t.noLegend {
		lines = append(lines, Map(namesOf(shown), strings.ToUpper))
	}
	legend := len(lines)
	for _, row := range rows {
		lines = append(lines, Map(shown, func(c Column[T]) string { return cmp.Or(strings.Map(phrase.Printable, c.Cell(row)), "-") }))
	}
	widths := make([]int, len(shown))
	for _, line := range lines {
		for i, cell := range line {
			widths[i] = max(widths[i], utf8.RuneCountInString(cell))
		}
	}
	if !t.Full && !narrow(widths, namesOf(shown), WidthOf(w)) {
		for _, name := range t.spare {
			if i := slices.Index(namesOf(shown), name); i >= 0 {
				return printTable(w, t, slices.Delete(slices.Clone(shown), i, i+1), rows)
			}
		}
	}
	var text strings.Builder
	for n, line := range lines {
		colour := ""
		if t.Colour != nil && n >= legend {
			colour = t.Colour(n - legend)
		}
		for _, out := range rowLines(line, namesOf(shown), widths) {
			fmt.Fprintln(&text, Colours(colour != "").In(colour, out))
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
			cell = CutTo(cell, widths[i])
			out.WriteString(cell)
			if i < len(row)-1 {
				out.WriteString(strings.Repeat(" ", widths[i]-utf8.RuneCountInString(cell)+Gap))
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

// WidthOf is how many characters a line of a terminal has; 0 if w is not a terminal.
func WidthOf(w io.Writer) int {
	file := TerminalOf(w)
	if file == nil {
		return 0
	}
	width, _, _ := term.GetSize(int(file.Fd()))
	return max(width, 0)
}

// narrow shortens the columns of sentences, the widest first, until a line fits, and
// reports whether it does.
func narrow(widths []int, names []string, width int) bool {
	over := (len(widths) - 1) * Gap
	for _, w := range widths {
		over += w
	}
	for over -= width; width > 0 && over > 0; over-- {
		widest := -1
		for i, w := range widths {
			if slices.Contains(sentences, names[i]) && w > SentenceMin && (widest < 0 || w > widths[widest]) {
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

// CutTo shortens a text to some characters.
func CutTo(text string, width int) string {
	if utf8.RuneCountInString(text) <= width {
		return text
	}
	return string([]rune(text)[:width-1]) + "…"
}

// PrintableLines does so with a text of several lines.
func PrintableLines(text string) string {
	return strings.Map(func(c rune) rune {
		if c == '\n' {
			return c
		}
		return phrase.Printable(c)
	}, text)
}
