package manual

import (
	"fmt"
	"strings"
	"text/tabwriter"
	"unicode/utf8"

	"github.com/clusterd/clusterd/unit/lib/lazy"
)

// width is that of the narrowest usual terminal.
const width = 80

// listMark begins an item of a list, with or without numbers.
var listMark = lazy.Regexp(`^(-|\d+\.) `)

// plain is a page for a terminal: without the signs that only a browser needs, and with lines
// that fit.
func plain(text string) string {
	var out strings.Builder
	var table [][]string
	paragraph, fenced := "", false
	finish := func() {
		if paragraph != "" {
			indent := strings.Repeat(" ", len(listMark().FindString(paragraph)))
			out.WriteString(folded("", indent, strings.ReplaceAll(paragraph, "**", "")))
		}
		out.WriteString(tabular(table))
		paragraph, table = "", nil
	}
	for line := range strings.Lines(unlinked(text)) {
		switch {
		case strings.HasPrefix(line, "```"):
			finish()
			fenced = !fenced
		case fenced:
			out.WriteString("    " + line)
		case strings.HasPrefix(line, "|--"):
		case strings.HasPrefix(line, "|"):
			table = append(table, cells(strings.ReplaceAll(line, "**", "")))
		case strings.HasPrefix(line, "    "), strings.HasPrefix(line, "#"), strings.TrimSpace(line) == "":
			finish()
			out.WriteString(line)
		case listMark().MatchString(line):
			finish()
			paragraph = line
		default:
			paragraph += line
		}
	}
	finish()
	return out.String()
}

// tabular is a table in columns or, where that is too wide, with a paragraph for each row.
func tabular(rows [][]string) string {
	var out strings.Builder
	columns := tabwriter.NewWriter(&out, 0, 8, 2, ' ', 0)
	for _, row := range rows {
		fmt.Fprintln(columns, "  "+strings.Join(row, "\t"))
	}
	columns.Flush()
	fits := true
	for line := range strings.Lines(out.String()) {
		fits = fits && utf8.RuneCountInString(line) <= width+1
	}
	if fits {
		return out.String()
	}
	out.Reset()
	for _, row := range rows[1:] {
		out.WriteString(folded("  ", "    ", row[0]+"\n"))
		for _, cell := range labelled(rows[0], row) {
			out.WriteString(folded("      ", "      ", cell+"\n"))
		}
	}
	return out.String()
}

// cells splits a line of a table.
func cells(line string) []string {
	inner := strings.TrimSuffix(strings.TrimPrefix(strings.TrimSpace(line), "|"), "|")
	all := strings.Split(inner, "|")
	for i, cell := range all {
		all[i] = strings.TrimSpace(cell)
	}
	return all
}

// labelled returns a row's cells after the first, without the empty ones. In a table of more
// than two columns each begins with its column's title.
func labelled(titles, row []string) []string {
	var all []string
	for i, cell := range row[1:] {
		if strings.TrimSpace(cell) == "" {
			continue
		}
		if len(titles) > 2 && len(titles) > i+1 {
			cell = titles[i+1] + ": " + cell
		}
		all = append(all, cell)
	}
	return all
}

// folded breaks a line between words where it would be too long. What follows is indented.
func folded(first, indent, line string) string {
	var out strings.Builder
	now := first
	for i, word := range strings.Fields(line) {
		switch {
		case i == 0:
			now += word
		case utf8.RuneCountInString(now)+1+utf8.RuneCountInString(word) > width:
			out.WriteString(now + "\n")
			now = indent + word
		default:
			now += " " + word
		}
	}
	return out.String() + strings.TrimRight(now, " ") + "\n"
}
